#include "runtime/daemon/admin/ninep_server.h"

#include <unistd.h>

#include <algorithm>

#include "envelope/packer.h"
#include "router/connections/permissions.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

class NinepServer::Connection final : private io::StreamHandler {
public:
    Connection(NinepServer& server, std::unique_ptr<io::Stream> stream, router::Arrival who,
               const WantedListener& at)
        : server_(server),
          stream_(server.carriers_.loop(), std::move(stream), *this, patience,
                  [this] { server_.clients_.remove_stalled(this); }),
          client_(std::make_shared<svc::Client>()),
          listener_(at.key()),
          write_(at.write),
          arrival_(std::move(who)),
          owner_(router::owner_of(arrival_)) {
        client_->owner = server_.find_owner(owner_);
        session_ = std::make_unique<ninep::Session>(ninep::SessionLimits{},
                                                    std::bind_front(&Connection::attach, this),
                                                    server_.tree_.counters());
        session_->on_output([this] { server_.ready_.insert(this); });
        last_read_ = server_.carriers_.loop().now();
    }

    ~Connection() { forget_memory(); }
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;

    const std::string& owner() const { return owner_; }
    base::Instant idle_since() const { return session_->fids() == 0 ? last_read_ : base::never; }
    void leave() {
        stream_.end();
        server_.clients_.remove(this);
    }

    void apply_listener_rules(const std::vector<WantedListener>& listeners) {
        const WantedListener* at = find_listener(listeners, listener_);
        write_ = at != nullptr && at->write;
        // The files of a 9P service are checked only when the client walks there.
        const auto is_lost = [this](const std::string& service) {
            return !client_->check_call(service);
        };
        if (at == nullptr ||
            (is_attached_ && (!admit() || std::ranges::any_of(client_->mounted, is_lost)))) {
            leave();
        }
    }

    // Writes the session's output, and reads on if the session has room for input.
    void flush() {
        if (stream_.writable()) {
            stream_.write(session_->take_output());
        }
        if (session_->broken()) {
            leave();
        } else {
            stream_.read_while(session_->wants_input());
            count_memory();
        }
    }

private:
    base::Result<void> admit() {
        const router::Options& options = server_.carriers_.router().options();
        const base::Result<router::ClientRules> rules =
            server_.carriers_.admit(arrival_, stream_.get());
        if (!rules) {
            return rules.error();
        }
        client_->rules = *rules;
        client_->home = options.machine;
        client_->arrival = with_write_right(arrival_, write_, *rules);
        client_->may_change = !router::why_not_control(options.control, client_->arrival);
        return {};
    }

    // 9P's own authentication has no common protocol, so the user's name carries the token.
    base::Result<std::unique_ptr<ninep::File>> attach(ninep::User user) {
        const router::TerminalRules* rules =
            router::rules_for(server_.carriers_.router().options().locals, arrival_);
        if (rules != nullptr && !rules->token.empty()) {
            const std::string given = std::exchange(user.uname, "none");
            arrival_.token = is_attached_ ? arrival_.token : given;
        }
        if (const base::Result<void> admitted = admit(); !admitted) {
            const std::string& why = admitted.error().detail;
            if (const auto report =
                    server_.refusals_.note(why,
                                           {base::Report::Level::warning,
                                            "9P client refused",
                                            {{"peer", arrival_.peer_address}, {"why", why}}},
                                           server_.carriers_.loop().now())) {
                server_.carriers_.report(*report);
            }
            return base::Error{"EACCES", why};
        }
        is_attached_ = true;
        return server_.tree_.attach(client_, user);
    }

