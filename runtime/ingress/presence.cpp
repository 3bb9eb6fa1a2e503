#include "runtime/ingress/presence.h"

#include <nlohmann/json.hpp>

#include "envelope/json.h"

namespace jetway::ingress {

void Presence::tell(const std::string& version) {
    if (std::exchange(version_, version) == version) {
        return;
    }
    envelope::ServiceEntry service;
    service.name = "ingress";
    service.version = version;
    base::Bytes data;
    envelope::append_json(data, {{"version", version}});
    router_.serve(
        service, 1,
        [this, data](const auto&, std::uint64_t job) { router_.answer(job, base::ByteView(data)); },
        [this](const base::Result<void>& attached) {
            if (!attached) {
                output_.complain("the mesh doesn't show this ingress: " + attached.error().detail);
            }
        });
}

}  // namespace jetway::ingress
