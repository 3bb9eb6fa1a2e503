// PolicySettings: the policies of this machine's deployment file, and those that were set by command
// anywhere in the mesh.
//
// Each service has one policy in the whole mesh: the one with the highest revision. A command, and
// a change of the file, get a revision above the present one.
//
// A command makes a record, which every router keeps (router/links/record_exchange.h). It holds until a
// newer record replaces or clears it. A changed policy in the file clears it, too. Policies of the
// file travel in the catalog of their machine. So do the commands of that machine.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "envelope/records.h"
#include "router/services/deployment.h"
#include "router/services/policy.h"

namespace jetway::services {

class PolicySettings {
public:
    static constexpr std::size_t records_max = 16'384;

    struct Setting {
        Policy policy;
        std::uint64_t revision = 0;

        friend bool operator==(const Setting&, const Setting&) = default;
    };
    using Settings = std::map<std::string, Setting, std::less<>>;
    using Records = std::map<std::string, envelope::PolicyRecord, std::less<>>;

    void set_machine(std::string machine) { machine_ = std::move(machine); }

    // Keeps the record, unless a newer one is known or there is no room. Returns true if it does.
    bool merge(const envelope::PolicyRecord& record);
    // A command at this machine. An empty `policy` clears. `revision` is the highest one that the
    // caller knows. Returns false if there is no room.
    bool command(std::string_view service, std::string policy, std::uint64_t revision);
    // These two leave it to the caller to tell other routers.
    void set_proof(const std::string& service, base::Bytes proof) {
        records_.at(service).proof = std::move(proof);
    }
    void forget(const std::string& service) {
        records_.erase(service);
        requested_.erase(service);
    }
    // Says for which services this machine's file may clear a record.
    using MayClear = std::function<bool(std::string_view service)>;
    const Records& records() const { return records_; }
    const envelope::PolicyRecord* record(std::string_view service) const;
    // The services whose record has changed since the last call.
    std::vector<std::string> take_changed() { return std::exchange(changed_, {}); }
    // The records in force that were set at this machine.
    const Settings& requested() const { return requested_; }

    // Applies the policies of the deployment. A new or changed policy gets a revision above
    // revision_of(service), which is the highest one in the mesh.
    void deploy(const std::vector<ConfiguredService>& services,
                const std::function<std::uint64_t(std::string_view service)>& revision_of,
                const MayClear& may_clear = {});
    // The policies of the file, as text.
    std::map<std::string, std::string> deployed_texts() const;
    // After a restart: policies that differ from those of the router before count as changed.
    void compare_deployed(const std::map<std::string, std::string>& before,
                          const MayClear& may_clear = {});

    // The policy that this router announces for the service, or nullptr.
    const Setting* find(std::string_view service) const;

private:
    std::uint64_t next_revision(std::string_view service, std::uint64_t known) const;

    std::string machine_;
    Records records_;
    Settings requested_;
    Settings deployed_;
    std::vector<std::string> changed_;
    bool has_deployed_ = false;
};

}  // namespace jetway::services
