#include "base/shared_list.h"

#include <doctest/doctest.h>

namespace jetway::base {

TEST_SUITE("base.shared_list") {
    TEST_CASE("a copy shares the elements until it is changed") {
        const SharedList<int> original{1, 2};
        SharedList<int> copy = original;
        CHECK(&copy.get() == &original.get());
        copy.insert(copy.begin(), 0);
        CHECK(copy == std::vector{0, 1, 2});
        copy = original;
        std::vector<int>& as_vector = copy;
        as_vector.pop_back();
        CHECK(copy == std::vector{1});
        CHECK(original == std::vector{1, 2});
    }
}

}  // namespace jetway::base
