# The CSI driver.
install(TARGETS paxfs-csi RUNTIME DESTINATION ${CMAKE_INSTALL_SBINDIR})
install(FILES ../man/paxfs-csi.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)
install(FILES kubernetes.yaml DESTINATION ${CMAKE_INSTALL_DATADIR}/paxfs)
# The parent folder's installation code sets SBIN.
install(CODE "configure_file([[${CMAKE_CURRENT_SOURCE_DIR}/paxfs-csi.service.in]]
  [[${CMAKE_CURRENT_BINARY_DIR}/paxfs-csi.service]] @ONLY)")
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/paxfs-csi.service DESTINATION lib/systemd/system)
