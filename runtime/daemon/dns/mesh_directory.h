// MeshDirectory: tells names::Responder what this router knows of the mesh's services, and which
// virtual IPs lead to them.
#pragma once

#include <memory>
#include <utility>

#include "protocols/names/directory.h"
#include "runtime/daemon/dns/doors.h"
#include "runtime/daemon/dns/lan_lookups.h"

namespace jetway::daemon {

class MeshDirectory final : public names::Directory {
public:
    // After this time the router has heard of everything that can be reached.
    static constexpr base::Duration learning = std::chrono::seconds(10);

    // All of these are borrowed. `doors` is null while names have no addresses of this machine.
    MeshDirectory(Carriers& carriers, const config::NamesConfig& config, const LanLookups& lan,
                  const std::unique_ptr<Doors>& doors)
        : carriers_(carriers),
          config_(config),
          lan_(lan),
          doors_(doors),
          started_(carriers.loop().now()) {}

    void configure(const config::MachineConfig& machine);

    bool is_complete() const override;
    std::vector<std::string> claimants_of(std::string_view domain) const override;
    bool has_had_door(const std::string& destination) const override {
        return doors_ && doors_->has_address(destination);
    }
    std::optional<std::vector<names::Instance>> find(std::string_view service) const override;
    bool is_confined(std::string_view name) const override;
    bool has_heard_of(const envelope::Address& instance) const override;
    const names::ServiceIndex& index() override;
    std::optional<std::uint32_t> door(const std::string& destination) override;
    std::optional<names::Ipv6> ipv6_door(const std::string& destination) override;

private:
    Carriers& carriers_;
    const config::NamesConfig& config_;
    const LanLookups& lan_;
    const std::unique_ptr<Doors>& doors_;
    base::Instant started_;
    bool discovers_ = false;  // services can come from elsewhere than the configured links
    names::ServiceIndex index_;
    std::pair<std::uint64_t, std::size_t> index_version_{};  // of the route table
};

}  // namespace jetway::daemon