    void count_memory() {
        svc::Owner& owner = *client_->owner;
        forget_memory();
        const std::size_t bytes = session_->memory() + stream_.get().unfinished_bytes();
        const bool fits = owner.take(owner.memory, bytes);
        memory_ = bytes;
        if (!fits) {
            owner.memory.used += bytes;
            const auto memory_of_owner = [&owner](const Connection& one) {
                return one.client_->owner.get() == &owner ? one.memory_ : 0;
            };
            if (Connection* greediest = server_.clients_.greatest(memory_of_owner)) {
                greediest->drop();
            }
        }
    }
    void forget_memory() { client_->owner->memory.used -= std::exchange(memory_, 0); }
    void drop() {
        forget_memory();
        stream_.close();
        server_.clients_.remove(this);
    }

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) override {
        server_.tree_.set_now(server_.carriers_.loop().now());
        last_read_ = server_.carriers_.loop().now();
        session_->on_bytes(bytes);
        server_.cancel_abandoned();  // no job may start after the close has been confirmed
        flush();
    }
    void on_writable() override { flush(); }
    void on_closed(const base::Error& /*why*/) override { server_.clients_.remove(this); }

    NinepServer& server_;
    ClientStream stream_;
    std::shared_ptr<svc::Client> client_;
    std::string listener_;  // its key
    bool write_;
    router::Arrival arrival_;
    std::string owner_;
    bool is_attached_ = false;
    std::unique_ptr<ninep::Session> session_;
    std::size_t memory_ = 0;  // bytes that are counted for the owner
    base::Instant last_read_;
};

NinepServer::NinepServer(Carriers& carriers)
    : carriers_(carriers),
      asks_([this](const envelope::EnvelopeFields& fields) -> base::Result<void> {
          if (asker_ == nullptr || !asker_->is_open()) {
              asker_ = std::make_unique<InProcessClient>(
                  carriers_,
                  InProcessClient::Handlers{std::bind_front(&NinepServer::on_envelope, this),
                                            {},
                                            std::bind_front(&NinepServer::on_hold, this)});
          }
          return asker_->send(fields);
      }),
      instances_(carriers),
      tree_(outside(), asks_, &instances_.mounts()),
      clients_(carriers.loop(), std::min(client_limit, io::most_open_files() / 8)),
      timer_(carriers.loop(), [this] {
          tree_.set_now(carriers_.loop().now());
          asks_.on_deadline(carriers_.loop().now());
          cancel_abandoned();
          turn();
      }) {
    carriers_.after_turn([this] { turn(); },
                         [this] { return !has_clients_ && instances_.is_idle(); });
}

NinepServer::~NinepServer() {
    carriers_.after_turn({});
}

// A file that was closed can't show an error. This router has logged its own refusals already.
void NinepServer::on_envelope(const envelope::EnvelopeView& view) {
    if (!asks_.on_envelope(view) && !view.error.empty()) {
        envelope::ErrorFields error = envelope::read_error(view.error);
        if (!view.source.starts_with("router@")) {
            error.destination = view.source;
            error.at = envelope::split_address(view.source).machine;
        }
        if ((error.at != carriers_.router().options().machine || error.has_begun) &&
            error.code != "cancelled") {
            carriers_.router().log_unreceived(error, "svc", carriers_.loop().now());
        }
    }
}

void NinepServer::on_hold(const envelope::Frame& frame) {
    const std::string destination(envelope::read_hold(frame.body).value_or(""));
    if (frame.kind == envelope::Kind::hold) {
        asks_.held_writes().on_hold(destination, envelope::read_allowance(frame.body),
                                    carriers_.loop().now());
    } else {
        asks_.held_writes().on_resume(destination);
    }
    arm();
}

// The requests that a conversation has given up still run, except in a pool.
void NinepServer::cancel_abandoned() {
    for (const svc::ServiceClient::Abandoned& request : asks_.take_abandoned()) {
        const router::ServiceEntry* service = carriers_.router().table().service(
            envelope::split_address(request.destination).service);
        if (request.had_reader ||
            (service != nullptr && service->policy->kind == services::Policy::Kind::pool)) {
            base::Bytes id;
            envelope::Packer(id).number(request.id);
            asker_->cancel(request.destination, id);
        }
    }
}

