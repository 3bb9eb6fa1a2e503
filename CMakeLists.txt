cmake_minimum_required(VERSION 4.4)
file(STRINGS VERSION version)
project(jetway VERSION ${version} LANGUAGES CXX)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS VERSION)

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # there are none, and a scanned file joins no unity build
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

set(CMAKE_CXX_FLAGS_RELEASE "-O2 -DNDEBUG")

# In another project, as with FetchContent, only what that links is built. Without the router's libraries, only the
# C++ client is there.
if(NOT PROJECT_IS_TOP_LEVEL)
  set_property(DIRECTORY PROPERTY EXCLUDE_FROM_ALL ON)
  find_package(PkgConfig QUIET)
  find_package(nlohmann_json QUIET)
  find_package(CLI11 QUIET)
  find_package(spdlog QUIET)
  find_path(UTFCPP_HEADERS utf8.h PATH_SUFFIXES utf8cpp)
  if(PKG_CONFIG_FOUND)
    pkg_check_modules(router_libraries QUIET libcrypto libssl libcares libuv yaml-cpp libedit libutf8proc sqlite3 zlib)
    pkg_check_modules(LLHTTP QUIET libllhttp)
  endif()
  if(NOT (router_libraries_FOUND AND nlohmann_json_FOUND AND CLI11_FOUND AND spdlog_FOUND AND UTFCPP_HEADERS AND
          (LLHTTP_FOUND OR LLHTTP_SOURCES OR EXISTS /usr/share/llhttp/llhttp.c)))
    message(STATUS "Jetway: only the C++ client, because the router lacks libraries (see scripts/setup --build)")
    add_subdirectory(clients/cpp)
    return()
  endif()
endif()

option(JETWAY_TESTS "build the tests" ${PROJECT_IS_TOP_LEVEL})
option(JETWAY_BENCH "build the benchmarks" ${PROJECT_IS_TOP_LEVEL})
option(JETWAY_FUZZ "build the fuzz targets, which takes clang, and no other tests" OFF)
option(JETWAY_STATIC "link the libraries into the program, so that it can be copied to other machines" OFF)
option(JETWAY_SMALL "optimize rarely used code for size, as the packages do; that takes longer to build" OFF)
option(JETWAY_WERROR "make warnings errors, as CI does" OFF)
set(JETWAY_SANITIZE "" CACHE STRING "sanitizers to build with, as -fsanitize= has them")

enable_testing()

include(scripts/cmake/flags.cmake)
include(scripts/cmake/build_time.cmake)
include(scripts/cmake/libraries.cmake)

