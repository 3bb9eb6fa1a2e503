# Writes the header OUTPUT, which names the commit of the sources in SOURCES. The header is touched
# only when the commit changes. Sources without a repository get it from the environment variable
# JETWAY_COMMIT, or from `git archive`, which fills in the next line.
set(commit "$Format:%h$")
if(NOT "$ENV{JETWAY_COMMIT}" STREQUAL "")
  set(commit "$ENV{JETWAY_COMMIT}")
elseif(EXISTS ${SOURCES}/.git)
  execute_process(COMMAND git -C ${SOURCES} rev-parse --short HEAD
                  OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
if(NOT commit MATCHES "^[0-9a-f]+$")
  set(commit "unknown commit")
endif()
file(CONFIGURE OUTPUT ${OUTPUT} CONTENT "#define JETWAY_COMMIT \"${commit}\"\n")
