// SharedList: a vector whose copies share their elements until one of them changes.
//
// Reading copies nothing. Don't write through the result of edit() after the list has been copied.
#pragma once

#include <memory>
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

    bool empty() const { return items_ == nullptr || items_->empty(); }
    std::size_t size() const { return get().size(); }
    auto begin() const { return get().begin(); }
    auto end() const { return get().end(); }
    const T& front() const { return get().front(); }
    const T& back() const { return get().back(); }
    const T& operator[](std::size_t index) const { return get()[index]; }
    const T& at(std::size_t index) const { return get().at(index); }

    void clear() { items_.reset(); }
    void push_back(T item) { edit().push_back(std::move(item)); }

    friend bool operator==(const SharedList& a, const SharedList& b) {
        return a.items_ == b.items_ || a.get() == b.get();
    }

private:
    std::shared_ptr<Vector> items_;
};

}  // namespace jetway::base
