#include "cli/apply/delivery.h"

#include <algorithm>

#include "envelope/digest.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"

namespace jetway::cli {

base::Result<void> upload_document(client::Client& router, const envelope::MeshDocument& document,
                                   base::Duration timeout) {
    constexpr std::size_t part_bytes = 3'000;  // as Base64, it fits into an argument of a request
    const base::Bytes packed = envelope::pack_mesh_document(document);
    for (std::size_t offset = 0; offset < packed.size(); offset += part_bytes) {
        const base::ByteView part =
            base::ByteView(packed).subspan(offset, std::min(part_bytes, packed.size() - offset));
        const envelope::Json arguments = {
            {"mesh", envelope::base64(part)}, {"offset", offset}, {"size", packed.size()}};
        if (const auto answer = client::control(router, {"certificates", arguments, {}}, timeout);
            !answer) {
            return answer.error();
        }
    }
    return {};
}

std::string Delivery::text(std::uint64_t serial) const {
    const std::size_t all = applied.size() + offline.size() + failed.size() + unconfirmed.size();
    std::string text = "Serial " + std::to_string(serial) + " is in force at " +
                       std::to_string(applied.size()) + " of " +
                       console::format_plural(all, "machine") +
                       (applied.empty() ? "" : ": " + name_list(applied)) + "\n";
    if (!offline.empty()) {
        text += "Offline, and will get it on their return: " + name_list(offline) + "\n";
    }
    for (const auto& [machine, why] : failed) {
        text += "Not applied at " + console::printable(machine) + ": ";
        text += console::printable(why) + "\n";
    }
    for (const auto& [machine, why] : unconfirmed) {
        text += "Not confirmed at " + console::printable(machine) + ", which is reachable: ";
        text += console::printable(why) + ". Run `jetway config` there\n";
    }
    return text;
}

Delivery await_delivery(client::Client& router, const envelope::MeshDocument& document,
                        const MeshFacts& mesh, base::Duration timeout) {
    constexpr base::Duration poll_interval = std::chrono::milliseconds(50);
    client::Runtime& runtime = router.runtime();
    const base::Instant until = runtime.now() + timeout;
    Delivery delivery{.applied = {},
                      .offline = {mesh.offline.begin(), mesh.offline.end()},
                      .failed = {},
                      .unconfirmed = {}};
    for (std::vector<std::string> pending = mesh.reachable; !pending.empty();) {
        const client::Answers statuses =
            client::control_all(router, "status", std::exchange(pending, {}), timeout);
        const bool is_last_round = runtime.now() >= until;
        for (const auto& [machine, status] : statuses) {
            const envelope::Json state =
                status ? console::object_at(*status, "meshConfig") : envelope::Json();
            const std::string problem = console::text_at(state, "problem");
            const bool has_it = console::text_at(state, "digest") == document.short_digest();
            if (has_it && problem.empty()) {
                delivery.applied.push_back(machine);
            } else if (!has_it && !is_last_round && (status || !mesh.ephemeral.contains(machine))) {
                pending.push_back(machine);
            } else if (!status) {
                delivery.unconfirmed[machine] = status.error().detail;
            } else if (!problem.empty()) {
                delivery.failed[machine] = problem;
            } else {
                delivery.failed[machine] =
                    "it has serial " + std::to_string(console::number_at(state, "serial")) +
                    ". It doesn't trust this CA, or the routers that lead to it don't" +
                    (document.text.size() > envelope::MeshDocument::small_text_bytes_max
                         ? ". A large file may also still be on its way: raise --timeout"
                         : "");
            }
        }
        runtime.wait_until([&pending] { return pending.empty(); }, runtime.now() + poll_interval);
    }
    if (!delivery.unconfirmed.empty()) {  // some may have gone meanwhile
        const base::Result<MeshFacts> later = read_mesh_facts(router, timeout);
        for (const std::string& machine : mesh.reachable) {
            if (later && std::ranges::count(later->reachable, machine) == 0 &&
                delivery.unconfirmed.erase(machine) > 0 && !mesh.ephemeral.contains(machine)) {
                delivery.offline.push_back(machine);
            }
        }
    }
    std::ranges::sort(delivery.applied);
    std::ranges::sort(delivery.offline);
    return delivery;
}

}  // namespace jetway::cli
