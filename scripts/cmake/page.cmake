# Embeds the web page (docs/admin.md) in the program: the files of faces/http/page, and D3 from its packages.
set(d3_modules collection color dispatch ease timer quadtree interpolate selection transition drag force zoom)  # in order
find_path(JETWAY_D3_MODULES d3-force/dist/d3-force.min.js PATHS /usr/share/nodejs NO_CMAKE_FIND_ROOT_PATH REQUIRED
  DOC "the folder with d3-force, d3-zoom and what they need: Debian's node-d3-force and node-d3-zoom")
list(TRANSFORM d3_modules REPLACE ".+" "${JETWAY_D3_MODULES}/d3-\\0/dist/d3-\\0.min.js" OUTPUT_VARIABLE d3_files)
set(page_folder ${PROJECT_SOURCE_DIR}/faces/http/page)
file(GLOB page_files CONFIGURE_DEPENDS ${page_folder}/*.html ${page_folder}/*.css ${page_folder}/*.js ${page_folder}/*.svg)

set(page_source ${PROJECT_BINARY_DIR}/page_files.cpp)
add_custom_command(OUTPUT ${page_source}
  COMMAND ${CMAKE_COMMAND} "-DFILES=${page_files}" "-DD3_FILES=${d3_files}" -DOUTPUT=${page_source}
    -P ${CMAKE_CURRENT_LIST_DIR}/write_page_files.cmake
  DEPENDS ${page_files} ${d3_files} ${CMAKE_CURRENT_LIST_DIR}/write_page_files.cmake
  COMMENT "Embedding the web page" VERBATIM)
add_library(jetway_page STATIC ${page_source})
target_link_libraries(jetway_page PRIVATE jetway_flags)
set_source_files_properties(${page_source} PROPERTIES COMPILE_OPTIONS -Wno-overlength-strings)
