// ProtectedNames: decides which DNS names belong to services with an access rule, so that no other
// service can take them (docs/security.md, "DNS names").
//
// Any member can choose the names and domains of its own services. These would collide with `db`:
//
//     DB                         DNS ignores letter case
//     store.db                   is also the instance of `db` at the machine `store`
//     db.mesh.internal           resolvers append their search domains to any name
//     domain=db.mesh.internal    a domain can be any name
//     domain=books.internal      if that is the domain of `db`
//
// Promises: a name of a protected service leads to that service or nowhere, also while the service
// is down. Without access rules, it restricts nothing. All names are in lower case.
// Left to the caller: to report the domains of services, and to store holders_text().
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "envelope/access.h"
#include "protocols/names/directory.h"

namespace jetway::names {

// `db` for `_db._tcp`. Other names stay as they are.
std::string_view without_srv_labels(std::string_view name);

struct DomainClaim {
    std::string domain;
    std::string service;
    std::string set_at{};  // the machine whose file or command has the policy

    friend bool operator==(const DomainClaim&, const DomainClaim&) = default;
};

class ProtectedNames {
public:
    static constexpr std::size_t holders_per_rule_max = 1'024;

    struct Settings {
        envelope::AccessRules access{};
        std::string domain{};               // of the mesh
        std::vector<std::string> search{};  // the other domains that resolvers here append
        std::vector<DomainClaim> listed{};  // in the deployment file
    };
    struct Owner {
        std::string service;
        std::string machine{};  // empty: the whole service
        const envelope::AccessRule* rule = nullptr;
        int rank = 0;  // if a name can be read in several ways, the highest one wins
        bool exists = false;
    };

    // `directory` is borrowed.
    explicit ProtectedNames(Directory& directory) : directory_(&directory) {}

    void configure(Settings settings);

    // The protected service or instance that a name such as `db` or `store.db` belongs to.
    std::optional<Owner> owner_of(std::string_view short_name) const;
    // The service that gets this domain; empty if none does.
    std::string service_of_domain(std::string_view domain) const;
    // False if programs ask for this name of the mesh when they mean another, protected service.
    bool may_lead_to(std::string_view name, std::string_view service) const;

    // Remembers which protected services have which domain. A claim that has vanished counts until
    // `has_given_up` says that its policy has changed. Returns true if holders_text() has changed.
    bool follow(const std::vector<DomainClaim>& claims,
                const std::function<bool(const DomainClaim&)>& has_given_up);
    // One line for each: "books.internal db store".
    std::string holders_text() const;
    void read_holders(std::string_view text);

private:
    const envelope::AccessRule* rule_ignoring_case(std::string_view service) const;
    std::optional<Owner> reading(std::string_view machine, std::string_view service) const;
    bool trusts(const envelope::AccessRule& rule, std::string_view service) const;
    bool has_offer_list(std::string_view service) const;
    std::vector<std::string_view> typed_names(std::string_view name) const;
    bool is_kept_from(const std::optional<Owner>& owner, std::string_view service) const;
    bool is_domain_kept_from(std::string_view domain, std::string_view service) const;
    bool takes_no_name(std::string_view domain, std::string_view service) const;
    bool may_have_domain(std::string_view domain, std::string_view service) const;
    std::vector<std::string> owners_of(std::string_view domain) const;

    Directory* directory_;
    Settings settings_;
    std::map<std::string, std::string, std::less<>> listed_;        // protected services, by domain
    std::multimap<std::string, DomainClaim, std::less<>> holders_;  // by domain, the oldest first
};

}  // namespace jetway::names