// The owner with this name. It exists as long as one of its clients.
std::shared_ptr<svc::Owner> NinepServer::find_owner(const std::string& name) {
    std::erase_if(owners_, [](const auto& one) { return one.second.expired(); });
    std::weak_ptr<svc::Owner>& known = owners_[name];
    std::shared_ptr<svc::Owner> owner = known.lock();
    if (owner == nullptr) {
        owner = std::make_shared<svc::Owner>([this, name](const char* limit,
                                                          const std::string& why) {
            ++tree_.counters().refused;
            carriers_.router().note_limit(limit, name, name + " " + why, carriers_.loop().now());
        });
        known = owner;
    }
    return owner;
}

svc::RouterAccess NinepServer::outside() {
    svc::RouterAccess outside;
    router::Router& router = carriers_.router();
    outside.ask = [this, &router](
                      const router::ControlRequest& request,
                      const router::Arrival& who) -> base::Result<nlohmann::ordered_json> {
        const base::Result<base::Bytes> answer = router.ask(request, who, carriers_.loop().now());
        if (!answer) {
            return answer.error();
        }
        return nlohmann::ordered_json::from_msgpack(*answer, true, false);
    };
    outside.command = [this, &router](const std::vector<router::ControlRequest>& requests,
                                      const router::Arrival& who) {
        const base::Result<void> done = router.ask_all(requests, who, carriers_.loop().now());
        carriers_.turn();
        return done ? router.requests().commit_now(requests) : done;
    };
    outside.services = [this]() -> const std::vector<svc::ServiceView>& { return services(); };
    outside.events = &router.events();
    outside.clock = io::cpu_time;
    outside.started = io::wall_clock_ms() / 1000;
    outside.machine = router.options().machine;
    outside.uid = ::geteuid();
    outside.gid = ::getegid();
    return outside;
}

const std::vector<svc::ServiceView>& NinepServer::services() {
    const router::Router& router = carriers_.router();
    if (services_version_ != router.gossip().table_version()) {
        services_version_ = router.gossip().table_version();
        services_ = svc::services_of(router);
        instances_.update();
    }
    return services_;
}

router::ProcessFigures::Clients NinepServer::clients() const {
    router::ProcessFigures::Clients clients = clients_.counters();
    clients.denied = tree_.counters().refused;
    return clients;
}

void NinepServer::accept(std::unique_ptr<io::Stream> stream, router::Arrival who,
                         const WantedListener& at) {
    if (clients_.make_room(router::owner_of(who), carriers_.router(), "ninepClients",
                           "9P connections")) {
        has_clients_ = true;
        clients_.add(std::make_unique<Connection>(*this, std::move(stream), std::move(who), at));
    }
}

void NinepServer::apply_listener_rules(const std::vector<WantedListener>& listeners) {
    for (Connection* client : clients_.all()) {
        client->apply_listener_rules(listeners);
    }
}

void NinepServer::turn() {
    tree_.set_now(carriers_.loop().now());
    if (const auto version = carriers_.router().gossip().table_version(); told_ != version) {
        told_ = version;
        tree_.service_watchers().notify();
    }
    // Connects to new instances, and probes those that are registered here. Other services don't
    // matter, so the list isn't made again for them until a client reads it.
    if (const auto version = carriers_.router().table().ninep_version();
        ninep_version_ != version) {
        ninep_version_ = version;
        static_cast<void>(services());
    }
    instances_.turn();
    if (const std::uint64_t newest = carriers_.router().events().newest(); told_events_ != newest) {
        told_events_ = newest;
        tree_.event_watchers().notify();
    }
    while (!ready_.empty()) {
        for (Connection* connection : std::exchange(ready_, {})) {
            if (clients_.contains(connection)) {
                connection->flush();
            }
        }
    }
    instances_.turn();  // flush() may have handled more requests
    has_clients_ = clients_.counters().open > 0;
    arm();
}

void NinepServer::arm() {
    const bool more = told_events_ != carriers_.router().events().newest();
    timer_.set(more || asks_.has_abandoned() ? carriers_.loop().now() : asks_.next_deadline());
}

}  // namespace jetway::daemon
