# The subcommands are a library, so that the tests can use them. It is the only one with CLI11.
file(GLOB_RECURSE cli_sources CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR} cli/*.cpp)
set(measured cli/bench/load.cpp cli/bench/requests.cpp cli/bench/socket.cpp cli/bench/throughput.cpp)
list(REMOVE_ITEM cli_sources cli/main.cpp cli/static_main.cpp ${measured})

add_library(jetway_load STATIC ${measured})  # of `jetway bench`
target_link_libraries(jetway_load PUBLIC jetway_envelope jetway_io)
jetway_use_profile(jetway_load hot)

include(${PROJECT_SOURCE_DIR}/scripts/cmake/python_zip.cmake)
add_library(jetway_cli STATIC ${cli_sources})
target_link_libraries(jetway_cli PUBLIC jetway_runtime_ingress jetway_load jetway_sim CLI11::CLI11 library::libedit)
target_link_libraries(jetway_cli PRIVATE jetway_python)
jetway_use_profile(jetway_cli rare)
jetway_separate_unit(jetway_cli setup cli/membership/ cli/apply/ cli/machine/ cli/names/)
jetway_separate_unit(jetway_cli work cli/calls/ cli/map/ cli/agent/ cli/ninep/)
include(${PROJECT_SOURCE_DIR}/deploy/install/embed.cmake)
jetway_embed_installed_files(${PROJECT_BINARY_DIR}/cli/generated/jetway_installed_files.h)
target_include_directories(jetway_cli PRIVATE ${PROJECT_BINARY_DIR}/cli/generated)
