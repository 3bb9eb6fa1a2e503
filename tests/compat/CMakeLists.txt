# C++ programs as users of earlier releases have them. test_programs.py runs them.
add_executable(compat-embedded df4afa6/embedded.cpp)
target_link_libraries(compat-embedded PRIVATE jetway_daemon)
add_library(compat-include-paths OBJECT ef14ef45/embedded.cpp)  # it only has to compile
target_link_libraries(compat-include-paths PRIVATE jetway_daemon)
add_executable(compat-client 178577a/client.cpp)
target_link_libraries(compat-client PRIVATE jetway::client)
add_executable(compat-client-exit cf4f0be4/client_exit.cpp)
target_link_libraries(compat-client-exit PRIVATE jetway::client)
add_executable(compat-run-options faf240de/run_options.cpp)
target_link_libraries(compat-run-options PRIVATE jetway_daemon)
add_executable(compat-own-children cf4f0be4/own_children.cpp)
target_link_libraries(compat-own-children PRIVATE jetway_daemon)
add_library(compat-lists OBJECT faf240de/config_lists.cpp cf4f0be4/config_lists.cpp)
target_link_libraries(compat-lists PRIVATE jetway_daemon)
foreach(program compat-lists compat-run-options compat-own-children compat-embedded
                compat-include-paths compat-client compat-client-exit)
  target_compile_options(${program} PRIVATE -O0)
endforeach()
