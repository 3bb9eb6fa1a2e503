# The verbs are a library, so that the tests can use them. main.cpp makes the program `jetway`.
file(GLOB_RECURSE cli_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cpp)
list(REMOVE_ITEM cli_sources ${CMAKE_CURRENT_SOURCE_DIR}/main.cpp)

add_library(jetway_cli STATIC ${cli_sources})
target_link_libraries(jetway_cli PUBLIC jetway_daemon jetway_client jetway_runtime_ingress jetway_sim CLI11::CLI11 ${EDIT_ARCHIVES})
# Most code of the verbs runs only once. So it is built for size, which is also quicker to build.
# The load of `bench` is measured, so it is built for speed.
set(measured bench/load.cpp bench/requests.cpp bench/socket.cpp bench/throughput.cpp)
target_compile_options(jetway_cli PRIVATE $<$<CONFIG:Release>:-Os>)
set_source_files_properties(${measured} PROPERTIES COMPILE_OPTIONS $<$<CONFIG:Release>:-O3>)
# The headers of CLI11 and of the JSON library are precompiled: they are read once for all files.
target_precompile_headers(jetway_cli PRIVATE <functional> <map> <memory> <string> <vector> <nlohmann/json.hpp> <CLI/CLI.hpp>)
set_source_files_properties(${measured} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON)

add_executable(jetway main.cpp)
target_link_libraries(jetway PRIVATE jetway_cli)
target_compile_options(jetway PRIVATE $<$<CONFIG:Release>:-Os>)
target_precompile_headers(jetway REUSE_FROM jetway_cli)
