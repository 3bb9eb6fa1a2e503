cmake_minimum_required(VERSION 3.25)
project(jetway VERSION 0.1.0 LANGUAGES CXX)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

set(CMAKE_CXX_FLAGS_RELEASE "-O2 -DNDEBUG")
# Sources are compiled in groups. So each group reads its headers, and instantiates its templates,
# only once.
option(CMAKE_UNITY_BUILD "compile sources in groups" ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 12)

option(JETWAY_TESTS "build the tests" ON)
option(JETWAY_BENCH "build the benchmarks" ON)
option(JETWAY_FUZZ "build the fuzz targets, which takes clang, and no other tests" OFF)
set(JETWAY_SANITIZE "" CACHE STRING "sanitizers to build with, as -fsanitize= has them")

enable_testing()

add_library(jetway_flags INTERFACE)
target_compile_options(jetway_flags INTERFACE
  -Wall -Wextra -Wpedantic -Werror -Wconversion -Wsign-conversion -Wshadow -Wnon-virtual-dtor
  -Wold-style-cast)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 13)
  # g++ 12 warns by mistake about overlaps in std::string's operator+ (GCC bug 105651) and about
  # overflows in std::vector's insert (GCC bug 105329).
  target_compile_options(jetway_flags INTERFACE -Wno-restrict -Wno-stringop-overflow)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  target_compile_options(jetway_flags INTERFACE -Wno-shadow)  # clang warns about more than g++
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  # This changes only the order of instructions, so the program runs on every x86-64 processor. The
  # generic tuning clears small structs with `rep stos`, which takes longer than all other work on a
  # small envelope.
  target_compile_options(jetway_flags INTERFACE -mtune=znver3)
endif()
target_include_directories(jetway_flags INTERFACE ${PROJECT_SOURCE_DIR})
target_compile_definitions(jetway_flags INTERFACE JETWAY_VERSION="${PROJECT_VERSION}" MSGPACK_NO_BOOST)
target_compile_options(jetway_flags INTERFACE -ffunction-sections -fdata-sections)
target_link_options(jetway_flags INTERFACE -Wl,--gc-sections)
include(CheckLinkerFlag)
if(NOT JETWAY_SANITIZE)
  # OpenSSL's tables need 20,000 relocations, which are read at every start. Packed, they take a
  # hundredth of the space.
  check_linker_flag(CXX -Wl,-z,pack-relative-relocs JETWAY_PACKS_RELOCATIONS)
  if(JETWAY_PACKS_RELOCATIONS)
    target_link_options(jetway_flags INTERFACE -Wl,-z,pack-relative-relocs)
  endif()
  target_link_options(jetway_flags INTERFACE -static-libstdc++ -static-libgcc)
else()
  target_compile_options(jetway_flags INTERFACE -fsanitize=${JETWAY_SANITIZE}
    -fno-sanitize-recover=all -fno-omit-frame-pointer)
  target_link_options(jetway_flags INTERFACE -fsanitize=${JETWAY_SANITIZE})
  check_linker_flag(CXX -fuse-ld=lld JETWAY_HAS_LLD)  # links in a fifth of the time
  if(JETWAY_HAS_LLD)
    target_link_options(jetway_flags INTERFACE -fuse-ld=lld)
  endif()
endif()

