# Finds the libraries, and makes a target library::NAME for each. The C libraries are shared, so that the system's
# updates patch them. With JETWAY_STATIC, as an option or as a property of one program, they are linked in.
# The C++ libraries always are, because a shared one would bring the system's C++ runtime beside the program's own.
find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(CLI11 REQUIRED)
find_path(UTFCPP_HEADERS utf8.h PATHS /usr/include/utf8cpp NO_CMAKE_FIND_ROOT_PATH PATH_SUFFIXES utf8cpp REQUIRED)

set(links_archives "$<OR:$<BOOL:${JETWAY_STATIC}>,$<BOOL:$<TARGET_PROPERTY:JETWAY_STATIC>>>")

# `name` is the library's name in pkg-config. `is_static` is a condition for a generator expression.
function(jetway_library name is_static)
  pkg_check_modules(${name} REQUIRED ${name})
  set(archives)
  foreach(library ${${name}_STATIC_LIBRARIES})
    if(library MATCHES "^(dl|m|pthread|rt|:.*)$")  # parts of the C library, or an archive already
      list(APPEND archives -l${library})
      continue()
    endif()
    find_library(JETWAY_${library}_ARCHIVE NAMES lib${library}.a lib${library}_a.a HINTS ${${name}_LIBRARY_DIRS})
    if(JETWAY_${library}_ARCHIVE)
      list(APPEND archives ${JETWAY_${library}_ARCHIVE})
    else()
      list(APPEND archives -l${library})
      if(JETWAY_STATIC)
        message(WARNING "This system has no lib${library}.a, so the program needs the shared library.")
      endif()
    endif()
  endforeach()
  add_library(library::${name} INTERFACE IMPORTED GLOBAL)
  target_include_directories(library::${name} INTERFACE ${${name}_INCLUDE_DIRS})
  target_link_libraries(library::${name} INTERFACE "$<IF:${is_static},${archives},${${name}_LINK_LIBRARIES}>")
endfunction()

foreach(name libcrypto libssl libcares libuv libedit libutf8proc sqlite3 zlib)
  jetway_library(${name} ${links_archives})
endforeach()
jetway_library(yaml-cpp 1)

# Debian has no archives of spdlog and fmt, so only their headers are used.
find_package(spdlog REQUIRED)
add_library(library::spdlog INTERFACE IMPORTED GLOBAL)
target_include_directories(library::spdlog INTERFACE $<TARGET_PROPERTY:spdlog::spdlog,INTERFACE_INCLUDE_DIRECTORIES>)

pkg_check_modules(LLHTTP QUIET libllhttp)
if(LLHTTP_FOUND)
  jetway_library(libllhttp ${links_archives})
else()
  # Debian 12 has only the C sources, in the package node-llhttp.
  find_path(LLHTTP_SOURCES llhttp.c PATHS /usr/share/llhttp NO_CMAKE_FIND_ROOT_PATH REQUIRED)
  find_path(LLHTTP_HEADERS llhttp.h PATHS /usr/share/include/llhttp NO_CMAKE_FIND_ROOT_PATH REQUIRED)
  enable_language(C)
  add_library(jetway_llhttp STATIC ${LLHTTP_SOURCES}/api.c ${LLHTTP_SOURCES}/http.c ${LLHTTP_SOURCES}/llhttp.c)
  set_target_properties(jetway_llhttp PROPERTIES UNITY_BUILD OFF)
  target_include_directories(jetway_llhttp SYSTEM PUBLIC ${LLHTTP_HEADERS})
  target_compile_options(jetway_llhttp PRIVATE -O1 -fstack-protector-strong
    $<$<BOOL:${JETWAY_FUZZ}>:-fsanitize=fuzzer-no-link,address>)
  add_library(library::libllhttp ALIAS jetway_llhttp)
endif()
