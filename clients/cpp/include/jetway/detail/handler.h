// What Client's own header needs of the services.
#pragma once

#include <functional>

#include "jetway/answer.h"

namespace jetway {
class Stream;
}  // namespace jetway

namespace jetway::detail {

struct Handler {
    // `stream` is null unless the call is a streamed one.
    std::function<void(const Envelope&, const Answer&, Stream* stream)> call;
    bool answers_later = false;  // otherwise its job ends when it returns
    bool takes_stream = false;
};

// It stands for the default of 8 s, so that close() can tell that from a timeout of 8 s.
inline constexpr Duration usual_drain = Duration::min() + Duration(1);

}  // namespace jetway::detail
