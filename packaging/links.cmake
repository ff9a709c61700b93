# `cmake --install` runs this script after it has installed the programs in SBINDIR. It creates the
# links that depend on the prefix and on the layout of the system's directories.
get_filename_component(prefix "${CMAKE_INSTALL_PREFIX}/" ABSOLUTE)
get_filename_component(bin "${BINDIR}" ABSOLUTE BASE_DIR "${prefix}")
get_filename_component(sbin "${SBINDIR}" ABSOLUTE BASE_DIR "${prefix}")

# Does nothing if both paths are in one directory, as where sbin is a link to bin.
function(install_link path target)
  get_filename_component(dir "$ENV{DESTDIR}${path}" DIRECTORY)
  file(MAKE_DIRECTORY "${dir}")
  get_filename_component(dir "${dir}" REALPATH)
  get_filename_component(programs "$ENV{DESTDIR}${sbin}" REALPATH)
  if(NOT dir STREQUAL programs)
    message(STATUS "Installing: $ENV{DESTDIR}${path}")
    file(CREATE_LINK "${target}" "$ENV{DESTDIR}${path}" SYMBOLIC)
    set(CMAKE_INSTALL_MANIFEST_FILES ${CMAKE_INSTALL_MANIFEST_FILES} "${path}" PARENT_SCOPE)
  endif()
endfunction()

# Ordinary users also run paxfs, and their PATH does not include sbin.
file(RELATIVE_PATH target "${bin}" "${sbin}/paxfs")
install_link("${bin}/paxfs" "${target}")

# mount(8) looks for its helpers only in /sbin. A staged or private installation must not change it.
if(NOT "$ENV{DESTDIR}" STREQUAL "")
  return()
elseif(NOT prefix MATCHES "^/usr(/local)?$")
  message(STATUS "For mount(8) and systemd to find this installation, run:\n"
    "   ln -s '${sbin}/mount.paxfs' '${sbin}/mount.fuse.paxfs' /sbin\n"
    "   systemctl link '${prefix}'/lib/systemd/system/paxfs*")
elseif(prefix STREQUAL "/usr/local" AND EXISTS /sbin/mount.paxfs AND NOT IS_SYMLINK /sbin/mount.paxfs)
  message(WARNING "/sbin/mount.paxfs belongs to another installation of paxfs, which mount(8) will "
    "continue to use; remove that installation, and install again")
else()
  install_link(/sbin/mount.paxfs "${sbin}/mount.paxfs")
  install_link(/sbin/mount.fuse.paxfs "${sbin}/mount.paxfs")
endif()
