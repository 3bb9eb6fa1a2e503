#include "runtime/daemon/admin/ninep_instances.h"

#include <utility>

#include "faces/svc/services.h"

namespace jetway::daemon {

namespace {

// The address without its path.
std::string host_of(const envelope::InstanceAddress& address) {
    return address.host + ":" + std::to_string(address.port);
}

}  // namespace

// One connection, over a socket or through the mesh.
class NinepInstances::Link final : private io::StreamHandler {
public:
    Link(NinepInstances& all, mounts::Mounts::Connect wanted)
        : all_(all), wanted_(std::move(wanted)) {
        if (!all_.can_dial(wanted_)) {
            open_stream();
        } else if (all_.dialling_ < most_dialling) {
            dial();
        } else {
            all_.waiting_.push_back({wanted_.link, now()});
        }
    }
    ~Link() override {
        end_dial();
        if (mesh_.stream != nullptr) {
            mesh_.stream->reset({"closed", "the connection was closed"}, now());
        }
    }

    std::string address() const { return wanted_.address.text(); }
    bool bypasses_tunnel() const {
        return !wanted_.here && mesh_.stream == nullptr &&
               all_.carriers_.router().options().access.protects(wanted_.service);
    }
    void end(const base::Error& why) { on_closed(why); }
    void dial() {
        is_dialling_ = true;
        ++all_.dialling_;
        dialler_ = std::make_unique<io::Dialler>(
            all_.carriers_.loop(), endpoint_of(wanted_.address), dial_timeout,
            [this](base::Result<std::unique_ptr<io::Stream>> stream) { on_dialled(stream); });
    }

    // Writes the output of Mounts for this link, if there is room.
    void flush() {
        const bool writable = stream_ != nullptr ? !stream_->busy() && stream_->is_open()
                                                 : open_ && mesh_.stream->room() > 0;
        base::Bytes bytes = writable ? all_.mounts_.take_output(wanted_.link) : base::Bytes();
        if (bytes.empty()) {
            return;
        }
        if (stream_ == nullptr) {
            mesh_.stream->send(bytes, nullptr, now());
            return;
        }
        std::vector<io::WriteChunk> chunks(1);
        chunks[0].own = std::move(bytes);
        stream_->write(std::move(chunks));
    }

private:
    // The server at the other end of a byte stream.
    struct Mesh final : streams::Handler {
        explicit Mesh(Link& owner) : of(owner) {}
        void on_opened() override { of.on_opened(); }
        void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>*) override {
            stream->passed_on(bytes.size());
            of.all_.mounts_.on_bytes(of.wanted_.link, bytes, of.now());
        }
        void on_end() override { of.on_closed({"EOF", "the server closed the connection"}); }
        void on_room() override { of.flush(); }
        void on_finished() override {}  // its end came before
        void on_broken(const base::Error& why) override { of.on_closed(why); }

        Link& of;
        std::shared_ptr<router::StreamEnd> stream;
    };

    base::Instant now() const { return all_.carriers_.loop().now(); }

    void end_dial() {
        if (std::exchange(is_dialling_, false)) {
            --all_.dialling_;
        }
    }
    void on_dialled(base::Result<std::unique_ptr<io::Stream>>& stream) {
        end_dial();
        all_.timer_.set(now());
        if (stream) {
            stream_ = std::move(*stream);
            stream_->set_handler(this);
            stream_->start_reading();
            on_opened();
        } else if (wanted_.here || stream.error().code == "ECONNREFUSED") {
            on_closed(stream.error());
        } else {
            if (all_.undialable_.size() < most_remembered) {
                all_.undialable_[host_of(wanted_.address)] = now() + retry_after;
            }
            open_stream();
        }
    }
    void open_stream() {
        const auto stream = all_.carriers_.router().stream_ends(now()).open_to_instance(
            wanted_.machine,
            {.service = wanted_.service, .address = wanted_.address.text(), .from = "this router"},
            mesh_);
        if (stream) {
            mesh_.stream = *stream;
        } else {
            on_closed(stream.error());
        }
    }
    void on_opened() {
        open_ = true;
        all_.mounts_.on_connected(wanted_.link, now());
    }

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) override {
        all_.mounts_.on_bytes(wanted_.link, bytes, now());
    }
    void on_writable() override { flush(); }
    void on_closed(const base::Error& why) override {
        if (open_) {
            all_.mounts_.on_closed(wanted_.link, why, now());
        } else {
            all_.mounts_.on_connect_failed(wanted_.link, why, now());
        }
        all_.drop(wanted_.link);
    }

    NinepInstances& all_;
    const mounts::Mounts::Connect wanted_;
    Mesh mesh_{*this};
    bool is_dialling_ = false;
    bool open_ = false;
    std::unique_ptr<io::Stream> stream_;
    std::unique_ptr<io::Dialler> dialler_;
};

