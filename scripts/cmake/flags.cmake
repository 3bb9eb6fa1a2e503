# jetway_flags: the compiler and linker options of all code.

# The cross compiler for arm64 is Debian's, which is older.
if((CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16 AND NOT CMAKE_CROSSCOMPILING) OR
   (CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 22))
  message(FATAL_ERROR "Jetway needs GCC 16 or Clang 22, but ${CMAKE_CXX_COMPILER} has the version "
                      "${CMAKE_CXX_COMPILER_VERSION}. See docs/building.md.")
endif()

add_library(jetway_flags INTERFACE)
target_compile_options(jetway_flags INTERFACE
  -Wall -Wextra -Wpedantic -Wconversion -Wsign-conversion -Wshadow -Wnon-virtual-dtor
  -Wold-style-cast)
if(JETWAY_WERROR)
  target_compile_options(jetway_flags INTERFACE -Werror)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 13)
  # That cross compiler warns by mistake about overlaps in std::string's operator+ (GCC bug 105651) and about
  # overflows in std::vector's insert (GCC bug 105329).
  target_compile_options(jetway_flags INTERFACE -Wno-restrict -Wno-stringop-overflow)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  target_compile_options(jetway_flags INTERFACE -Wno-shadow)  # clang warns about more than g++
  # Debian's doctest uses __COUNTER__ and <ciso646>.
  target_compile_options(jetway_flags INTERFACE -Wno-c2y-extensions "-Wno-\#warnings")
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
  # Relocations are read at every start, and a static OpenSSL has 20,000. Packed, they take a
  # hundredth of the space.
  check_linker_flag(CXX -Wl,--fatal-warnings,-z,pack-relative-relocs JETWAY_PACKS_RELOCATIONS)
  if(JETWAY_PACKS_RELOCATIONS)
    target_link_options(jetway_flags INTERFACE -Wl,-z,pack-relative-relocs)
  endif()
  # The hardening of Debian's packages, so that tests and benchmarks run what is shipped.
  target_compile_options(jetway_flags INTERFACE -fstack-protector-strong -fstack-clash-protection)
  if(NOT CMAKE_CXX_FLAGS MATCHES "_FORTIFY_SOURCE")
    target_compile_options(jetway_flags INTERFACE "$<$<CONFIG:Release>:-U_FORTIFY_SOURCE;-D_FORTIFY_SOURCE=2>")
  endif()
  # The program runs on systems whose C++ runtime is older than the compiler's. The static file must not
  # get these options, because after libstdc++ the linker would then take the shared C library.
  target_link_options(jetway_flags INTERFACE
    "$<$<NOT:$<BOOL:$<TARGET_PROPERTY:JETWAY_STATIC>>>:-static-libstdc++;-static-libgcc>")
  target_link_options(jetway_flags INTERFACE -Wl,-z,relro,-z,now -Wl,--as-needed)
else()
  target_compile_options(jetway_flags INTERFACE -fsanitize=${JETWAY_SANITIZE}
    -fno-sanitize-recover=all -fno-omit-frame-pointer)
  target_link_options(jetway_flags INTERFACE -fsanitize=${JETWAY_SANITIZE})
  check_linker_flag(CXX -fuse-ld=lld JETWAY_HAS_LLD)  # links in a fifth of the time
  if(JETWAY_HAS_LLD)
    target_link_options(jetway_flags INTERFACE -fuse-ld=lld)
  endif()
endif()
