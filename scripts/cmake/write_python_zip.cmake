# Writes OUTPUT, the definition of python_zip(). The zip has LOADER as jetway.py and msgpack.py, and the packages of FILES in lib/.
set(work ${OUTPUT}.files)
file(REMOVE_RECURSE ${work})
foreach(file ${FILES})
  cmake_path(GET file PARENT_PATH folder)
  cmake_path(GET folder FILENAME package)
  file(COPY ${file} DESTINATION ${work}/lib/${package})
endforeach()
file(COPY_FILE ${LOADER} ${work}/jetway.py)
file(COPY_FILE ${LOADER} ${work}/msgpack.py)
execute_process(COMMAND ${CMAKE_COMMAND} -E tar cf python.zip --format=zip jetway.py msgpack.py lib
  WORKING_DIRECTORY ${work} COMMAND_ERROR_IS_FATAL ANY)
file(READ ${work}/python.zip digits HEX)
string(REGEX REPLACE "(..)" "\\\\x\\1" escaped "${digits}")
file(WRITE ${OUTPUT} "#include \"cli/agent/python_library.h\"\nusing namespace std::literals;\n"
  "std::string_view jetway::cli::python_zip() { return \"${escaped}\"sv; }\n")
