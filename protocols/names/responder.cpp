#include "protocols/names/responder.h"

#include <algorithm>
#include <set>

namespace jetway::names {

namespace {

constexpr std::size_t most_records = 1'000;  // in one answer
// A missing record or an unknown name may be there a moment later.
constexpr std::uint32_t negative_ttl = 1;

// HAProxy divides the weights of SRV records by 256, and an instance with the weight 0 gets nothing.
std::uint16_t srv_weight(std::uint32_t weight) {
    return static_cast<std::uint16_t>(std::min<std::uint32_t>(weight * 256, 65'535));
}

// Instances can share an address or a machine, but a record may come only once (RFC 2181, 5).
void remove_duplicates(std::vector<Record>& records) {
    std::set<std::pair<std::string, std::string>> seen;
    std::erase_if(records, [&seen](const Record& record) {
        return !seen.emplace(record.name, base::as_text(record.data)).second;
    });
}

}  // namespace

bool Responder::owns(std::string_view name) const {
    return in_our_domain(name) || !protected_.service_of_domain(name).empty();
}

bool Responder::in_our_domain(std::string_view name) const {
    return name == options_.domain || is_subdomain(name, options_.domain);
}

std::string Responder::in_domain(std::string_view name) const {
    return std::string(name) + "." + options_.domain;
}

Record Responder::soa(const std::string& zone) const {
    return {.name = zone,
            .type = Type::soa,
            .ttl = negative_ttl,
            .data = soa_data(server_name(), in_domain("hostmaster"), negative_ttl)};
}

std::vector<Record> Responder::of_domain(const Query& query) const {
    if (query.type == Type::soa || query.type == Type::any) {
        return {soa(query.name)};
    }
    if (query.type == Type::ns) {
        return {{.name = query.name,
                 .type = Type::ns,
                 .ttl = options_.ttl,
                 .data = name_data(server_name())}};
    }
    return {};
}

std::optional<Responder::Subject> Responder::subject_of(std::string_view name) const {
    if (const std::string service = protected_.service_of_domain(name); !service.empty()) {
        return subject_for(service, {});
    }
    if (!is_subdomain(name, options_.domain)) {
        return std::nullopt;
    }
    std::optional<Subject> subject = find(name.substr(0, name.size() - options_.domain.size() - 1));
    return subject && protected_.may_lead_to(name, subject->service) ? subject : std::nullopt;
}

std::string Responder::service_at(std::string_view name) const {
    const std::optional<Subject> subject = subject_of(name);
    return subject ? subject->service : std::string();
}

std::string Responder::destination_at(std::string_view name) const {
    const std::optional<Subject> subject = subject_of(name);
    if (!subject || subject->only_srv) {
        return {};
    }
    return subject->service + (subject->machine.empty() ? "" : "@" + subject->machine);
}

std::string Responder::qualified(std::string_view host) const {
    host.remove_suffix(host.ends_with('.') ? 1 : 0);
    const std::string name = lower_case(host);
    const bool is_short = name.find_first_of(".:") == std::string::npos && name != "localhost";
    return is_short ? in_domain(name) : name;
}

std::optional<Responder::Subject> Responder::subject_for(const std::string& service,
                                                         const std::string& machine) const {
    auto instances = directory_->find(service);
    if (!instances) {
        return std::nullopt;
    }
    std::erase_if(*instances,
                  [&](const Instance& one) { return !machine.empty() && one.machine != machine; });
    return Subject{.service = service,
                   .machine = machine,
                   .only_srv = false,
                   .instances = std::move(*instances)};
}

// `name` is the part before the domain. Names of services and machines may have dots.
std::optional<Responder::Subject> Responder::find(std::string_view name) const {
    const bool only_srv = without_srv_labels(name) != name;
    name = without_srv_labels(name);
    std::optional<Subject> subject;
    if (const std::optional<ProtectedNames::Owner> owner = protected_.owner_of(name)) {
        subject = owner->exists ? subject_for(owner->service, owner->machine) : std::nullopt;
        if (subject && owner->rule->service != owner->service && must_yield(*subject, name)) {
            return std::nullopt;
        }
    } else {
        subject = find_service(name);
        if (!subject || must_yield(*subject, name)) {
            subject = find_instance(name);
        }
    }
    if (subject) {
        subject->only_srv = only_srv;
    }
    return subject;
}

// A member that may offer `render-*` can call its service `render-1.db`. Since resolvers append
// their search domains, `render-1.db.mesh.internal` would get the connections of `db`, too.
bool Responder::must_yield(const Subject& subject, std::string_view name) const {
    if (!subject.machine.empty() || !directory_->is_confined(subject.service)) {
        return false;
    }
    for (std::size_t dot = name.find('.'); dot != std::string_view::npos;
         dot = name.find('.', dot + 1)) {
        const envelope::Address other{name.substr(dot + 1), name.substr(0, dot)};
        if (std::ranges::count(subject.instances, other.machine, &Instance::machine) == 0 &&
            (directory_->has_heard_of(other) ||
             directory_->has_had_door(envelope::make_address(other.service, other.machine)))) {
            return true;
        }
    }
    return find_instance(name) ||
           (owns(name) && protected_.service_of_domain(name) != subject.service);
}

std::optional<Responder::Subject> Responder::find_instance(std::string_view name) const {
    for (std::size_t dot = name.find('.'); dot != std::string_view::npos;
         dot = name.find('.', dot + 1)) {
        const std::string_view machine = name.substr(0, dot);
        auto subject = find_service(name.substr(dot + 1));
        if (!subject) {
            continue;
        }
        std::vector<Instance>& instances = subject->instances;
        std::erase_if(instances,
                      [&](const Instance& one) { return lower_case(one.machine) != machine; });
        for (const Instance& one : instances) {  // of `gpu` and `GPU`, `gpu` has the name
            subject->machine = std::max(subject->machine, std::string(one.machine));
        }
        std::erase_if(instances,
                      [&](const Instance& one) { return one.machine != subject->machine; });
        if (!instances.empty()) {
            return subject;
        }
    }
    return std::nullopt;
}

std::optional<Responder::Subject> Responder::find_service(std::string_view name) const {
    auto instances = directory_->find(name);
    if (!instances) {
        name = directory_->index().with_capitals(name);
        instances = name.empty() ? std::nullopt : directory_->find(name);
    }
    if (instances && directory_->is_confined(name)) {
        for (const std::string& other : directory_->index().all_with_capitals(lower_case(name))) {
            if (!directory_->is_confined(other)) {
                return subject_for(other, {});
            }
        }
    }
    if (!instances) {
        return std::nullopt;
    }
    return Subject{.service = std::string(name),
                   .machine = {},
                   .only_srv = false,
                   .instances = std::move(*instances)};
}

// Resolvers take NXDOMAIN to deny all names below, too (RFC 8020).
bool Responder::has_names_below(std::string_view name) const {
    constexpr std::string_view tcp = "_tcp";
    name = name.substr(0, name.size() - options_.domain.size() - 1);
    if (is_subdomain(name, tcp)) {
        name.remove_suffix(tcp.size() + 1);
    } else if (name == tcp) {
        return true;
    }
    if (directory_->index().is_parent(name)) {
        return true;
    }
    for (std::size_t dot = name.find('.'); dot != std::string_view::npos;
         dot = name.find('.', dot + 1)) {
        const auto is_below = [parent = name.substr(0, dot)](const Instance& one) {
            return is_subdomain(lower_case(one.machine), parent);
        };
        const auto subject = find_service(name.substr(dot + 1));
        if (subject &&
            std::any_of(subject->instances.begin(), subject->instances.end(), is_below)) {
            return true;
        }
    }
    return false;
}

// `type` is A, AAAA, or ANY for both.
std::vector<Record> Responder::addresses(const Subject& subject, const std::string& name,
                                         Type type) {
    std::vector<Record> records;
    const auto add = [&](const std::optional<std::uint32_t>& ipv4,
                         const std::optional<Ipv6>& ipv6) {
        if (ipv4 && type != Type::aaaa) {
            records.push_back(
                {.name = name, .type = Type::a, .ttl = options_.ttl, .data = address_data(*ipv4)});
        }
        if (ipv6 && type != Type::a) {
            records.push_back({.name = name,
                               .type = Type::aaaa,
                               .ttl = options_.ttl,
                               .data = {ipv6->begin(), ipv6->end()}});
        }
    };
    const bool any = std::any_of(subject.instances.begin(), subject.instances.end(),
                                 [](const Instance& one) { return one.healthy && one.port != 0; });
    if (!any) {
        return records;
    }
    if (!options_.endpoints) {
        const std::string to =
            subject.service + (subject.machine.empty() ? "" : "@" + subject.machine);
        add(directory_->door(to), type == Type::a ? std::nullopt : directory_->ipv6_door(to));
        return records;
    }
    for (const Instance& one : subject.instances) {
        if (one.healthy && records.size() < most_records) {
            add(one.ipv4, one.ipv6);
        }
    }
    if (!records.empty()) {
        const auto first = static_cast<std::ptrdiff_t>(turn_++ % records.size());
        std::rotate(records.begin(), records.begin() + first, records.end());
    }
    return records;
}

void Responder::add_srv(const Subject& subject, const Query& query, Answer& answer) {
    for (const Instance& one : subject.instances) {
        std::string target = in_domain(lower_case(one.machine) + "." + lower_case(subject.service));
        if (!one.healthy || one.port == 0 || !is_valid_name(target) ||
            answer.answers.size() == most_records) {
            continue;
        }
        answer.answers.push_back({.name = query.name,
                                  .type = Type::srv,
                                  .ttl = options_.ttl,
                                  .data = srv_data(srv_weight(one.weight), one.port, target)});
        const Subject instance{.service = subject.service,
                               .machine = std::string(one.machine),
                               .only_srv = false,
                               .instances = {one}};
        for (Record& record :
             addresses(instance, target, options_.endpoints ? Type::any : Type::a)) {
            answer.additional.push_back(std::move(record));
        }
    }
}

Answer Responder::ask(const Query& query) {
    Answer answer;
    // The domain of a service is a zone of its own.
    const std::string& zone = in_our_domain(query.name) ? options_.domain : query.name;
    const bool about_zone = query.type == Type::soa || query.type == Type::ns;
    if (query.name == options_.domain || (query.name == zone && about_zone)) {
        answer.answers = of_domain(query);
    } else if (const auto subject = subject_of(query.name)) {
        const bool any = query.type == Type::any;
        if ((query.type == Type::a || query.type == Type::aaaa || any) && !subject->only_srv) {
            answer.answers = addresses(*subject, query.name, query.type);
        }
        if (query.type == Type::srv || (any && subject->only_srv)) {
            add_srv(*subject, query, answer);
        }
        if (query.type == Type::txt && !subject->only_srv) {
            for (const Instance& one : subject->instances) {
                if (answer.answers.size() < most_records) {
                    answer.answers.push_back(
                        {.name = query.name,
                         .type = Type::txt,
                         .ttl = options_.ttl,
                         .data = txt_data({"machine=" + std::string(one.machine),
                                           one.healthy      ? "health=up"
                                           : one.is_standby ? "health=standby"
                                                            : "health=unhealthy"})});
                }
            }
        }
    } else if (!directory_->is_complete()) {
        answer.code = Code::failed;
    } else if (!in_our_domain(query.name) || !has_names_below(query.name)) {
        answer.code = Code::unknown_name;
    }
    remove_duplicates(answer.answers);
    remove_duplicates(answer.additional);
    if (answer.answers.empty() && query.name == server_name()) {  // unless a service has this name
        answer.code = Code::ok;
        if (query.type == Type::a || query.type == Type::any) {
            answer.answers.push_back({.name = query.name,
                                      .type = Type::a,
                                      .ttl = options_.ttl,
                                      .data = address_data(options_.server)});
        }
    }
    if (answer.answers.empty() && answer.code != Code::failed) {
        answer.authority.push_back(soa(zone));
    }
    return answer;
}

}  // namespace jetway::names
