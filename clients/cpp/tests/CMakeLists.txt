find_package(doctest REQUIRED)
jetway_client_program(jetway-client-tests main.cpp value_test.cpp protocol_test.cpp client_test.cpp fork_test.cpp
  batch_test.cpp flows_test.cpp shutdown_test.cpp topics_test.cpp trace_test.cpp)
target_link_libraries(jetway-client-tests PRIVATE doctest::doctest)
jetway_client_for_tests(jetway-client-tests)
add_test(NAME jetway-client COMMAND jetway-client-tests)
set_tests_properties(jetway-client PROPERTIES TIMEOUT 120)
