# The volume plugin for Docker and podman.
install(TARGETS paxfs-docker RUNTIME DESTINATION ${CMAKE_INSTALL_SBINDIR})
install(FILES ../man/paxfs-docker.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)
install(FILES podman.conf DESTINATION ${CMAKE_INSTALL_DATADIR}/paxfs)
# The parent folder's installation code sets SBIN.
install(CODE "
  get_filename_component(DATA \"\${CMAKE_INSTALL_PREFIX}/\" ABSOLUTE)
  get_filename_component(DATA [[${CMAKE_INSTALL_DATADIR}]] ABSOLUTE BASE_DIR \"\${DATA}\")
  configure_file([[${CMAKE_CURRENT_SOURCE_DIR}/paxfs-docker.service.in]]
    [[${CMAKE_CURRENT_BINARY_DIR}/paxfs-docker.service]] @ONLY)")
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/paxfs-docker.service paxfs-docker.socket
        paxfs-docker-announce.service DESTINATION lib/systemd/system)
