# All fuzz targets are in one library. With clang (preset fuzz), each becomes a
# libFuzzer program. Otherwise, one program replays the corpus with all of them.
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
list(FILTER sources EXCLUDE REGEX "/(fuzzer|replay)\\.cpp$")
add_library(jetway_fuzz_targets STATIC ${sources})
target_link_libraries(jetway_fuzz_targets PUBLIC jetway_config jetway_ingress jetway::client jetway_svc jetway_faces_http jetway_console jetway_streams jetway_names jetway_enrollment)
jetway_use_profile(jetway_fuzz_targets cold)
set_target_properties(jetway_fuzz_targets PROPERTIES UNITY_BUILD OFF)  # the files have helpers with the same names

if(JETWAY_FUZZ)
  foreach(target frames cursor hello envelopes announce gossip control json deployment terminal routers
                 websocket upgrade http debug_session ninep_message ninep_session ninep_tree ninep_mount streams names
                 stream_ends client_codec routing_file records enrollment mesh_file proxy_session job_notes
                 flows topic_frames topic_feeds ring)
    add_executable(fuzz_${target} fuzzer.cpp)
    target_link_libraries(fuzz_${target} PRIVATE jetway_fuzz_targets)
    target_compile_definitions(fuzz_${target} PRIVATE JETWAY_FUZZ_TARGET=${target})
    target_link_options(fuzz_${target} PRIVATE -fsanitize=fuzzer)
    list(APPEND fuzzers fuzz_${target})
  endforeach()
  add_custom_target(fuzzers DEPENDS ${fuzzers})
else()
  add_executable(fuzz_replay replay.cpp)
  target_link_libraries(fuzz_replay PRIVATE jetway_fuzz_targets)
  add_test(NAME fuzz_corpus COMMAND fuzz_replay ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
  set_tests_properties(fuzz_corpus PROPERTIES TIMEOUT 300)
endif()
