// RequestWatch: follows the HTTP/1 requests of a connection, and lets a test refuse one by its head.
//
// Promises: it changes no byte, and passes none of a head on before the test has seen all of it.
// What it can't read, such as HTTP/2, it refuses. Only a protocol that follows an upgrade passes unread.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/result.h"
#include "protocols/http/http_head.h"

namespace jetway::http {

class RequestWatch {
public:
    using Test = std::function<base::Result<void>(const HttpHead&)>;

    explicit RequestWatch(Test test);
    ~RequestWatch();
    RequestWatch(const RequestWatch&) = delete;
    RequestWatch& operator=(const RequestWatch&) = delete;

    // Appends the bytes that may go on to `passed`. After an error, call it no more.
    base::Result<void> feed(std::string_view bytes, std::string& passed);

private:
    class Request;

    Test test_;
    std::unique_ptr<Request> request_;  // null between two
    std::string head_;
    bool may_upgrade_ = false;  // the last request has asked for that
    bool has_upgraded_ = false;
};

}  // namespace jetway::http
