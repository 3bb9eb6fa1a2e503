#include "runtime/io/loop/handle.h"

#include <uv.h>

#include <cerrno>
#include <cstdlib>

#include "base/ensure.h"

namespace jetway::io {
namespace {

template <typename T>
void close_and_free(T* handle) {
    handle->data = nullptr;
    uv_close(reinterpret_cast<uv_handle_t*>(handle),
             [](uv_handle_t* closed) { delete reinterpret_cast<T*>(closed); });
}

}  // namespace

void CloseHandle::operator()(uv_check_s* handle) const {
    close_and_free(handle);
}
void CloseHandle::operator()(uv_pipe_s* handle) const {
    close_and_free(handle);
}
void CloseHandle::operator()(uv_poll_s* handle) const {
    close_and_free(handle);
}
void CloseHandle::operator()(uv_prepare_s* handle) const {
    close_and_free(handle);
}
void CloseHandle::operator()(uv_process_s* handle) const {
    close_and_free(handle);
}
void CloseHandle::operator()(uv_signal_s* handle) const {
    close_and_free(handle);
}
void CloseHandle::operator()(uv_timer_s* handle) const {
    close_and_free(handle);
}

void CloseHandle::operator()(uv_stream_s* handle) const {
    switch (handle->type) {
        case UV_TCP:
            close_and_free(reinterpret_cast<uv_tcp_t*>(handle));
            return;
        case UV_NAMED_PIPE:
            close_and_free(reinterpret_cast<uv_pipe_t*>(handle));
            return;
        default:
            ensure(false, "a stream is a TCP or a Unix socket");
    }
}

base::Error uv_error(int uv_status, const std::string& doing) {
    return {uv_err_name(uv_status), doing + ": " + uv_strerror(uv_status)};
}

base::Error system_error(int error_number, const std::string& doing) {
    base::Error error = uv_error(uv_translate_sys_error(error_number), doing);
    if (error_number == EROFS && std::getenv("INVOCATION_ID") != nullptr) {  // systemd sets it
        error.detail +=
            "; use /var/lib/jetway or /run/jetway, or give the unit `ReadWritePaths=FOLDER` with "
            "`systemctl edit`";
    }
    return error;
}

}  // namespace jetway::io
