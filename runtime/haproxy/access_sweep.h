// AccessSweep: sends the commands of a LocalAccess to all processes of a HAProxy, through its master.
//
// It makes a pass each second, because a request can be on its way to a server, and a process can be
// starting. It stops after a few passes in a row in which HAProxy has answered everything.
#pragma once

#include <deque>
#include <memory>
#include <string>

#include "faces/ingress/local_access.h"
#include "runtime/haproxy/command.h"

namespace jetway::haproxy {

class AccessSweep {
public:
    // `access` must outlive this object.
    AccessSweep(io::Loop& loop, const ingress::Folder& folder, const ingress::LocalAccess& access);

    // Begins anew.
    void start();

private:
    struct Step {
        std::string process;  // the prefix that addresses it; empty for the master
        std::string command;
    };

    void begin_pass();
    void send_next();
    void on_processes(std::string_view list);

    io::Loop& loop_;
    const std::string master_;
    const ingress::LocalAccess& access_;
    int passes_left_ = 0;
    std::deque<Step> steps_;
    std::unique_ptr<Command> command_;
    io::Timer next_pass_;
};

}  // namespace jetway::haproxy
