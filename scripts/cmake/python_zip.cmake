# Embeds the Python library in the program, with the pure form of msgpack: see cli/agent/python_library.h.
file(GLOB python_folders /usr/lib*/python3*/*-packages /usr/local/lib*/python3*/*-packages)
find_path(JETWAY_PYTHON_MSGPACK fallback.py PATHS /usr/lib/python3/dist-packages ${python_folders} PATH_SUFFIXES msgpack
  NO_DEFAULT_PATH NO_CMAKE_FIND_ROOT_PATH DOC "the folder of Python's package msgpack: Debian's python3-msgpack")
if(NOT JETWAY_PYTHON_MSGPACK)
  message(WARNING "Python's msgpack wasn't found, so Python workers must install it. Set JETWAY_PYTHON_MSGPACK.")
endif()
file(GLOB python_files CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/clients/python/jetway/*.py ${JETWAY_PYTHON_MSGPACK}/*.py)
set(python_loader ${PROJECT_SOURCE_DIR}/cli/agent/python_loader.py)
set(python_source ${PROJECT_BINARY_DIR}/python_zip.cpp)
add_custom_command(OUTPUT ${python_source}
  COMMAND ${CMAKE_COMMAND} "-DFILES=${python_files}" -DLOADER=${python_loader} -DOUTPUT=${python_source}
    -P ${CMAKE_CURRENT_LIST_DIR}/write_python_zip.cmake
  DEPENDS ${python_files} ${python_loader} ${CMAKE_CURRENT_LIST_DIR}/write_python_zip.cmake
  COMMENT "Embedding the Python library" VERBATIM)
add_library(jetway_python STATIC ${python_source})
target_link_libraries(jetway_python PRIVATE jetway_flags)
set_source_files_properties(${python_source} PROPERTIES COMPILE_OPTIONS -Wno-overlength-strings)
