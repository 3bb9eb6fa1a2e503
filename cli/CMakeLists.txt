# The subcommands are a library, so that the tests can use them. It is one unit, and the only one with CLI11.
file(GLOB_RECURSE cli_sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *.cpp)
set(measured bench/load.cpp bench/requests.cpp bench/socket.cpp bench/throughput.cpp)
list(REMOVE_ITEM cli_sources main.cpp ${measured})

add_library(jetway_load STATIC ${measured})  # of `jetway bench`
target_link_libraries(jetway_load PUBLIC jetway_envelope jetway_io)
jetway_use_profile(jetway_load hot)

add_library(jetway_cli STATIC ${cli_sources})
target_link_libraries(jetway_cli PUBLIC jetway_runtime_ingress jetway_load jetway_sim CLI11::CLI11 library::libedit)
jetway_use_profile(jetway_cli cold)

# Only main.cpp knows the commit, so a new one costs no more than linking.
set(commit_header ${CMAKE_CURRENT_BINARY_DIR}/generated/jetway_commit.h)
add_custom_target(jetway_commit BYPRODUCTS ${commit_header}
  COMMAND ${CMAKE_COMMAND} -DSOURCES=${PROJECT_SOURCE_DIR} -DOUTPUT=${commit_header}
          -P ${PROJECT_SOURCE_DIR}/scripts/cmake/write_commit.cmake)

add_executable(jetway main.cpp)
add_dependencies(jetway jetway_commit)
target_include_directories(jetway PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/generated)
target_link_libraries(jetway PRIVATE jetway_cli)
