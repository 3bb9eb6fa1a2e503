add_executable(jetway-embedded example.cpp)
target_link_libraries(jetway-embedded PRIVATE jetway_daemon)
