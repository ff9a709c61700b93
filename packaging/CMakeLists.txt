# The installation rules, and the package that `cpack` makes from them. The programs expect each
# other in one directory.
include(GNUInstallDirs)

install(TARGETS paxfs paxfsd paxfs-holder mount.paxfs RUNTIME DESTINATION ${CMAKE_INSTALL_SBINDIR})
file(CREATE_LINK mount.paxfs ${CMAKE_CURRENT_BINARY_DIR}/mount.fuse.paxfs SYMBOLIC)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/mount.fuse.paxfs DESTINATION ${CMAKE_INSTALL_SBINDIR})
install(CODE "set(BINDIR [[${CMAKE_INSTALL_BINDIR}]])
  set(SBINDIR [[${CMAKE_INSTALL_SBINDIR}]])")
install(SCRIPT links.cmake)
# Pacemaker looks for fence agents in /usr/sbin.
install(PROGRAMS fence_paxfs DESTINATION ${CMAKE_INSTALL_SBINDIR})
install(FILES paxfs-monitor@.service DESTINATION lib/systemd/system)
install(FILES man/paxfs.8 man/paxfsd.8 man/mount.paxfs.8 man/fence_paxfs.8
        DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)
install(FILES man/paxfs.7 DESTINATION ${CMAKE_INSTALL_MANDIR}/man7)
install(PROGRAMS paxfs-when-active DESTINATION ${CMAKE_INSTALL_BINDIR})
install(FILES man/paxfs-when-active.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
install(FILES failover.conf DESTINATION ${CMAKE_INSTALL_DATADIR}/paxfs)
# The units contain the daemon's path, which is known only when `cmake --install --prefix` runs.
install(CODE "
  get_filename_component(SBIN \"\${CMAKE_INSTALL_PREFIX}/\" ABSOLUTE)
  get_filename_component(SBIN [[${CMAKE_INSTALL_SBINDIR}]] ABSOLUTE BASE_DIR \"\${SBIN}\")
  string(REPLACE \" \" [[\\x20]] SBIN \"\${SBIN}\")
  set(TEMPLATE [[${CMAKE_CURRENT_SOURCE_DIR}/paxfsd.service.in]])
  set(STATE /var/lib/paxfs)
  configure_file(\"\${TEMPLATE}\" [[${CMAKE_CURRENT_BINARY_DIR}/paxfsd.service]] @ONLY)
  set(STATE /var/lib/paxfs-%i)
  configure_file(\"\${TEMPLATE}\" [[${CMAKE_CURRENT_BINARY_DIR}/paxfsd@.service]] @ONLY)")
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/paxfsd.service ${CMAKE_CURRENT_BINARY_DIR}/paxfsd@.service
        DESTINATION lib/systemd/system)
install(PROGRAMS paxfs-fstab-generator DESTINATION lib/systemd/system-generators)
add_subdirectory(docker)
install(CODE "configure_file([[${CMAKE_CURRENT_SOURCE_DIR}/paxfs-backup@.service.in]]
  [[${CMAKE_CURRENT_BINARY_DIR}/paxfs-backup@.service]] @ONLY)")
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/paxfs-backup@.service paxfs-backup@.timer
        DESTINATION lib/systemd/system)
install(PROGRAMS paxfs-check DESTINATION ${CMAKE_INSTALL_SBINDIR})
install(FILES man/paxfs-check.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)
install(CODE "configure_file([[${CMAKE_CURRENT_SOURCE_DIR}/paxfs-check.service.in]]
  [[${CMAKE_CURRENT_BINARY_DIR}/paxfs-check.service]] @ONLY)")
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/paxfs-check.service paxfs-check.timer
        DESTINATION lib/systemd/system)
install(FILES completion.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions
        RENAME paxfs)
install(FILES prometheus/paxfs.rules.yml prometheus/grafana.json
        DESTINATION ${CMAKE_INSTALL_DATADIR}/paxfs/prometheus)
add_subdirectory(csi)
install(FILES ${CMAKE_SOURCE_DIR}/README.md ${CMAKE_SOURCE_DIR}/CHANGELOG.md ${CMAKE_SOURCE_DIR}/SECURITY.md
        DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY ${CMAKE_SOURCE_DIR}/docs DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY ansible DESTINATION ${CMAKE_INSTALL_DOCDIR}/packaging) # where the manual's link leads
# The manual also links to the descriptions of these source folders.
foreach(folder bench consensus/arbiter fs/fuse/inotify fs/fuse/system migrate node/light node/quota node/transfer
        rpc/proof tests volumes)
  install(FILES ${CMAKE_SOURCE_DIR}/${folder}/README.md DESTINATION ${CMAKE_INSTALL_DOCDIR}/${folder})
endforeach()
install(FILES ${CMAKE_SOURCE_DIR}/LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR} RENAME copyright)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_CONTACT "the paxfs authors <authors@paxfs.invalid>") # the project has no mail address
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "replicated POSIX filesystem for small clusters")
set(CPACK_PACKAGE_DESCRIPTION "Every host mounts paxfs through FUSE and normally stores a full copy.
Changes are ordered by Multi-Paxos, so the filesystem stays available when a
minority of the hosts crashes, hangs or is partitioned.")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "fuse3, mount")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS "e2fsprogs") # for chattr, which clears the immutable flag of a mount point
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "default-mta | mail-transport-agent, curl") # for the reports of paxfs-check
if(CMAKE_CROSSCOMPILING) # by scripts/package, which finds the packages of the libraries
  set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE arm64)
  string(APPEND CPACK_DEBIAN_PACKAGE_DEPENDS ", ${PAXFS_CROSS_DEPENDS}")
else()
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
endif()
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_CURRENT_SOURCE_DIR}/debian-files.cmake)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/preinst ${CMAKE_CURRENT_SOURCE_DIR}/postinst
    ${CMAKE_CURRENT_SOURCE_DIR}/prerm ${CMAKE_CURRENT_SOURCE_DIR}/postrm)
include(CPack)
