if(JETWAY_FUZZ)
  add_subdirectory(fuzz)
  return()
endif()

add_library(jetway-input-delays MODULE fixtures/input_delays.cpp)
target_link_libraries(jetway-input-delays PRIVATE ${CMAKE_DL_LIBS})

add_subdirectory(unit)
if(JETWAY_SANITIZE)
  add_subdirectory(fuzz)
else()
  add_subdirectory(system/faults)
endif()
