# The programs that measure speed. tests/bench/run and the other scripts in this folder use them.
add_executable(jetway-relay relay.cpp)
target_link_libraries(jetway-relay PRIVATE jetway_load library::libuv library::libssl library::libcrypto)

add_executable(jetway-scale scale.cpp full_table.cpp)
target_link_libraries(jetway-scale PRIVATE jetway_sim jetway_load CLI11::CLI11)

add_executable(jetway-ninep-load ninep_load.cpp)
target_link_libraries(jetway-ninep-load PRIVATE jetway_ninep jetway_load CLI11::CLI11)

add_executable(jetway-stream-load stream_load.cpp)
target_link_libraries(jetway-stream-load PRIVATE jetway_load CLI11::CLI11)

add_executable(jetway-wan-link wan_link.cpp)
target_link_libraries(jetway-wan-link PRIVATE jetway_flags CLI11::CLI11)

add_executable(jetway-compare-load compare_load.cpp)
target_link_libraries(jetway-compare-load PRIVATE jetway_load CLI11::CLI11)

add_executable(jetway-library-load library_load.cpp)
target_link_libraries(jetway-library-load PRIVATE jetway_flags jetway::client)

add_executable(jetway-faults-load faults_load.cpp)
target_link_libraries(jetway-faults-load PRIVATE jetway_flags jetway::client)

add_executable(jetway-parse parse.cpp)
target_link_libraries(jetway-parse PRIVATE jetway_ingress jetway_console jetway_svc jetway_names)
