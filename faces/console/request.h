// Request: a command's control request to a router, or its envelope to any other address.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "base/result.h"
#include "base/time.h"
#include "envelope/envelope.h"
#include "envelope/json.h"

namespace jetway::console {

struct Request {
    std::string name{};     // of the control request to the router of `machine`
    envelope::Json args{};  // null: none
    std::string machine{};
    std::string to{};          // if set, an envelope with `data` goes to this address instead
    envelope::Json data{};     // null: none
    std::string reply_to{};    // empty: answers come to us
    bool traced = false;       // the routers on its way report to us
    bool many = false;         // more than one answer may come, until it is forgotten or times out
    base::Duration timeout{};  // zero: the Host's

    std::string destination() const;
    bool changes_router() const;
    // The envelope's data as msgpack; empty if it has none.
    base::Bytes packed() const;
};

}  // namespace jetway::console
