#include "base/shared_list.h"

#include <doctest/doctest.h>

namespace jetway::base {

TEST_SUITE("base.shared_list") {
    TEST_CASE("a copy shares the elements until it is changed") {
        const SharedList<int> original{1, 2};
        SharedList<int> copy = original;
        CHECK(&copy.get() == &original.get());
        copy.push_back(3);
        CHECK(copy == std::vector{1, 2, 3});
        copy = original;
        copy.edit().pop_back();
        CHECK(copy == std::vector{1});
        CHECK(original == std::vector{1, 2});
    }
}

}  // namespace jetway::base
