// Uses the C++ client of 0.5.0 in ways that a new overload would break. It is compiled, and not run.
#include <jetway/client.h>
#include <jetway/subscription.h>

#include <functional>
#include <ostream>

struct Mine {};

namespace any_stream {
template <class Stream>
Mine operator<<(Stream&, const jetway::Value&);
Mine show(std::ostream& to, const jetway::Value& value) { return to << value; }
}  // namespace any_stream

namespace any_character {
template <class Char, class Traits>
Mine operator<<(std::basic_ostream<Char, Traits>&, const jetway::Value&);
Mine show(std::ostream& to, const jetway::Value& value) { return to << value; }
}  // namespace any_character

namespace constrained {
template <class T, std::enable_if_t<std::is_same_v<T, jetway::Value>, int> = 0>
Mine operator<<(std::ostream&, const T&);
Mine show(std::ostream& to, const jetway::Value& value) { return to << value; }
}  // namespace constrained
