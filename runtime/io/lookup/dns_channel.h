// DnsChannel: c-ares on our loop. Only for io/.
#pragma once

#include <functional>
#include <unordered_map>

#include "runtime/io/loop/handle.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/loop/timer.h"

struct ares_channeldata;
struct ares_options;

namespace jetway::io {

class DnsChannel {
public:
    // `after` is called whenever c-ares may have called back. It must not destroy this object.
    DnsChannel(Loop& loop, std::function<void()> after);
    ~DnsChannel();  // ends all questions with ARES_EDESTRUCTION
    DnsChannel(const DnsChannel&) = delete;
    DnsChannel& operator=(const DnsChannel&) = delete;

    // Call it once, before anything else. Returns a status of c-ares.
    int open(ares_options& options, int mask);
    ares_channeldata* get() const { return dns_; }
    // Lets c-ares work on new questions.
    void wake() { process(-1, -1); }

private:
    static void watch(void* self, int socket, int readable, int writable);
    void process(int readable, int writable);

    Loop& loop_;
    std::function<void()> after_;
    std::unordered_map<int, Handle<uv_poll_s>> sockets_;
    Timer timer_;
    ares_channeldata* dns_ = nullptr;
};

}  // namespace jetway::io