NinepInstances::NinepInstances(Carriers& carriers)
    : carriers_(carriers), probes_(carriers, mounts_), timer_(carriers.loop(), [this] {
          mounts_.on_deadline(carriers_.loop().now());
          carriers_.turn();
      }) {}

NinepInstances::~NinepInstances() {
    ended_.clear();
    links_.clear();
}

void NinepInstances::update() {
    const router::Options& options = carriers_.router().options();
    std::vector<mounts::MountService> services = svc::mount_services_of(carriers_.router().table());
    std::erase_if(services, [&options](const mounts::MountService& service) {
        return !options.access.may_call(service.name, options.machine);
    });
    mounts_.update(services, carriers_.loop().now());
}

void NinepInstances::apply_access_rules() {
    std::vector<Link*> direct;
    for (const auto& [id, link] : links_) {
        if (link != nullptr && link->bypasses_tunnel()) {
            direct.push_back(link.get());
        }
    }
    for (Link* link : direct) {
        link->end({"forbidden", "the service is protected now"});
    }
    update();
}

bool NinepInstances::can_dial(const mounts::Mounts::Connect& wanted) {
    if (wanted.here || wanted.address.is_local()) {
        return wanted.here;
    }
    // A confined member must not choose what this machine dials.
    const router::ServiceEntry* service =
        carriers_.router().forwarding().table().service(wanted.service);
    if (carriers_.router().options().access.protects(wanted.service) ||
        (service != nullptr && service->has_confined)) {
        return false;
    }
    const auto known = undialable_.find(host_of(wanted.address));
    if (known != undialable_.end() && known->second <= carriers_.loop().now()) {
        undialable_.erase(known);
        return true;
    }
    return known == undialable_.end();
}

void NinepInstances::connect(const mounts::Mounts::Connect& connect) {
    links_.emplace(connect.link, nullptr);
    auto link = std::make_unique<Link>(*this, connect);
    if (const auto place = links_.find(connect.link); place != links_.end()) {
        place->second = std::move(link);
    } else {
        ended_.push_back(std::move(link));  // it has failed already
    }
}

void NinepInstances::dial_waiting() {
    while (dialling_ < most_dialling && !waiting_.empty()) {
        const Waiting next = waiting_.front();
        waiting_.pop_front();
        const auto found = links_.find(next.link);
        if (found != links_.end() && found->second != nullptr) {
            found->second->dial();
            if (carriers_.loop().now() - next.since >= dial_timeout) {
                report_wait(found->second->address());
            }
        }
    }
}

void NinepInstances::report_wait(const std::string& address) {
    const base::Instant now = carriers_.loop().now();
    if (now < next_report_) {
        return;
    }
    next_report_ = now + retry_after;
    carriers_.report(
        {base::Report::Level::warning,
         "9P server was dialled late",
         {{"address", address},
          {"why", std::to_string(most_dialling) + " others were being dialled and didn't answer"},
          {"do", "end the services whose 9P servers can't be reached"}}});
}

void NinepInstances::drop(mounts::LinkId link) {
    const auto found = links_.find(link);
    if (found != links_.end()) {
        if (found->second != nullptr) {
            ended_.push_back(std::move(found->second));
        }
        links_.erase(found);
        timer_.set(carriers_.loop().now());
    }
}

void NinepInstances::carry_out(const mounts::Mounts::Effects& effects) {
    for (const base::Report& report : effects.reports) {
        carriers_.report(report);
    }
    for (const mounts::Mounts::Failure& failure : effects.failures) {
        probes_.tell(
            {failure.service, failure.address},
            failure.refused ? services::ProbeOutcome::refused : services::ProbeOutcome::silent,
            failure.why.detail);
    }
    for (const mounts::LinkId link : effects.closes) {
        drop(link);
    }
    for (const mounts::Mounts::Connect& wanted : effects.connects) {
        connect(wanted);
    }
    for (const mounts::LinkId link : effects.writes) {
        const auto found = links_.find(link);
        if (found != links_.end() && found->second != nullptr) {
            found->second->flush();
        }
    }
}

void NinepInstances::turn() {
    if (is_idle() || std::exchange(in_turn_, true)) {
        return;
    }
    constexpr int most_rounds = 8;
    bool more = true;
    for (int round = 0; more && round < most_rounds; ++round) {
        mounts_.end_turn(carriers_.loop().now());
        const mounts::Mounts::Effects effects = mounts_.take_effects();
        carry_out(effects);
        more = !effects.connects.empty() || !effects.closes.empty();
    }
    ended_.clear();
    dial_waiting();
    timer_.set(more ? carriers_.loop().now() : mounts_.next_deadline());
    in_turn_ = false;
}

}  // namespace jetway::daemon
