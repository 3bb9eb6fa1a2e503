// LocalPtr: a shared pointer for objects that stay on one thread.
//
// std::shared_ptr counts atomically as soon as the process has a second thread. Each such step waits
// for all earlier writes, so it is slow after a copy into cold memory.
#pragma once

#include <memory>
#include <utility>

namespace jetway::base {

#ifdef __GLIBCXX__
template <typename T>
using LocalPtr = std::__shared_ptr<T, __gnu_cxx::_S_single>;

template <typename T, typename... Arguments>
LocalPtr<T> make_local(Arguments&&... arguments) {
    return std::__make_shared<T, __gnu_cxx::_S_single>(std::forward<Arguments>(arguments)...);
}
#else
template <typename T>
using LocalPtr = std::shared_ptr<T>;

template <typename T, typename... Arguments>
LocalPtr<T> make_local(Arguments&&... arguments) {
    return std::make_shared<T>(std::forward<Arguments>(arguments)...);
}
#endif

}  // namespace jetway::base
