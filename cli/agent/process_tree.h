// The processes of an agent's command: ProcessTree finds them, and TreeStop decides which get a signal.
#pragma once

#include <sys/types.h>

#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/time.h"

namespace jetway::cli {

struct TreeProcess {
    pid_t parent = 0;
    bool reads_pipe = false;  // of another process of the command, as `tee` does
};
using TreeProcesses = std::map<pid_t, TreeProcess>;

// A process that has attached a service to the router.
struct WorkerProcess {
    pid_t pid = 0;
    bool is_finishing = false;  // it has detached, and still has jobs
};

// A process gets one signal, when its parent is gone. So a worker gets it when its start script has
// died, and the subprocesses of its job only after its own end. Workers go first, because they may
// need the other processes. A worker also gets the signal if its parent lives and doesn't pass it on.
class TreeStop {
public:
    explicit TreeStop(base::Instant now) : began_at_(now) {}

    // Returns the processes that get the signal now. `command` is 0 if it has ended.
    std::vector<pid_t> step(const TreeProcesses& tree, pid_t command,
                            const std::vector<WorkerProcess>& workers, base::Instant now);
    // Those that get a second signal.
    std::set<pid_t> stopping() const;

private:
    std::set<pid_t> targets(const TreeProcesses& tree, pid_t command, base::Instant now) const;

    base::Instant began_at_;
    std::set<pid_t> workers_;
    std::set<pid_t> signalled_;
    // Somebody else has signalled these, and another signal would make them give their jobs up.
    std::map<pid_t, base::Instant> finishing_at_;
};

class ProcessTree {
public:
    // Makes this process adopt the orphans among its descendants.
    ProcessTree();

    // The command's process calls it before exec. The mark shows whose an orphan is.
    void mark_environment() const;
    // `command` may be 0. `others` are children that aren't the command's. Without /proc, it finds only the command.
    TreeProcesses list(pid_t command, const std::set<pid_t>& others);

private:
    bool has_mark(pid_t pid) const;

    pid_t supervisor_;
    std::string mark_;
    std::string own_input_;
    std::set<pid_t> earlier_;  // a shell may have started some before it became the agent
    TreeProcesses known_;
};

}  // namespace jetway::cli
