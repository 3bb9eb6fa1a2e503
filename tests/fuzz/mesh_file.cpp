// mesh.yml, bare, signed and stored: whatever it says, it opens nothing at a member.
#include "config/shared_config.h"
#include "config/state_files.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

void check_text(std::string_view text) {
    static const config::MachineConfig own =
        *config::parse_deployment(
             "security: {certificates: certs, issuer: hub}\naccess: {vault: {call: [a]}}\n"
             "machines: {'*': {}}")
             .deployment->machine("a");
    const config::CheckedMeshFile checked = config::parse_mesh_file(text);
    const config::SharedConfig shared(
        envelope::MeshDocument{.serial = 1, .issuer = "hub", .text = std::string(text)}, {});
    const config::MachineConfig machine = shared.combine(own);
    ensure(checked.problems.empty() == shared.state().problem.empty(), "a router tells a problem");
    ensure(checked.are_rules_understood || !machine.router.access.may_call("any", "a"),
           "rules that aren't understood allow no call");
    ensure(!machine.router.access.may_call("vault", "b"), "a machine's own rule stays");
    ensure(machine.router.services.empty() && machine.forwards.empty() && machine.listen.empty() &&
               machine.names.listen.empty() && machine.admin == own.admin &&
               machine.security == own.security && machine.state == own.state,
           "it adds no service, listener or path");
    ensure(!shared.sources(own).empty(), "each value has a source");
}

}  // namespace

void mesh_file(base::ByteView bytes) {
    check_text(base::as_text(bytes));
    for (const auto& document :
         {envelope::read_mesh_document(bytes), config::parse_mesh_document(base::as_text(bytes))}) {
        if (document) {
            const auto stored = config::parse_mesh_document(config::mesh_document_text(*document));
            ensure(stored && *stored == *document, "a document comes back as it was");
            check_text(document->text);
        }
    }
}

}  // namespace jetway::fuzz
