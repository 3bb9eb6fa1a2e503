// `jetway request --stream`, and what ends a request when its command is interrupted.
#pragma once

#include "cli/calls/payload.h"
#include "runtime/client/client.h"
#include "runtime/io/loop/signals.h"

namespace jetway::cli {

// While it exists, SIGINT and SIGTERM cancel the client's requests. Then they end the process.
class CancelOnSignal {
public:
    // `also` cancels what the client doesn't know any more.
    explicit CancelOnSignal(client::Client& client, std::function<void()> also = {});
    // The call can end before the timer fires, for example because it was cancelled.
    ~CancelOnSignal() { raise_pending_signal(); }
    CancelOnSignal(const CancelOnSignal&) = delete;
    CancelOnSignal& operator=(const CancelOnSignal&) = delete;

private:
    void raise_pending_signal() const;

    io::Timer exit_;
    int signal_ = 0;
    io::Signals signals_;
};

// As fail(). It adds a warning if the error's code wrongly suggests that a retry is safe.
int fail_call(const std::string& about, const base::Error& error, bool may_have_run);

// Makes the right input the standard input. Returns the request's data.
base::Result<base::Bytes> prepare_streamed_input(const PayloadOptions& options);

// Returns the exit code. `timeout` is for the handler to begin.
int request_streamed(client::Client& client, envelope::EnvelopeFields fields,
                     base::Duration timeout);

}  // namespace jetway::cli
