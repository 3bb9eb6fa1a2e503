# Sends and receives the numbered envelopes of tests/system/faults/*.py.
add_executable(jetway-numbered main.cpp send.cpp receive.cpp)
target_link_libraries(jetway-numbered PRIVATE jetway_client CLI11::CLI11)
target_compile_options(jetway-numbered PRIVATE -Wno-array-bounds)  # g++ 12: GCC bug 107852
set_source_files_properties(main.cpp PROPERTIES COMPILE_OPTIONS -O0)  # it has the parser of options
set_target_properties(jetway-numbered PROPERTIES UNITY_BUILD OFF)

# The C++ receiver of tests/system/clients/test_backlog.py.
jetway_client_program(jetway-stage ../../fixtures/backlog/stage.cpp)
jetway_client_for_tests(jetway-stage)

# The C++ sender of tests/system/clients/test_success.py.
jetway_client_program(jetway-sender ../../fixtures/backlog/sender.cpp)
jetway_client_for_tests(jetway-sender)

# The C++ programs of tests/system/clients/test_ring.py.
jetway_client_program(jetway-busy ../../fixtures/backlog/busy.cpp)
jetway_client_for_tests(jetway-busy)