# Makes a module: the static library jetway_NAME from the folder PATH, which ends in NAME. PROFILE is one of
# scripts/cmake/build_time.cmake. The other arguments are the modules and libraries that it may use, and after
# FOLDERS its sub-folders. With `NAME name`, the module consists of those sub-folders alone.
function(jetway_room path profile)
  cmake_parse_arguments(room "" NAME FOLDERS ${ARGN})
  set(name ${room_NAME})
  set(sources "")
  if(NOT name)
    get_filename_component(name ${path} NAME)
    if(TARGET jetway_${name})  # faces/http after protocols/http, runtime/ingress after faces/ingress
      string(REPLACE "/" "_" name ${path})
    endif()
    file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${path}/*.cpp)
  endif()
  foreach(folder ${room_FOLDERS})
    file(GLOB more CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${path}/${folder}/*.cpp)
    list(APPEND sources ${more})
  endforeach()
  add_library(jetway_${name} STATIC ${sources})
  target_link_libraries(jetway_${name} PUBLIC jetway_flags ${room_UNPARSED_ARGUMENTS})
  jetway_use_profile(jetway_${name} ${profile})
endfunction()

set(mesh_folders connections links table transit backpressure decision guards calls refusals delivery forwarding events)
set(router_folders ${mesh_folders} jobs pools stream_ends direct topics outbox)
set(routing_modules base envelope terminal gossip services streams mesh farm stream_ends direct topics outbox router)
set(daemon_folders admin certificates discovery dns outbox streams)
set(sim_folders world workloads faults checks)
set(io_folders files lookup loop processes sockets tls)

# ninja compiles in the order of this file. The subcommands take long, and at the end they would keep only one core
# busy. They wait for the page's generated source.
include(scripts/cmake/page.cmake)
include(cli/library.cmake)

jetway_room(base hot)
target_include_directories(jetway_base SYSTEM PRIVATE ${UTFCPP_HEADERS})
jetway_room(envelope hot jetway_base library::libcrypto nlohmann_json::nlohmann_json)
jetway_room(terminal hot jetway_envelope)
jetway_room(gossip hot jetway_envelope)
jetway_room(router/services hot jetway_envelope)
jetway_room(router/streams hot jetway_envelope)
jetway_room(protocols/names hot jetway_envelope)
jetway_room(protocols/tracing hot jetway_envelope)
jetway_room(router hot jetway_tracing jetway_gossip jetway_terminal jetway_services jetway_streams jetway_enrollment
  NAME mesh FOLDERS ${mesh_folders})
jetway_room(router hot jetway_mesh NAME farm FOLDERS jobs pools)
jetway_room(router/stream_ends hot jetway_mesh)
jetway_room(router/direct hot jetway_stream_ends)
jetway_room(router/topics hot jetway_stream_ends)
jetway_room(router/outbox hot jetway_mesh)
jetway_room(router/control cold jetway_outbox jetway_farm jetway_direct jetway_topics)
jetway_room(router hot jetway_control)
# Tests replace each of these files by one with a bug.
set_source_files_properties(router/stream_ends/stream_access.cpp router/forwarding/shortcut.cpp
                            router/links/confined_links.cpp router/links/role_directory.cpp
                            PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
jetway_room(config rare jetway_router jetway_http library::yaml-cpp)
jetway_room(protocols/ninep hot jetway_envelope)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # g++ warns by mistake about the error of a Result that holds a value (GCC bug 105562).
  target_compile_options(jetway_ninep PUBLIC -Wno-maybe-uninitialized)
endif()
jetway_room(faces/mounts hot jetway_ninep jetway_services)
jetway_room(protocols/http hot jetway_terminal library::libllhttp)
jetway_room(faces/svc cold jetway_mounts jetway_router)
jetway_room(faces/console rare jetway_router)
target_link_libraries(jetway_console PRIVATE library::libutf8proc)
jetway_room(faces/http cold jetway_http jetway_router jetway_page)
jetway_room(router/discovery cold jetway_router)
jetway_room(protocols/enrollment cold jetway_envelope)
jetway_room(sim hot jetway_config jetway_discovery jetway_streams FOLDERS ${sim_folders})
target_link_libraries(jetway_sim PRIVATE jetway::client)
jetway_separate_unit(jetway_sim library sim/world/program.cpp sim/world/topic_client.cpp)  # they run the C++ client
jetway_room(faces/ingress rare jetway_config)
jetway_room(runtime/io hot jetway_base library::libssl library::libcrypto library::libuv library::libcares Threads::Threads
  FOLDERS ${io_folders})
set_source_files_properties(runtime/io/sockets/tcp_info.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
jetway_room(runtime/transport hot jetway_http jetway_io)
set(JETWAY_CLIENT_EXAMPLES OFF)
if(JETWAY_TESTS AND NOT JETWAY_SANITIZE)
  set(JETWAY_CLIENT_TESTS ON)
  set(JETWAY_CLIENT_CONFORMANCE ON)
endif()
add_subdirectory(clients/cpp)
jetway_room(runtime/haproxy rare jetway_ingress jetway_io)
jetway_room(runtime/client cold jetway_transport jetway::client)
jetway_room(runtime/daemon cold jetway_config jetway_discovery jetway_enrollment jetway_svc jetway_console jetway_faces_http jetway_names
  jetway_streams jetway_transport jetway_haproxy library::spdlog library::sqlite3 library::zlib FOLDERS ${daemon_folders})
jetway_separate_unit(jetway_daemon sockets runtime/daemon/streams/ runtime/daemon/dns/ runtime/daemon/admin/)
set_source_files_properties(runtime/daemon/log.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON
  COMPILE_DEFINITIONS "SPDLOG_FMT_EXTERNAL;FMT_HEADER_ONLY")
jetway_room(runtime/ingress rare jetway_ingress jetway_client jetway_daemon)
target_compile_features(jetway_daemon INTERFACE cxx_std_23)  # for programs with a router inside
add_subdirectory(cli)
if(NOT CMAKE_BUILD_TYPE STREQUAL "Debug" AND NOT JETWAY_SANITIZE)
  # Every envelope goes through this code. So these files are compiled one by one: in a group, g++
  # inlines less, and an envelope takes a fifth longer. The shortcut gets no -O3, which would vectorize
  # its loops of two or three rounds.
  set_source_files_properties(
    envelope/address.cpp envelope/cursor.cpp envelope/envelope.cpp envelope/frame.cpp
    terminal/output_queue.cpp terminal/session.cpp terminal/terminal.cpp
    router/decision/decision.cpp router/backpressure/backpressure.cpp router/forwarding/forwarder.cpp
    router/forwarding/binder.cpp router/forwarding/deliverer.cpp
    router/transit/transmitter.cpp router/links/peering.cpp router/table/route_table.cpp router/router.cpp
    router/calls/calls.cpp router/calls/in_flight.cpp router/table/service_balance.cpp
    runtime/io/sockets/socket_stream.cpp runtime/io/tls/tls_stream.cpp runtime/daemon/carriers.cpp
    protocols/http/websocket.cpp protocols/http/websocket_message.cpp
    PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS $<$<CONFIG:Release>:-O3>)
  set_source_files_properties(runtime/daemon/carriers.cpp PROPERTIES SKIP_PRECOMPILE_HEADERS ON)
endif()
if(NOT JETWAY_SANITIZE)
  add_subdirectory(clients/embedded)
  add_subdirectory(deploy/install)
endif()

if(JETWAY_TESTS)
  find_package(doctest REQUIRED)
  add_subdirectory(tests)
endif()
if(JETWAY_BENCH)
  add_subdirectory(tests/bench)
endif()
