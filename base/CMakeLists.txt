paxfs_module(base FOLDERS linux text LINKS Threads::Threads PkgConfig::XXHASH)
if(CMAKE_BUILD_TYPE STREQUAL Debug)
  add_subdirectory(debug)
endif()

# See hash.h.
include(CheckSymbolExists)
set(CMAKE_REQUIRED_LIBRARIES PkgConfig::XXHASH)
check_symbol_exists(XXH3_64bits_dispatch xxh_x86dispatch.h PAXFS_XXHASH_DISPATCH)
if(PAXFS_XXHASH_DISPATCH)
  target_compile_definitions(base PUBLIC PAXFS_XXHASH_DISPATCH)
endif()
