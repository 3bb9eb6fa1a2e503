if(JETWAY_FUZZ)
  add_subdirectory(fuzz)
  return()
endif()

add_library(test_main OBJECT main.cpp)  # doctest itself, built only once
target_link_libraries(test_main PUBLIC jetway_flags doctest::doctest test_root)
target_compile_options(test_main PRIVATE -O0)
jetway_profile(testing -O0 <nlohmann/json.hpp> <doctest/doctest.h>)  # a third of the build time of -O2
target_compile_definitions(jetway_testing PRIVATE DOCTEST_CONFIG_SUPER_FAST_ASSERTS)

# The only unit with the path of the sources, so that ccache can share the others between clones.
file(CONFIGURE OUTPUT root.cpp CONTENT "extern const char source_root[] = R\"(${PROJECT_SOURCE_DIR})\";\n")
add_library(test_root STATIC ${CMAKE_CURRENT_BINARY_DIR}/root.cpp)

# Builds the test program of a module from tests/PATH/*.cpp, and from the sub-folders after FOLDERS. ctest runs it
# as one test. It has the name of the module's library.
function(jetway_test path)
  cmake_parse_arguments(test "" "" FOLDERS ${ARGN})
  get_filename_component(room ${path} NAME)
  if(TARGET test_${room})
    string(REPLACE "/" "_" room ${path})
  endif()
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${path}/*.cpp)
  foreach(folder ${test_FOLDERS})
    file(GLOB more CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${path}/${folder}/*.cpp)
    list(APPEND sources ${more})
  endforeach()
  if(sources)
    add_executable(test_${room} ${sources})
    target_link_libraries(test_${room} PRIVATE ${test_UNPARSED_ARGUMENTS} test_main)
    jetway_use_profile(test_${room} testing)
    target_compile_definitions(test_${room} PRIVATE DOCTEST_CONFIG_SUPER_FAST_ASSERTS)
    add_test(NAME ${room} COMMAND test_${room})
    set_tests_properties(${room} PROPERTIES TIMEOUT 600)
  endif()
endfunction()

# This test tries a million decisions, so it is optimized.
set_source_files_properties(router/forwarding/decision_test.cpp PROPERTIES
                            SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON COMPILE_OPTIONS $<$<CONFIG:Release>:-O2>)
# allocations.cpp replaces `operator new`. The compiler must not see that while it compiles other files.
set_source_files_properties(envelope/allocations.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

jetway_test(base jetway_base)
jetway_test(envelope jetway_envelope)
find_library(WSLAY_LIBRARY wslay REQUIRED)  # the tests compare our WebSocket reader with it
jetway_test(terminal jetway_terminal)
jetway_test(gossip jetway_gossip)
jetway_test(router/services jetway_services)
jetway_test(router/discovery jetway_discovery)
jetway_test(protocols/enrollment jetway_enrollment)
jetway_test(router/streams jetway_sim)
jetway_test(protocols/names jetway_names)
jetway_test(protocols/tracing jetway_tracing)
jetway_test(router jetway_router FOLDERS control ${router_folders})
jetway_test(protocols/ninep jetway_ninep)
jetway_test(faces/mounts jetway_mounts)
jetway_test(faces/svc jetway_svc)
jetway_test(protocols/http jetway_http ${WSLAY_LIBRARY})
jetway_test(faces/http jetway_faces_http)
jetway_test(sim jetway_sim)
# Tests a million decisions and 150 meshes. With a sanitizer, only some of them.
if(JETWAY_SANITIZE)
  target_compile_definitions(test_router PRIVATE JETWAY_DECISIONS=20000)
  target_compile_definitions(test_sim PRIVATE JETWAY_SEEDS=15)
  target_compile_definitions(test_streams PRIVATE JETWAY_SEEDS=2)
else()
  target_compile_definitions(test_router PRIVATE JETWAY_DECISIONS=1000000)
  target_compile_definitions(test_sim PRIVATE JETWAY_SEEDS=150)
  target_compile_definitions(test_streams PRIVATE JETWAY_SEEDS=20)
endif()
jetway_test(faces/console jetway_console)
jetway_test(config jetway_config)
jetway_test(faces/ingress jetway_ingress)
jetway_test(runtime/io jetway_io)
jetway_test(runtime/transport jetway_transport)
jetway_test(runtime/daemon jetway_daemon jetway_client)
jetway_test(runtime/client jetway_client)
jetway_test(cli jetway_cli)

if(JETWAY_SANITIZE)
  add_subdirectory(fuzz)
  add_subdirectory(scenarios)
  return()  # a sanitizer would find nothing new in the other tests
endif()

add_subdirectory(compat)
add_subdirectory(faults)
add_executable(test_layers layers_test.cpp)
target_link_libraries(test_layers PRIVATE test_main)
target_compile_options(test_layers PRIVATE -Og)
add_test(NAME layers COMMAND test_layers)

# Runs the simulator with a room that lacks one rule. The linker uses these objects instead of the library's.
function(jetway_broken_test room rule define)
  file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${room}/*.cpp)
  add_executable(test_sim_without_${rule} sim/broken/without_${rule}.cpp ${sources})
  target_link_libraries(test_sim_without_${rule} PRIVATE jetway_sim test_main)
  target_compile_definitions(test_sim_without_${rule} PRIVATE ${define})
  jetway_use_profile(test_sim_without_${rule} cold)
  add_test(NAME sim_without_${rule} COMMAND test_sim_without_${rule})
endfunction()

jetway_broken_test(gossip feasibility JETWAY_WITHOUT_FEASIBILITY)
jetway_broken_test(gossip retractions JETWAY_WITHOUT_RETRACTIONS)
jetway_broken_test(router/streams stream_timeouts JETWAY_WITHOUT_STREAM_TIMEOUTS)
jetway_broken_test(router/discovery rejoining JETWAY_WITHOUT_REJOINING)
add_subdirectory(scenarios)
