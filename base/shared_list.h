// SharedList: a vector whose copies share their elements until one of them changes.
//
// It takes the place of std::vector in structs that embedding programs use, so it has the same
// methods, and converts both ways. Every access that isn't const counts as a change. Don't write
// through a reference or an iterator that is older than a copy of the list.
//
// Lists of strings and addresses are the exception: see below.
#pragma once

#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace jetway::base {

template <typename T>
class SharedList {
public:
    using Vector = std::vector<T>;
    using value_type = T;

    SharedList() = default;
    SharedList(Vector items) : items_(std::make_shared<Vector>(std::move(items))) {}
    SharedList(std::initializer_list<T> items) : SharedList(Vector(items)) {}

    const Vector& get() const {
        static const Vector none;
        return items_ != nullptr ? *items_ : none;
    }
    Vector& edit() {
        if (items_.use_count() != 1) {
            items_ = std::make_shared<Vector>(get());
        }
        return *items_;
    }
    operator const Vector&() const { return get(); }
    operator Vector&() { return edit(); }

    bool empty() const { return items_ == nullptr || items_->empty(); }
    std::size_t size() const { return get().size(); }
    void clear() { items_.reset(); }
    void push_back(T item) { edit().push_back(std::move(item)); }
    const T& operator[](std::size_t index) const { return get()[index]; }
    T& operator[](std::size_t index) { return edit()[index]; }
    const T& at(std::size_t index) const { return get().at(index); }
    T& at(std::size_t index) { return edit().at(index); }
    void reserve(std::size_t count) { edit().reserve(count); }
    void resize(std::size_t count, const T& filler = T()) { edit().resize(count, filler); }
    template <typename Iterator>
    auto insert(Iterator at, T item) {
        return edit().insert(at, std::move(item));
    }
    template <typename Iterator>
    auto insert(Iterator at, std::initializer_list<T> items) {
        return edit().insert(at, items);
    }
    void assign(std::initializer_list<T> items) { edit().assign(items); }

#define JETWAY_FORWARD(method)                                       \
    template <typename... Arguments>                                 \
    decltype(auto) method(Arguments&&... arguments) const {          \
        return get().method(std::forward<Arguments>(arguments)...);  \
    }                                                                \
    template <typename... Arguments>                                 \
    decltype(auto) method(Arguments&&... arguments) {                \
        return edit().method(std::forward<Arguments>(arguments)...); \
    }
    JETWAY_FORWARD(front)
    JETWAY_FORWARD(back)
    JETWAY_FORWARD(data)
    JETWAY_FORWARD(begin)
    JETWAY_FORWARD(end)
    JETWAY_FORWARD(cbegin)
    JETWAY_FORWARD(cend)
    JETWAY_FORWARD(rbegin)
    JETWAY_FORWARD(rend)
    JETWAY_FORWARD(assign)
    JETWAY_FORWARD(insert)
    JETWAY_FORWARD(emplace)
    JETWAY_FORWARD(emplace_back)
    JETWAY_FORWARD(erase)
    JETWAY_FORWARD(pop_back)
    JETWAY_FORWARD(swap)
#undef JETWAY_FORWARD

    friend bool operator==(const SharedList& a, const SharedList& b) {
        return a.items_ == b.items_ || a.get() == b.get();
    }

private:
    std::shared_ptr<Vector> items_;
};

struct Address;

// Programs of 0.3.0 pass these lists of MachineConfig to templates that take only a real vector,
// and programs of 0.4.0 know them by this name. So they are vectors, and their copies share nothing.
template <typename T>
concept UnsharedItem = std::is_same_v<T, std::string> || std::is_same_v<T, Address>;

template <UnsharedItem T>
class SharedList<T> : public std::vector<T> {
public:
    using Vector = std::vector<T>;
    using Vector::Vector;

    SharedList() = default;
    SharedList(Vector items) : Vector(std::move(items)) {}

    const Vector& get() const { return *this; }
    Vector& edit() { return *this; }
};

}  // namespace jetway::base
