# Writes the header `output` for `jetway install`, from the files that `cmake --install` and the package use.
function(jetway_embed_installed_files output)
  set(sources ${CMAKE_CURRENT_FUNCTION_LIST_DIR})
  set(program /usr/local/bin/jetway)
  set(configuration /etc/jetway)
  file(GLOB inputs CONFIGURE_DEPENDS ${sources}/*)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${inputs})
  file(READ ${sources}/hardening.txt hardening)
  file(READ ${sources}/jetway.sysusers sysusers)
  file(READ ${sources}/deployment.yml deployment)
  set(units "")
  foreach(input ${inputs})
    if(input MATCHES "/([^/]+\\.(service|socket))(\\.in)?$")
      set(name ${CMAKE_MATCH_1})
      file(READ ${input} text)
      string(CONFIGURE "${text}" text @ONLY)
      string(APPEND units "std::pair{\"${name}\", R\"file(${text})file\"},\n")
    endif()
  endforeach()
  file(CONFIGURE OUTPUT ${output} @ONLY CONTENT [[
#pragma once
#include <array>
#include <utility>
namespace jetway::cli::installed {
inline constexpr const char* program = "@program@";
inline constexpr const char* sysusers = R"file(@sysusers@)file";
inline constexpr const char* deployment = R"file(@deployment@)file";
inline constexpr std::array units = {@units@};
}
]])
endfunction()
