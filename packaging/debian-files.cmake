# cpack runs this script on the installed files before it packs them. It makes the changes that
# Debian's policy requires, and that `cmake --install` on other distributions should not have.
file(GLOB_RECURSE license ${CPACK_TEMPORARY_DIRECTORY}/*/copyright)
get_filename_component(docs ${license} DIRECTORY)
file(COPY_FILE ${CMAKE_CURRENT_LIST_DIR}/copyright ${license})

string(TIMESTAMP now "%a, %d %b %Y %H:%M:%S +0000" UTC) # or SOURCE_DATE_EPOCH, if that is set
file(WRITE ${docs}/changelog "paxfs (${CPACK_PACKAGE_VERSION}) unstable; urgency=medium

  * The changes of each version are in /usr/share/doc/paxfs/CHANGELOG.md.

 -- ${CPACK_PACKAGE_CONTACT}  ${now}
")
file(CHMOD ${license} ${docs}/changelog PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)

file(GLOB pages ${docs}/../../man/man*/*)
execute_process(COMMAND gzip -9 --no-name ${docs}/changelog ${pages} COMMAND_ERROR_IS_FATAL ANY)
