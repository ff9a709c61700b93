# Defines the target lmdb. LMDB is linked statically, because stores and backups are LMDB 0.9 files and
# paxfs depends on that version's internals (docs/internals/disk-format.md). format.c checks the version.
set(PAXFS_LMDB_SOURCE_DIR "" CACHE PATH
  "Directory with mdb.c of LMDB 0.9, to use instead of the system's liblmdb.a")

if(PAXFS_LMDB_SOURCE_DIR)
  if(NOT EXISTS ${PAXFS_LMDB_SOURCE_DIR}/mdb.c)
    message(FATAL_ERROR "${PAXFS_LMDB_SOURCE_DIR} has no mdb.c; set PAXFS_LMDB_SOURCE_DIR to the "
      "directory libraries/liblmdb of an LMDB 0.9 release")
  endif()
  add_library(lmdb_original STATIC ${PAXFS_LMDB_SOURCE_DIR}/mdb.c ${PAXFS_LMDB_SOURCE_DIR}/midl.c)
  # LMDB reports corruption through its assertions, so they stay on.
  set_target_properties(lmdb_original PROPERTIES COMPILE_OPTIONS "-O2;-w;-fPIE;-fno-lto;-UNDEBUG"
    PREFIX "" OUTPUT_NAME lmdb-original)
  set(lmdb_archive lmdb_original)
  set(lmdb_archive_file $<TARGET_FILE:lmdb_original>)
  set(lmdb_headers ${PAXFS_LMDB_SOURCE_DIR})
else()
  pkg_check_modules(LMDB lmdb>=0.9.24 lmdb<0.9.90)
  find_library(LMDB_ARCHIVE liblmdb.a HINTS ${LMDB_LIBRARY_DIRS})
  if(NOT LMDB_FOUND OR NOT LMDB_ARCHIVE)
    message(FATAL_ERROR "paxfs needs liblmdb.a of LMDB 0.9.24 or a later 0.9 release; install it, or set "
      "PAXFS_LMDB_SOURCE_DIR to the directory libraries/liblmdb of such a release")
  endif()
  set(lmdb_archive ${LMDB_ARCHIVE})
  set(lmdb_archive_file ${LMDB_ARCHIVE})
  set(lmdb_headers ${LMDB_INCLUDE_DIRS})
endif()

# In the copy that is linked, LMDB calls the functions of calls.h instead of those of libc. Sections for
# link-time optimization would bring the original names back.
foreach(call mmap mmap64 pwrite pwrite64 writev pwritev pwritev64)
  list(APPEND lmdb_renames --redefine-sym ${call}=lmdb_${call})
endforeach()
if(CMAKE_BUILD_TYPE STREQUAL Debug)
  list(APPEND lmdb_renames --redefine-sym pthread_mutex_lock=lmdb_pthread_mutex_lock)
endif()
set(lmdb_copy ${CMAKE_BINARY_DIR}/liblmdb.a)
add_custom_command(OUTPUT ${lmdb_copy}
  COMMAND ${CMAKE_OBJCOPY} ${lmdb_renames} --remove-section=.gnu.lto_* --remove-section=.gnu.debuglto_*
          ${lmdb_archive_file} ${lmdb_copy}
  DEPENDS ${lmdb_archive} VERBATIM)
add_custom_target(lmdb_copy DEPENDS ${lmdb_copy})

add_library(lmdb INTERFACE)
add_dependencies(lmdb lmdb_copy)
target_include_directories(lmdb SYSTEM INTERFACE ${lmdb_headers})
target_link_libraries(lmdb INTERFACE ${lmdb_copy} Threads::Threads)
