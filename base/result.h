// Result: a value or an Error. Use it when a peer, a file or the system can make something fail.
// For bugs in our own code, use ensure.h.
//
// It works like std::expected, which needs C++23. Pass an error on with
// `if (!x) { return x.error(); }`.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "base/cause.h"

namespace jetway::base {

// `code` is a fixed word from docs/protocol.md or an errno name. `detail` says what is wrong and
// what to do.
struct Error {
    std::string code;
    std::string detail;
    Cause cause{};
};

inline Error forbidden(const Reason& why) {
    return {"forbidden", why.text, Cause::of(why.cause)};
}

template <typename T>
class [[nodiscard]] Result {
public:
    Result(T value) : state_(std::in_place_index<0>, std::move(value)) {}
    Result(Error error) : state_(std::in_place_index<1>, std::move(error)) {}

    bool has_value() const { return state_.index() == 0; }
    explicit operator bool() const { return has_value(); }

    T& value() { return std::get<0>(state_); }
    const T& value() const { return std::get<0>(state_); }
    T& operator*() { return value(); }
    const T& operator*() const { return value(); }
    T* operator->() { return &value(); }
    const T* operator->() const { return &value(); }

    const Error& error() const { return std::get<1>(state_); }

private:
    std::variant<T, Error> state_;
};

template <>
class [[nodiscard]] Result<void> {
public:
    Result() = default;
    Result(Error error) : error_(std::move(error)) {}

    bool has_value() const { return !error_.has_value(); }
    explicit operator bool() const { return has_value(); }
    const Error& error() const { return *error_; }

private:
    std::optional<Error> error_;
};

}  // namespace jetway::base
