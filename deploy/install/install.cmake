# Runs in `cmake --install`, which knows the final folder of the program.
set(program ${CMAKE_INSTALL_PREFIX}/bin/jetway)
if(CMAKE_INSTALL_PREFIX MATCHES "^/usr(/local)?/?$")
  set(configuration /etc/jetway)
else()
  set(configuration ${CMAKE_INSTALL_PREFIX}/etc/jetway)
endif()

file(READ ${sources}/hardening.txt hardening)
foreach(unit jetway.service jetway-ingress.service jetway-haproxy.service jetway-names.service jetway-agent.service)
  configure_file(${sources}/${unit}.in ${built}/${unit} @ONLY)
  file(INSTALL ${built}/${unit} DESTINATION ${CMAKE_INSTALL_PREFIX}/lib/systemd/system)
endforeach()

# The user may have changed this file, so an existing one stays.
if(NOT EXISTS $ENV{DESTDIR}${configuration}/deployment.yml)
  file(INSTALL ${sources}/deployment.yml DESTINATION ${configuration})
endif()
