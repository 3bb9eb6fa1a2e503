#include "faces/mounts/backend.h"

#include <algorithm>
#include <utility>

#include "protocols/ninep/translate.h"

namespace jetway::mounts {

Backend::Backend(Mounts& mounts, std::string service, MountInstance what, base::Instant now)
    : mounts_(mounts),
      service_(std::move(service)),
      what_(std::move(what)),
      id_(what_.id()),
      health_(mounts.options_.health, now, services::Health::Begins::up) {}

std::uint64_t Backend::load() const {
    std::uint64_t load = files_ + (client_ != nullptr ? client_->connection().unanswered() : 0);
    for (const auto& [key, user] : users_) {
        load += user.waiting.size();
    }
    return load;
}

void Backend::root(const User& user, const Client::Callback<Client::Root>& then) {
    const UserKey key(user.uname, user.n_uname);
    auto at = users_.find(key);
    if (at == users_.end()) {
        make_room();
        if (users_.size() >= mounts_.options_.users) {
            return then(base::Error{"not-sent", "too many users are attaching to the instance"});
        }
        at = users_.emplace(key, Attachment{}).first;
    } else if (at->second.ready) {
        return then(at->second.root);
    }
    at->second.waiting.push_back(then);
    if (at->second.waiting.size() == 1) {
        if (state_ == State::idle) {
            connect();
        } else if (state_ == State::ready) {
            attach(key);
        }
    }
}

// Makes room for a new user: clunks the root of a user who isn't waiting for it. That user's open
// files have fids of their own.
void Backend::make_room() {
    if (users_.size() < mounts_.options_.users) {
        return;
    }
    const auto idle = std::find_if(users_.begin(), users_.end(),
                                   [](const auto& user) { return user.second.ready; });
    if (idle != users_.end()) {
        client_->clunk(idle->second.root.fid);
        users_.erase(idle);
    }
}

void Backend::connect() {
    state_ = State::connecting;
    link_ = ++mounts_.last_link_;
    mounts_.links_[link_] = this;
    mounts_.effects_.connects.push_back({link_, service_, what_.address, what_.machine, what_.here});
}

void Backend::on_connected() {
    ConnectionOptions options = mounts_.options_.connection;
    options.offer_linux = offer_linux_;
    client_ = std::make_unique<Client>(options, mounts_.options_.fids);
    client_->connection().on_ready([this] { on_ready(); });
    state_ = State::greeting;
}

void Backend::on_ready() {
    state_ = State::ready;
    std::vector<UserKey> waiting;
    for (const auto& [key, user] : users_) {
        waiting.push_back(key);
    }
    for (const UserKey& key : waiting) {
        attach(key);
    }
}

void Backend::attach(const UserKey& user) {
    to_attach_.push_back(user);
    attach_next();
}

void Backend::attach_next() {
    if (attaching_ || to_attach_.empty() || client_ == nullptr) {
        return;
    }
    attaching_ = true;
    const UserKey user = to_attach_.front();
    to_attach_.pop_front();
    if (by_name_) {
        attach_by_name(user);
    } else {
        attach_and_walk(user);
    }
}

void Backend::attach_and_walk(const UserKey& user) {
    const auto refused = [this, user](const base::Error& why) {
        if (is_of_connection(why)) {
            return on_attached(user, why);
        }
        attach_by_name(user);
    };
    const auto on_top = [this, user, refused](const base::Result<Client::Root>& top) {
        if (!top) {
            return refused(top.error());
        }
        const File::Names names = split_path(what_.address.path);
        if (names.empty()) {
            return on_attached(user, top);
        }
        const auto on_found = [this, user, refused,
                               fid = top->fid](const base::Result<Client::Found>& found) {
            client_->clunk(fid);
            if (!found || found->fid == no_fid) {
                return refused(found ? error("ENOENT") : found.error());
            }
            on_attached(user, Client::Root{found->fid, found->qids.back()});
        };
        client_->walk(top->fid, names, while_connected<Client::Found>(on_found));
    };
    client_->attach(user.first, user.second, "", while_connected<Client::Root>(on_top));
}

void Backend::attach_by_name(const UserKey& user) {
    const auto attached = [this, user, first = !by_name_](const base::Result<Client::Root>& root) {
        if (root) {
            by_name_ = true;
        } else if (!first && !is_of_connection(root.error())) {
            by_name_ = false;  // another server may run there now
        }
        on_attached(user, root);
    };
    client_->attach(user.first, user.second, what_.address.path,
                    while_connected<Client::Root>(attached));
}

void Backend::on_attached(const UserKey& user, const base::Result<Client::Root>& root) {
    attaching_ = false;
    const auto at = users_.find(user);
    if (at == users_.end()) {
        return attach_next();
    }
    const auto waiting = std::exchange(at->second.waiting, {});
    if (root) {
        at->second.ready = true;
        at->second.root = *root;
    } else {
        users_.erase(at);
    }
    attach_next();
    for (const auto& then : waiting) {
        then(root);
    }
}

void Backend::on_connect_failed(const base::Error& why) {
    disconnected(why, why.code == "ECONNREFUSED" || why.code == "ENOENT");
}

void Backend::on_bytes(base::ByteView bytes) {
    if (client_ == nullptr) {
        return;
    }
    client_->connection().on_bytes(bytes, mounts_.now_);
    if (state_ == State::ready) {
        on_health(health_.on_success(mounts_.now_));
    }
}

// The connection has ended, or could not be made.
void Backend::disconnected(const base::Error& why, bool out_at_once) {
    if (link_ != 0) {
        mounts_.links_.erase(std::exchange(link_, 0));
    }
    const State before = std::exchange(state_, State::idle);
    ++epoch_;
    if (client_ != nullptr) {
        if (before == State::greeting && client_->dialect() == Dialect::linux) {
            // Some servers close the connection when 9P2000.L is offered.
            offer_linux_ = !offer_linux_;
        }
        ended_.push_back(std::move(client_));
    }
    // The callbacks below may call this Backend again. It must have no users and a new epoch by
    // then.
    const std::map<UserKey, Attachment> users = std::exchange(users_, {});
    to_attach_.clear();
    attaching_ = false;
    failed(why, out_at_once);
    if (!ended_.empty()) {
        ended_.back()->connection().end(why);
    }
    for (const auto& [key, user] : users) {
        for (const auto& then : user.waiting) {
            then(base::Error{"not-sent", why.detail});
        }
    }
}

void Backend::on_timeout() {
    failed({"ETIMEDOUT", "requests are not answered"}, false);
}

void Backend::close() {
    if (link_ != 0) {
        mounts_.effects_.closes.push_back(link_);
        disconnected({"closed", "the instance is no longer listed"}, false);
    }
}

void Backend::on_deadline() {
    if (client_ != nullptr) {
        client_->connection().on_deadline(mounts_.now_);
    }
    if (const auto change = health_.on_deadline(mounts_.now_);
        change != services::Health::Change::none) {
        last_error_ = {"ETIMEDOUT", "probes are not answered"};
        on_health(change);
    }
    if (is_probed() && health_.probe_due(mounts_.now_)) {
        probe_again();
    }
}

void Backend::end_turn() {
    if (client_ != nullptr) {
        Connection& connection = client_->connection();
        connection.end_turn(mounts_.now_);
        if (connection.state() == Connection::State::ended) {
            const base::Error why = connection.why();
            const bool broken = why.code == "malformed";
            mounts_.report(base::Report::Level::warning,
                           broken ? "9P instance broke the protocol" : "9P instance gave up", *this,
                           why);
            mounts_.effects_.closes.push_back(link_);
            disconnected(why, broken);
        } else if (connection.has_output()) {
            mounts_.effects_.writes.push_back(link_);
        }
    }
    ended_.clear();
}

base::Instant Backend::next_deadline() const {
    return std::min(client_ != nullptr ? client_->connection().next_deadline() : base::never,
                    is_probed() ? health_.next_deadline() : base::never);
}

void Backend::probe(const OnProbed& then) {
    root({"nobody", nobody}, [this, then](const base::Result<Client::Root>& root) {
        if (!root) {
            return then(is_forbidden(root.error()), root.error());
        }
        probe_tree(*client_, root->fid, then);
    });
}

void Backend::probe_again() {
    health_.begin_probe(mounts_.now_);
    probe([this, number = ++probe_](bool good, const base::Error& why) {
        if (number == probe_) {
            last_error_ = good ? last_error_ : why;
            on_health(health_.on_probe(good, mounts_.now_));
        }
    });
}

void Backend::failed(const base::Error& why, bool refused) {
    last_error_ = why;
    if (what_.here) {
        mounts_.effects_.failures.push_back({service_, what_.address.text(), refused, why});
    } else {
        on_health(refused ? health_.on_refused(mounts_.now_) : health_.on_failure(mounts_.now_));
    }
}

void Backend::on_health(services::Health::Change change) {
    if (change == services::Health::Change::none) {
        return;
    }
    const bool healthy = change == services::Health::Change::back;
    mounts_.report(healthy ? base::Report::Level::info : base::Report::Level::warning,
                   healthy ? "9P instance back" : "9P instance out", *this,
                   healthy ? base::Error{} : last_error_);
}

std::shared_ptr<Backend> Mounts::Service::by_id(std::uint64_t id) const {
    const auto found = std::find_if(backends.begin(), backends.end(),
                                    [id](const auto& backend) { return backend->id() == id; });
    return found != backends.end() ? *found : nullptr;
}

std::shared_ptr<Backend> Mounts::Service::choose(const std::vector<std::uint64_t>& tried,
                                                 const User& user) {
    std::vector<services::Candidate> candidates;
    candidates.reserve(backends.size());
    for (const std::shared_ptr<Backend>& backend : backends) {
        const bool was_tried = std::find(tried.begin(), tried.end(), backend->id()) != tried.end();
        candidates.push_back({backend->id(), backend->what().weight, backend->what().cost,
                              backend->load(), backend->usable() && !was_tried});
    }
    const auto chosen =
        chooser->choose(candidates, user.uname.empty() ? std::to_string(user.n_uname) : user.uname);
    return chosen ? backends[*chosen] : nullptr;
}

}  // namespace jetway::mounts
