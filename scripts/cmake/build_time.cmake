# What keeps the build short: unity builds, precompiled headers, optimization only where it pays, and ccache.

# A module is compiled as one unit, so it reads its headers and instantiates their templates once. The largest ones have
# several, so that no unit takes more than a tenth of the whole build.
if(PROJECT_IS_TOP_LEVEL)
  option(CMAKE_UNITY_BUILD "compile sources in groups" ON)
elseif(NOT DEFINED CMAKE_UNITY_BUILD)
  set(CMAKE_UNITY_BUILD ON)  # an entry in the cache would also apply to the other project's sources
endif()
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)
option(JETWAY_UNITY_BY_FOLDER "compile each folder of a module by itself, so that an edit rebuilds less" OFF)

find_program(JETWAY_CCACHE ccache DOC "the compiler cache, or OFF")
if(NOT JETWAY_CCACHE)
  # CMake would search again, and a ccache that is installed later would make it compile everything again.
  set(JETWAY_CCACHE OFF CACHE FILEPATH "the compiler cache, or OFF" FORCE)
elseif(NOT CMAKE_CXX_COMPILER_LAUNCHER)
  # With the base directory, ccache makes all paths relative, so that other clones hit the cache.
  # Precompiled headers need the sloppiness. The depend mode would miss in another clone, because the source
  # of a unity build includes its files by their absolute paths.
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=1 CCACHE_PCH_EXTSUM=1
    CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime ${JETWAY_CCACHE})
  set(CMAKE_C_COMPILER_LAUNCHER ${CMAKE_CXX_COMPILER_LAUNCHER})
  add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,GNU>:-fpch-preprocess>
    "$<$<COMPILE_LANG_AND_ID:CXX,Clang>:SHELL:-Xclang -fno-pch-timestamp>")
endif()
add_compile_options(-ffile-prefix-map=${PROJECT_SOURCE_DIR}/=)
# g++ collects garbage, again and again, once its heap has reached a minimum size. The larger minimum saves a tenth of
# its time, but the largest units then take 2.5 GB each. ninja runs up to two more jobs than there are cores.
cmake_host_system_information(RESULT memory_mib QUERY TOTAL_PHYSICAL_MEMORY)
cmake_host_system_information(RESULT cores QUERY NUMBER_OF_LOGICAL_CORES)
math(EXPR mib_for_each_job "${memory_mib} / (${cores} + 2)")
set(heap_kib 524288)
if(mib_for_each_job GREATER 3072)
  set(heap_kib 2097152)
endif()
add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,GNU>:--param=ggc-min-heapsize=${heap_kib}>)

# A profile is the optimization of a release build, with a precompiled header that fits it. The other
# arguments are headers besides the standard ones.
function(jetway_profile profile level)
  set(optimization "$<$<CONFIG:Release>:${level}>")
  if(JETWAY_SANITIZE AND profile STREQUAL "hot")
    set(optimization "$<IF:$<CONFIG:Release>,${level},-O1>")  # the simulator's tests gain more than the build loses
  endif()
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/empty.cpp CONTENT "")
  add_library(jetway_${profile} OBJECT EXCLUDE_FROM_ALL ${PROJECT_BINARY_DIR}/empty.cpp)
  target_link_libraries(jetway_${profile} PRIVATE jetway_flags nlohmann_json::nlohmann_json)
  target_compile_options(jetway_${profile} PRIVATE "${optimization}")
  if(CMAKE_CXX_COMPILER_LAUNCHER MATCHES CCACHE_PCH_EXTSUM)
    set_property(TARGET jetway_${profile} PROPERTY CXX_COMPILER_LAUNCHER
      sh ${PROJECT_SOURCE_DIR}/scripts/cmake/with_checksum.sh ${CMAKE_CXX_COMPILER_LAUNCHER})
  endif()
  set_target_properties(jetway_${profile} PROPERTIES OPTIMIZATION "${optimization}" UNITY_BUILD OFF)
  target_precompile_headers(jetway_${profile} PRIVATE
    <algorithm> <chrono> <deque> <functional> <map> <memory> <optional> <set> <span> <string> <unordered_map>
    <unordered_set> <variant> <vector> ${ARGN})
endfunction()

function(jetway_group_by_folder target)
  set_target_properties(${target} PROPERTIES UNITY_BUILD_MODE GROUP)
  get_target_property(sources ${target} SOURCES)
  foreach(source ${sources})
    cmake_path(ABSOLUTE_PATH source)
    cmake_path(GET source PARENT_PATH folder)
    cmake_path(GET folder FILENAME group)
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${group})
  endforeach()
endfunction()

# Compiles the files or folders that follow NAME together, but apart from the target's other sources.
function(jetway_separate_unit target name)
  if(JETWAY_UNITY_BY_FOLDER)
    return()
  endif()
  set_target_properties(${target} PROPERTIES UNITY_BUILD_MODE GROUP)
  get_target_property(sources ${target} SOURCES)
  list(JOIN ARGN "|" paths)
  foreach(source ${sources})
    cmake_path(ABSOLUTE_PATH source)
    file(RELATIVE_PATH path ${PROJECT_SOURCE_DIR} ${source})
    get_source_file_property(group ${source} UNITY_GROUP)
    if(path MATCHES "^(${paths})")
      set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${name})
    elseif(NOT group)
      set_source_files_properties(${source} PROPERTIES UNITY_GROUP rest)
    endif()
  endforeach()
endfunction()

function(jetway_use_profile target profile)
  if(JETWAY_UNITY_BY_FOLDER)
    jetway_group_by_folder(${target})
  endif()
  if(profile STREQUAL "rare" AND NOT TARGET jetway_rare)
    set(profile cold)
  endif()
  string(REPLACE "jetway_" "" module ${target})
  if(JETWAY_SANITIZE AND NOT profile STREQUAL "testing" AND NOT module IN_LIST routing_modules AND NOT module STREQUAL "sim")
    set(profile cold)
  endif()
  if(JETWAY_SANITIZE MATCHES "address" AND NOT profile STREQUAL "hot")  # the same checks as calls compile a fifth faster
    target_compile_options(${target} PRIVATE $<$<COMPILE_LANG_AND_ID:CXX,Clang>:-fsanitize-address-outline-instrumentation>)
  endif()
  get_target_property(optimization jetway_${profile} OPTIMIZATION)
  target_compile_options(${target} PRIVATE "${optimization}")
  if(NOT CMAKE_DISABLE_PRECOMPILE_HEADERS)
    target_precompile_headers(${target} REUSE_FROM jetway_${profile})
  endif()
endfunction()

# Each unit has its own copy of the templates and inline functions that it uses, and the linker keeps the first one. This
# puts the given modules first, so that their code doesn't call the copies of a less optimized profile.
function(jetway_link_first target)
  list(TRANSFORM ARGN REPLACE ".+" "$<TARGET_FILE:jetway_\\0>" OUTPUT_VARIABLE archives)
  target_link_options(${target} PRIVATE LINKER:--whole-archive ${archives} LINKER:--no-whole-archive)
endfunction()

jetway_profile(hot -O2)  # traffic goes through it
jetway_profile(cold -Os <nlohmann/json.hpp>)  # the router runs it, but not for each envelope
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT JETWAY_SMALL)
  jetway_profile(rare -Og <nlohmann/json.hpp>)  # commands and configuration; otherwise they are cold
endif()
