# What `cmake --install` puts into the system: the program, its manual and completions, the units for
# systemd, and the first deployment file.
include(GNUInstallDirs)
# Every user must be able to enter the folders, whatever the umask is.
install(CODE "set(CMAKE_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE
                  GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)" COMPONENT jetway)

set(manual ${CMAKE_CURRENT_BINARY_DIR}/manual)
set(pages ${manual}/jetway.1 ${manual}/deployment.yml.5)
set(completions ${manual}/jetway.bash ${manual}/_jetway ${manual}/jetway.fish)
add_custom_command(OUTPUT ${pages} ${completions} COMMAND jetway write-manual ${manual} DEPENDS jetway)
add_custom_target(jetway_manual ALL DEPENDS ${pages} ${completions})

install(TARGETS jetway COMPONENT jetway)
install(FILES ${manual}/jetway.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 COMPONENT jetway)
install(FILES ${manual}/deployment.yml.5 DESTINATION ${CMAKE_INSTALL_MANDIR}/man5 COMPONENT jetway)
install(FILES ${manual}/jetway.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions
        RENAME jetway COMPONENT jetway)
install(FILES ${manual}/_jetway DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/site-functions COMPONENT jetway)
install(FILES ${manual}/jetway.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d
        COMPONENT jetway)
install(FILES jetway.socket DESTINATION lib/systemd/system COMPONENT jetway)
install(FILES jetway.sysusers DESTINATION lib/sysusers.d RENAME jetway.conf COMPONENT jetway)
install(CODE "set(sources \"${CMAKE_CURRENT_SOURCE_DIR}\")\nset(built \"${CMAKE_CURRENT_BINARY_DIR}\")"
        COMPONENT jetway)
install(SCRIPT install.cmake COMPONENT jetway)
