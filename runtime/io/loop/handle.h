// How io/ uses libuv. Only for io/.
//
// Handle owns a handle of libuv. libuv needs the handle until its close callback has run, which is
// in a later turn of the loop. So the deleter clears `data`, to show late callbacks that the owner
// is gone, and calls uv_close. The close callback frees the memory.
#pragma once

#include <memory>
#include <string>

#include "base/result.h"

struct uv_check_s;
struct uv_pipe_s;
struct uv_poll_s;
struct uv_prepare_s;
struct uv_process_s;
struct uv_signal_s;
struct uv_stream_s;
struct uv_timer_s;

namespace jetway::io {

struct CloseHandle {
    void operator()(uv_check_s* handle) const;
    void operator()(uv_pipe_s* handle) const;
    void operator()(uv_poll_s* handle) const;
    void operator()(uv_prepare_s* handle) const;
    void operator()(uv_process_s* handle) const;
    void operator()(uv_signal_s* handle) const;
    void operator()(uv_stream_s* handle) const;  // a uv_tcp_s or a uv_pipe_s
    void operator()(uv_timer_s* handle) const;
};

template <typename T>
using Handle = std::unique_ptr<T, CloseHandle>;

// Errors of libuv and of the system. The code is the errno name ("ECONNREFUSED"), the detail
// "<what we were doing>: <what the system says>".
base::Error uv_error(int uv_status, const std::string& doing);
base::Error system_error(int error_number, const std::string& doing);

}  // namespace jetway::io
