#include "gossip/gossip.h"

#include <algorithm>

namespace jetway::gossip {

namespace {

constexpr base::Duration own_catalog_pause_max = std::chrono::milliseconds(100);

}  // namespace

Gossip::Gossip(Options options, std::string machine, std::uint64_t incarnation)
    : options_(options),
      incarnation_(incarnation),
      own_(&*machines_.try_emplace(std::move(machine)).first) {
    replace_own_catalog(incarnation, 1, {}, {});
    own_catalog_changed();
}

// Every public call that can change a route or a catalog starts here. It clears the list of
// changed().
void Gossip::begin_call(base::Instant now) {
    started_ = started_.value_or(now);
    now_ = now;
    if (now >= timer_at_) {
        pace_.on_timer(now - std::exchange(timer_at_, base::never));
    }
    ++call_;
    links_due_.reset();
    changed_.clear();
}

std::uint64_t Gossip::uptime_ms() const {
    return static_cast<std::uint64_t>((now_ - *started_) / std::chrono::milliseconds(1));
}

// --- links

void Gossip::on_link_up(LinkId id, std::string neighbour, std::uint16_t cost, base::Instant now,
                        const Accepts& accepts) {
    begin_call(now);
    if (links_.contains(id)) {
        drop_link(id, now);
    }
    Link& link = links_[id];
    link.neighbour = std::move(neighbour);
    link.is_ephemeral = accepts.is_ephemeral;
    link.is_confined = accepts.is_confined;
    if (accepts.max_frame != 0) {
        link.enough = std::min<std::size_t>(link.enough, accepts.max_frame / 2);
    }
    link.cost = std::clamp<std::uint16_t>(cost, 1, envelope::infinity - 1);
    link.heartbeat_at = now + options_.interval;
    link.agreed_interval = accepts.heartbeat_interval;
}

base::Duration Gossip::heartbeat_interval(const Link& link) const {
    return options_.is_interval_fixed ? options_.interval
                                      : std::max(options_.interval, link.agreed_interval);
}

void Gossip::set_options(const Options& options, base::Instant now) {
    options_ = options;
    links_due_.reset();
    for (auto& [id, link] : links_) {
        link.heartbeat_at = std::min(link.heartbeat_at, now + options_.interval);
    }
}

void Gossip::on_link_resumed(LinkId id, base::Instant now) {
    begin_call(now);
    if (const auto found = links_.find(id); found != links_.end()) {
        Link& link = found->second;
        link.want_full =
            link.want_full || link.assembling || link.uncounted || link.resumes_in_full;
        link.send_full = link.send_full || link.filling || link.resumes_in_full;
        link.assembling = link.filling = false;
        link.parts = {};
        if (link.in_parts) {
            link.in_parts->sent = 0;
        }
        link.heartbeat = true;
        link.full_at = link.want_full_at = base::Instant::min();
    }
}

void Gossip::set_link_quality(LinkId id, std::uint16_t penalty, bool is_suspect,
                              base::Instant now) {
    begin_call(now);
    Link& link = links_.at(id);
    link.penalty = penalty;
    link.is_suspect = is_suspect;
    for (Record& record : machines_) {
        if (const LearnedRoute* known = record.second.routes.find(id)) {
            LearnedRoute route = *known;
            route.cost = link.cost_via(route.announced_cost);
            record.second.routes.hear(route);
            touch(record);
        }
    }
    settle_touched(now);
}

void Gossip::set_backup(LinkId id, Backup backup, base::Instant now) {
    begin_call(now);
    Link& link = links_.at(id);
    const std::optional<Backup> former = std::exchange(link.backup, std::move(backup));
    if (!former) {
        link.want_full = link.backup->is_open;  // the neighbour may have kept the link meanwhile
        return;
    }
    link.send_full = link.send_full || former->is_open != link.backup->is_open ||
                     former->is_needed != link.backup->is_needed;
    if (former->rules != link.backup->rules) {
        refuse_again(id, link, now);
        filter_all_again();
        settle_touched(now);
    }
}

bool Gossip::is_announced_back(LinkId id) const {
    const Exchange* exchange = own_->second.find(id);
    return exchange != nullptr && exchange->heard_route != 0;
}

void Gossip::on_link_down(LinkId id, base::Instant now) {
    begin_call(now);
    if (links_.contains(id)) {
        drop_link(id, now);
    }
}

void Gossip::drop_link(LinkId id, base::Instant now) {
    std::vector<Record*> silent;
    for (Record& record : machines_) {
        const Exchange* exchange = record.second.find(id);
        if (exchange == nullptr) {
            continue;
        }
        const bool heard = exchange->heard_route != 0 && &record != own_;
        record.second.forget(id);
        record.second.routes.drop(id);
        if (heard) {
            touch(record);
        } else if (record.second.routes.all().empty()) {
            silent.push_back(&record);
        }
    }
    for (Record* record : silent) {
        erase_if_unused(*record);
    }
    links_.erase(id);
    settle_touched(now);
}

bool Gossip::before(LinkId a, LinkId b) const {
    const int order = links_.at(a).neighbour.compare(links_.at(b).neighbour);
    return order != 0 ? order < 0 : a < b;
}

// --- our own machine

void Gossip::set_services(Services ours, base::Instant now) {
    begin_call(now);
    own_services_ = std::move(ours);
    own_catalog_changed();
}

void Gossip::set_topic(const std::string& name, bool is_published, base::Instant now) {
    begin_call(now);
    envelope::CatalogService entry;
    entry.service.name = name;
    entry.address = envelope::topic_address;
    own_topics_[name].assign(is_published ? 1 : 0, entry);
    own_catalog_changed();
}

void Gossip::set_addresses(std::vector<std::string> addresses, base::Instant now) {
    begin_call(now);
    if (addresses == own_addresses_) {
        return;
    }
    make_own_catalog();
    own_addresses_ = std::move(addresses);
    revise_own_catalog();
}

void Gossip::set_direct(bool makes_direct_links, base::Instant now) {
    if (makes_direct_links != makes_direct_links_) {
        begin_call(now);
        make_own_catalog();
        makes_direct_links_ = makes_direct_links;
        revise_own_catalog();
    }
}

void Gossip::set_mesh_wait(base::Duration wait, base::Instant now) {
    if (wait != mesh_wait_) {
        begin_call(now);
        make_own_catalog();
        mesh_wait_ = wait;
        revise_own_catalog();
    }
}

void Gossip::set_stopping(base::Instant now) {
    begin_call(now);
    make_own_catalog();
    stopping_ = true;
    revise_own_catalog();
}

void Gossip::set_claims(const envelope::Claims& claims, base::Bytes role_proof, base::Instant now) {
    begin_call(now);
    if (claims.is_ephemeral != is_ephemeral_ || role_proof != role_proof_) {
        make_own_catalog();
        is_ephemeral_ = claims.is_ephemeral;
        is_confined_ = claims.limits.has_value();
        role_proof_ = std::move(role_proof);
        revise_own_catalog();
    }
}

void Gossip::set_continues(std::uint64_t incarnation, base::Instant now) {
    begin_call(now);
    make_own_catalog();
    continues_ = incarnation;
    revise_own_catalog();
}

// Makes a new revision with the same services.
void Gossip::revise_own_catalog() {
    const envelope::Catalog& present = *own_->second.catalog;
    replace_own_catalog(present.incarnation, present.revision + 1, present.services,
                        present.topics);
    own_catalog_changed();
}

// When to make our catalog for the neighbours, and to offer it to them. A machine with many names
// tends to change them often, so it gathers more changes into one revision.
base::Instant Gossip::own_catalog_due() const {
    if (links_.empty() || (own_offered_ && own_services_ == nullptr && own_topics_.empty())) {
        return base::never;
    }
    const base::Duration pause =
        std::min(pause_before(*own_->second.catalog), own_catalog_pause_max);
    return own_offered_ ? own_made_at_ + pause : now_;
}

// Makes our catalog if set_services() or set_topic() was called since the last time. It is const
// because callers see no difference: they were told of the change before.
void Gossip::make_own_catalog() const {
    if (own_services_ == nullptr && own_topics_.empty()) {
        return;
    }
    own_made_at_ = now_;
    const envelope::Catalog& present = *own_->second.catalog;
    const Services ours = std::exchange(own_services_, nullptr);
    envelope::CatalogEntries services = ours ? ours(present.services) : present.services;
    envelope::CatalogEntries topics = present.topics.with(std::exchange(own_topics_, {}));
    if (services != present.services || topics != present.topics) {
        replace_own_catalog(present.incarnation, present.revision + 1, std::move(services),
                            std::move(topics));
    }
}

void Gossip::replace_own_catalog(std::uint64_t incarnation, std::uint64_t revision,
                                 envelope::CatalogEntries services,
                                 envelope::CatalogEntries topics) const {
    auto catalog = std::make_shared<envelope::Catalog>();
    catalog->machine_id = own_->first;
    catalog->incarnation = incarnation;
    catalog->revision = revision;
    catalog->services = std::move(services);
    catalog->addresses = own_addresses_;
    catalog->stopping = stopping_;
    catalog->farewell = farewell_;
    catalog->wait_ms = static_cast<std::uint64_t>(mesh_wait_ / std::chrono::milliseconds(1));
    catalog->topics = std::move(topics);
    catalog->continues = continues_;
    catalog->direct = makes_direct_links_;
    catalog->ephemeral = is_ephemeral_;
    catalog->confined = is_confined_;
    catalog->role_proof = role_proof_;
    catalog->filters = !rules_.neighbours.empty();
    if (incarnation != incarnation_) {
        catalog->started = incarnation_;
        catalog->uptime_ms = uptime_ms();
    }
    catalog->pack();
    own_->second.patches.add(own_->second.catalog.get(), *catalog);
    own_->second.catalog_id = id_of(*catalog);
    own_->second.catalog = std::move(catalog);
    own_offered_ = false;
}

void Gossip::own_catalog_changed() {
    ++version_;
    note_changed(*own_);
}

void Gossip::set_transit(bool carries, base::Instant now, bool is_drained) {
    begin_call(now);
    if (transit_ == carries && is_drained_ == is_drained) {
        return;
    }
    transit_ = carries;
    is_drained_ = is_drained;
    for (Record& record : machines_) {
        if (&record != own_) {
            offer_changed(record);
        }
    }
    for (auto& [id, link] : links_) {
        link.burst_at = base::Instant::min();
    }
}

void Gossip::retract_self(base::Instant now) {
    begin_call(now);
    withdrawn_ = true;
    for (Record& record : machines_) {
        offer_changed(record);
    }
    for (auto& [id, link] : links_) {
        link.burst_at = base::Instant::min();
    }
}

// --- deadlines

void Gossip::on_deadline(base::Instant now) {
    const bool is_due = next_deadline() <= now;
    const std::optional<base::Instant> links_due_before = links_due_;
    begin_call(now);
    if (!is_due) {
        links_due_ = links_due_before;
        return;
    }
    while (const std::string_view* machine = due_.due(now)) {
        on_machine_due(*machines_.find(*machine), now);
    }
    if (own_number_.on_deadline(now, overload_pause(now))) {
        offer_changed(*own_);
    }
    overtake(now);
    for (auto& [id, link] : links_) {
        if (link.heartbeat_at <= now) {
            link.heartbeat = true;
            link.heartbeat_at = now + heartbeat_interval(link);
        }
    }
}

base::Instant Gossip::links_due() const {
    if (!links_due_) {
        base::Instant next = base::never;
        for (const auto& [id, link] : links_) {
            next = std::min({next, link.heartbeat_at, link.busy ? base::never : link.due()});
        }
        links_due_ = next;
    }
    return *links_due_;
}

base::Instant Gossip::next_deadline() const {
    return std::min({own_number_.due(), due_.next(), own_catalog_due(), links_due()});
}

// --- views

Gossip::MachineView Gossip::view(const Record& record, RouteOrder order) const {
    if (&record == own_) {
        make_own_catalog();
    }
    const MachineRoutes& routes = record.second.routes;
    if (order == RouteOrder::sorted) {
        routes.sort([this](LinkId a, LinkId b) { return before(a, b); });
    }
    const LearnedRoute* selected = routes.selected();
    return MachineView{record.first, routes.all(), selected, record.second.catalog,
                       selected == nullptr && !routes.all().empty()};
}

std::vector<Gossip::MachineView> Gossip::machines(RouteOrder order) const {
    std::vector<MachineView> views;
    views.reserve(machines_.size());
    for (const Record& record : machines_) {
        if (&record == own_ || !record.second.routes.all().empty()) {
            views.push_back(view(record, order));
        }
    }
    return views;
}

std::optional<Gossip::MachineView> Gossip::find(std::string_view machine, RouteOrder order) const {
    const auto found = machines_.find(machine);
    if (found == machines_.end() || (&*found != own_ && found->second.routes.all().empty())) {
        return std::nullopt;
    }
    return view(*found, order);
}

std::vector<Gossip::LinkView> Gossip::links() const {
    std::vector<LinkView> views;
    views.reserve(links_.size());
    for (const auto& [id, link] : links_) {
        views.push_back({id, link.neighbour, add_saturating(link.cost, link.penalty), 0,
                         link.last_announce, link.due() == base::never, link.refusals});
    }
    for (const auto& [name, machine] : machines_) {
        for (const LearnedRoute& route : machine.routes.all()) {
            const auto found =
                std::lower_bound(views.begin(), views.end(), route.link,
                                 [](const LinkView& view, LinkId id) { return view.link < id; });
            ++found->routes;
        }
    }
    std::erase_if(views, [this](const LinkView& view) { return links_.at(view.link).backup; });
    return views;
}

bool Gossip::heard_whole(LinkId id) const {
    const auto found = links_.find(id);
    return found != links_.end() && found->second.heard_whole;
}

std::vector<Report> Gossip::take_reports() {
    const std::size_t size = own_->second.catalog->size();
    const bool before = std::exchange(too_large_, size > max_catalog);
    if (too_large_ && !before) {
        reports_.push_back({Report::Level::error,
                            "catalog-too-large",
                            {{"bytes", std::to_string(size)},
                             {"detail",
                              "other machines can't see changes of the services here: "
                              "list fewer in the deployment, or give them shorter "
                              "capabilities"}}});
    }
    return std::exchange(reports_, {});
}

}  // namespace jetway::gossip
