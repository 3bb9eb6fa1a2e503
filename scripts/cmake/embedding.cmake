# For programs with a router inside (docs/embedding.md). The include paths of earlier releases work too:
# "daemon/server.h", "router/control_requests.h", "faces/http/http.h".
set(earlier_paths ${PROJECT_BINARY_DIR}/earlier-include)
target_include_directories(jetway_daemon INTERFACE ${PROJECT_SOURCE_DIR}/runtime ${earlier_paths})
target_compile_features(jetway_daemon INTERFACE cxx_std_20)

function(jetway_forward_headers earlier_folder folder)
  file(GLOB headers RELATIVE ${PROJECT_SOURCE_DIR}/${folder} ${PROJECT_SOURCE_DIR}/${folder}/*.h)
  foreach(header ${headers})
    file(CONFIGURE OUTPUT ${earlier_paths}/${earlier_folder}/${header} CONTENT "#include <${folder}/${header}>\n")
  endforeach()
endfunction()

foreach(folder control ${router_folders})
  jetway_forward_headers(router router/${folder})
endforeach()
foreach(folder ${daemon_folders})
  jetway_forward_headers(daemon runtime/daemon/${folder})
  jetway_forward_headers(runtime/daemon runtime/daemon/${folder})
endforeach()
jetway_forward_headers(faces/http protocols/http)
foreach(folder router/services router/streams router/discovery faces/mounts faces/ingress protocols/http
               protocols/ninep protocols/names protocols/tracing protocols/enrollment)
  get_filename_component(earlier_folder ${folder} NAME)
  jetway_forward_headers(${earlier_folder} ${folder})
endforeach()
