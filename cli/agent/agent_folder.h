// AgentFolder: the private folder in which one agent keeps its key, its state and its socket.
//
// The agent locks it while it runs. Without --state, the folder's name comes from the token, so an
// agent takes over the identity of an earlier one only if both have the same rights.
#pragma once

#include <string>
#include <utility>

#include "runtime/io/files/file_lock.h"

namespace jetway::cli {

class AgentFolder {
public:
    // A folder with this file holds nothing that must outlive its agent.
    static constexpr const char* ephemeral_mark = "ephemeral";

    // Takes the folder `agent` in `state`. It is never removed.
    static base::Result<AgentFolder> take_in(const std::string& state);
    // Takes a free folder for this key, or makes one. It removes folders that were abandoned long ago.
    static base::Result<AgentFolder> find(const std::string& key);

    const std::string& path() const { return path_; }
    std::string socket() const { return path_ + "/run/agent.sock"; }
    // For a child process: makes the folder its working directory, so that nobody can put another
    // one in its place. The lock stays with the parent.
    base::Result<void> enter();
    // Returns false if the folder stays, because a later agent needs it.
    bool remove_if_disposable() const;

private:
    AgentFolder(std::string path, io::FileLock lock)
        : path_(std::move(path)), lock_(std::move(lock)) {}
    static base::Result<AgentFolder> take(const std::string& path);
    static base::Result<AgentFolder> find_in(const std::string& place, const std::string& key);

    std::string path_;
    io::FileLock lock_;
    bool is_kept_ = false;
};

}  // namespace jetway::cli
