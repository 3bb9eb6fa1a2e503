// ResolvFile: a snapshot of the files of a takeover (protocols/names/takeover.h), and the changes to
// them. Blocking.
//
//   /etc/resolv.conf                 names the router first, until another program rewrites it
//   /etc/resolv.conf.before-jetway   the machine's own file: its latest text, or its symbolic link
//   /etc/resolv.conf.jetway          the record of the takeover, from --apply until --undo
//
// A change that was cut off at any point can be repeated. The caller holds the SetupLock.
#pragma once

#include <optional>
#include <string>

#include "base/result.h"
#include "config/deployment.h"
#include "protocols/names/takeover.h"
#include "runtime/io/loop/descriptor.h"

namespace jetway::daemon {

inline constexpr const char* resolv_conf_path = "/etc/resolv.conf";
inline constexpr const char* backup_suffix = ".before-jetway";

// Lets one process at a time change this machine's DNS settings.
class SetupLock {
public:
    SetupLock();
    // False while another process has it.
    bool try_lock() const;

private:
    io::Descriptor file_;
};

class ResolvFile {
public:
    // `root` is the folder of another system, or empty.
    static base::Result<ResolvFile> read(const std::string& root = "");

    const std::string& current() const { return current_; }
    // The text that the machine would have without Jetway.
    std::string original() const;
    // The text whose servers the router can forward to without a loop.
    std::string upstream_source() const;

    const std::optional<names::Takeover>& record() const { return record_; }
    // The takeover that --apply makes for these settings. `config.listen` must not be empty.
    names::Takeover plan(const config::NamesConfig& config) const;
    // True if a takeover names this router. Those of 0.2.0 and before have no record.
    bool is_taken_over_for(const config::NamesConfig& config) const;
    std::string text_for(const names::Takeover& takeover) const;
    // True if the machine's own settings have changed since /etc/resolv.conf was written.
    bool is_outdated() const;
    // True if the takeover is in effect, but for another domain.
    bool needs_domain(const std::string& domain) const;
    // True if the file is ours and current, but see Takeover::with_fallback().
    bool needs_fallback_change(bool is_router_up) const;

    base::Result<void> set_fallback(bool is_router_up) const;
    base::Result<void> write_record(const names::Takeover& takeover) const;
    // Fails with EAGAIN if another program has rewritten the file since this snapshot.
    base::Result<void> take_over(const names::Takeover& takeover) const;
    base::Result<void> set_domain(const std::string& domain) const;
    // Returns whether there was a takeover.
    base::Result<bool> give_back() const;

    friend bool operator==(const ResolvFile&, const ResolvFile&) = default;

private:
    std::string path() const { return root_ + resolv_conf_path; }
    std::string backup_path() const { return path() + backup_suffix; }
    std::string record_path() const { return path() + ".jetway"; }
    bool is_ours() const;
    std::string file_to_write() const;
    base::Result<void> back_up() const;
    base::Result<void> replace(const std::string& text) const;

    std::string root_;
    std::string current_;
    std::optional<std::string> backup_;
    std::optional<names::Takeover> record_;
    bool is_backup_newer_ = false;
};

}  // namespace jetway::daemon
