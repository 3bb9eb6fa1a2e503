add_executable(jetway-embedded example.cpp)
target_link_libraries(jetway-embedded PRIVATE jetway_daemon)
target_compile_options(jetway-embedded PRIVATE -O0)  # the router's code is in the libraries
