// MeshFacts: what a running mesh consists of, as one of its routers knows it.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "envelope/access.h"
#include "envelope/claims.h"
#include "envelope/mesh_document.h"
#include "runtime/client/control.h"

namespace jetway::cli {

struct MeshFacts {
    struct Policy {
        std::string text;
        std::string set_at;
    };

    std::vector<std::string> reachable;
    std::set<std::string> offline;                           // members that aren't reachable
    std::map<std::string, std::set<std::string>> instances;  // the machines of each service
    std::map<std::string, Policy> policies;                  // by service, without the defaults
    std::map<std::string, Policy> commanded;                 // those that a command has set
    std::map<std::string, std::set<std::string>, std::less<>> roles;  // of reachable machines
    std::set<std::string> ephemeral;
    std::set<std::string> topic_names;
    std::map<std::string, envelope::Limits, std::less<>> limits;  // of confined machines

    // The lookup borrows this object.
    envelope::RoleLookup role_lookup() const;
};

base::Result<MeshFacts> read_mesh_facts(client::Client& router, base::Duration timeout);

// The access rules in the deployment files of machines, by machine.
using OwnRules = std::map<std::string, envelope::AccessRules>;
// Asks the machines that have instances. Those that don't answer are left out.
OwnRules read_own_rules(client::Client& router, const MeshFacts& mesh, base::Duration timeout);

// The mesh configuration that the router of a machine has. An empty name stands for our own router.
base::Result<std::optional<envelope::MeshDocument>> read_document_at(client::Client& router,
                                                                     const std::string& machine,
                                                                     base::Duration timeout);

// Clears the policy that a command has set, in the whole mesh.
base::Result<void> clear_commanded_policy(client::Client& router, const std::string& service,
                                          base::Duration timeout);

// Warns if the router would refuse an envelope for `destination` with `code`. It asks only if stderr
// is a terminal, so that scripts need neither another round trip nor the right to ask.
void warn_if_refused(client::Client& router, const std::string& destination, std::string_view code,
                     const std::string& warning);

// Prints why the router would refuse a call to `destination` now, if it would.
void print_refusal(client::Client& router, const std::string& destination);

// After a call has failed with `code`, says what to try, if the router's services suggest anything.
void print_call_hint(client::Client& router, const std::string& destination, std::string_view code);

// "a, b, c", and beyond 20 names "a, b, … and 5 more".
std::string name_list(const std::vector<std::string>& names);

}  // namespace jetway::cli
