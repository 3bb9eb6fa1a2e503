# The two programs. library.cmake has the subcommands.

# Only main.cpp knows the commit, so a new one costs no more than linking.
set(commit_header ${CMAKE_CURRENT_BINARY_DIR}/generated/jetway_commit.h)
add_custom_target(jetway_commit BYPRODUCTS ${commit_header}
  COMMAND ${CMAKE_COMMAND} -DSOURCES=${PROJECT_SOURCE_DIR} -DOUTPUT=${commit_header}
          -P ${PROJECT_SOURCE_DIR}/scripts/cmake/write_commit.cmake)

add_executable(jetway main.cpp)
add_dependencies(jetway jetway_commit)
target_include_directories(jetway PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/generated)
target_link_libraries(jetway PRIVATE jetway_cli)
jetway_link_first(jetway ${routing_modules} sim)

# The static file is a second link of the same objects. scripts/static-licences reads the linker's list of inputs.
add_executable(jetway_static EXCLUDE_FROM_ALL static_main.cpp)
set_target_properties(jetway_static PROPERTIES OUTPUT_NAME jetway-static JETWAY_STATIC ON UNITY_BUILD OFF
  SKIP_BUILD_RPATH ON)
add_dependencies(jetway_static jetway_commit)
target_include_directories(jetway_static PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/generated)
target_compile_options(jetway_static PRIVATE $<$<CONFIG:Release>:-Os>)
target_link_libraries(jetway_static PRIVATE jetway_cli)
jetway_link_first(jetway_static ${routing_modules} sim)
target_link_options(jetway_static PRIVATE -static-pie LINKER:-Map=${CMAKE_CURRENT_BINARY_DIR}/jetway-static.map
  LINKER:--wrap=getpwnam_r,--wrap=getgrnam_r,--wrap=dlopen,--wrap=__libc_dlopen_mode)
# A libstdc++ that was built for an older C library refers to these weakly, which takes nothing out of an archive.
foreach(function create join detach once cond_wait cond_signal cond_broadcast cond_destroy mutex_lock mutex_unlock
                 key_create key_delete getspecific setspecific rwlock_rdlock rwlock_wrlock rwlock_unlock)
  target_link_options(jetway_static PRIVATE LINKER:--undefined=pthread_${function})
endforeach()
if(CMAKE_SYSROOT)  # the cross compiler's own C library gets no security updates
  target_link_options(jetway_static PRIVATE -B${CMAKE_SYSROOT}/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE})
endif()