# Makes a room: the static library jetway_NAME from the folder PATH, which ends in NAME. The other
# arguments are the rooms and packages that it may use.
function(jetway_room path)
  get_filename_component(name ${path} NAME)
  if(TARGET jetway_${name})  # faces/http, after http
    string(REPLACE "/" "_" name ${path})
  endif()
  file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${path}/*.cpp)
  if(sources)
    add_library(jetway_${name} STATIC ${sources})
    target_link_libraries(jetway_${name} PUBLIC jetway_flags ${ARGN})
  else()
    add_library(jetway_${name} INTERFACE)
    target_link_libraries(jetway_${name} INTERFACE jetway_flags ${ARGN})
  endif()
endfunction()

# Libraries are linked into the program if Debian has them as static libraries. A router uses only a
# small part of each, but a shared library brings all of its tables into every process.
set(OPENSSL_USE_STATIC_LIBS ON)
find_package(OpenSSL REQUIRED)
find_package(fmt REQUIRED)  # for spdlog; both are used as headers only
find_path(SPDLOG_HEADERS spdlog/spdlog.h REQUIRED)
find_library(YAML_CPP_ARCHIVE libyaml-cpp.a REQUIRED)
find_library(LIBUV_ARCHIVE libuv_a.a REQUIRED)
find_library(CARES_ARCHIVE libcares.a REQUIRED)
find_library(HTTP_PARSER_ARCHIVE libhttp_parser.a REQUIRED)
find_path(EDIT_HEADERS histedit.h REQUIRED)
foreach(archive edit bsd md)  # libedit, and the libraries that it needs
  find_library(EDIT_${archive}_ARCHIVE lib${archive}.a REQUIRED)
  list(APPEND EDIT_ARCHIVES ${EDIT_${archive}_ARCHIVE})
endforeach()
list(APPEND EDIT_ARCHIVES tinfo)  # shared: every Debian has it, and packages may not contain a copy
find_package(Threads REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(CLI11 REQUIRED)

jetway_room(base)
jetway_room(envelope jetway_base OpenSSL::Crypto nlohmann_json::nlohmann_json)
jetway_room(terminal jetway_envelope)
jetway_room(gossip jetway_envelope)
jetway_room(services jetway_envelope)
jetway_room(streams jetway_envelope)
jetway_room(names jetway_base)
jetway_room(router jetway_gossip jetway_terminal jetway_services jetway_control)
jetway_room(router/control jetway_router)
jetway_room(config jetway_router ${YAML_CPP_ARCHIVE})
jetway_room(ninep jetway_envelope)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # g++ warns by mistake about the error of a Result that holds a value (GCC bug 105562).
  target_compile_options(jetway_ninep PUBLIC -Wno-maybe-uninitialized)
endif()
jetway_room(mounts jetway_ninep jetway_services)
jetway_room(faces/svc jetway_mounts jetway_router)
jetway_room(faces/console jetway_router)
jetway_room(http jetway_terminal ${HTTP_PARSER_ARCHIVE})
jetway_room(faces/http jetway_http jetway_router)
jetway_room(discovery jetway_router)
jetway_room(sim jetway_discovery jetway_streams)
jetway_room(ingress jetway_config nlohmann_json::nlohmann_json)
jetway_room(runtime/io jetway_base OpenSSL::SSL ${LIBUV_ARCHIVE} ${CARES_ARCHIVE} Threads::Threads ${CMAKE_DL_LIBS})
jetway_room(runtime/transport jetway_http jetway_io)
set(JETWAY_CLIENT_EXAMPLES OFF)
if(JETWAY_TESTS AND NOT JETWAY_SANITIZE)
  set(JETWAY_CLIENT_TESTS ON)
  set(JETWAY_CLIENT_CONFORMANCE ON)
endif()
add_subdirectory(clients/cpp)
jetway_room(runtime/client jetway_transport jetway::client)
jetway_room(runtime/ingress jetway_ingress jetway_client jetway_daemon)
jetway_room(runtime/daemon jetway_config jetway_discovery jetway_svc jetway_console jetway_faces_http jetway_names jetway_streams jetway_transport fmt::fmt-header-only)
target_compile_definitions(jetway_daemon PUBLIC SPDLOG_FMT_EXTERNAL)
target_include_directories(jetway_daemon SYSTEM PUBLIC ${SPDLOG_HEADERS})
# For programs with a router inside. Earlier ones include "daemon/server.h" and "io/loop.h".
target_include_directories(jetway_daemon INTERFACE ${PROJECT_SOURCE_DIR}/runtime)
target_compile_features(jetway_daemon INTERFACE cxx_std_20)
add_subdirectory(cli)
# This code rarely runs. So it is built for size, which is also quicker to build.
foreach(room control config ingress svc console http faces_http client runtime_ingress daemon)
  target_compile_options(jetway_${room} PRIVATE $<$<CONFIG:Release>:-Os>)
endforeach()
if(NOT JETWAY_SANITIZE)
  # Every envelope goes through this code. So these files are compiled one by one: in a group, g++
  # inlines less, and an envelope takes a fifth longer.
  set_source_files_properties(
    envelope/address.cpp envelope/cursor.cpp envelope/envelope.cpp envelope/frame.cpp
    terminal/output_queue.cpp terminal/session.cpp terminal/terminal.cpp
    router/decision.cpp router/flow_control.cpp router/forwarder.cpp router/peering.cpp router/route_table.cpp
    router/router.cpp router/transmitter.cpp
    runtime/io/socket_stream.cpp runtime/daemon/carriers.cpp
    http/websocket.cpp http/websocket_message.cpp
    PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS $<$<CONFIG:Release>:-O3>)
  add_subdirectory(clients/embedded)
  add_subdirectory(install)
endif()

if(JETWAY_TESTS)
  find_package(doctest REQUIRED)
  add_subdirectory(tests)
endif()
if(JETWAY_BENCH)
  find_package(benchmark REQUIRED)
  add_subdirectory(tests/bench)
endif()
