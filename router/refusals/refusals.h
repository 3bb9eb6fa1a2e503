// RefusalRecord: logs what this router has refused, and limits how many error envelopes and trace
// reports it sends.
#pragma once

#include "router/connections/connection.h"
#include "router/connections/counters.h"
#include "router/refusals/refusal_log.h"

namespace jetway::router {

class RefusalRecord {
public:
    // True if `from` may cause one more error envelope or trace report. `from` is nullptr if this
    // router made the envelope, or if its sender is gone.
    bool may_answer(Connection* from, std::size_t per_second, base::Instant now) {
        return (from != nullptr ? from->forwarding.errors : others_).allow(per_second, now);
    }

    RefusalLog& log() { return log_; }
    const RefusalLog& log() const { return log_; }

private:
    RefusalLog log_;
    RateLimit others_;
};

}  // namespace jetway::router
