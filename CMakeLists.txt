cmake_minimum_required(VERSION 4.4)
project(paxfs VERSION 1.1.0 LANGUAGES C)

if(NOT (CMAKE_C_COMPILER_ID STREQUAL GNU AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 16) AND
   NOT (CMAKE_C_COMPILER_ID STREQUAL Clang AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 22))
  message(FATAL_ERROR "${CMAKE_C_COMPILER} is version ${CMAKE_C_COMPILER_VERSION}, but paxfs needs at least GCC 16 or "
    "Clang 22. Set CC to such a compiler, delete ${CMAKE_BINARY_DIR}, and build again.")
endif()

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

option(PAXFS_WERROR "Warnings are errors" ON)
set(PAXFS_SANITIZE "" CACHE STRING "Sanitizers: 'address;undefined' or 'thread'")
option(PAXFS_LIBFUZZER "Build only the tests of tests/fuzz, for libFuzzer (needs clang)" OFF)

add_compile_options(-Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes -Wmissing-prototypes
                    -Wswitch-enum -Wvla -Wformat=2 -fno-omit-frame-pointer)
if(PAXFS_WERROR)
  add_compile_options(-Werror)
endif()
if(CMAKE_C_COMPILER_ID STREQUAL GNU AND CMAKE_C_FLAGS_DEBUG MATCHES -Og)
  # These are often false with so little analysis. The release build keeps them.
  add_compile_options(-Wno-maybe-uninitialized -Wno-format-truncation)
endif()
if(CMAKE_C_COMPILER_ID STREQUAL GNU)
  # Commands and messages contain unions, and their code expects every field that an initializer omits to be zero.
  # Without this option, GCC clears only the union's initialized member. Clang always clears the rest.
  add_compile_options(-fzero-init-padding-bits=all)
  # The default of these options depends on how GCC was configured. The static programs need -fPIE.
  add_compile_options(-fPIE)
  add_link_options(-pie LINKER:--build-id)
endif()
add_compile_definitions(_GNU_SOURCE PAXFS_VERSION="${PROJECT_VERSION}")
include_directories(${CMAKE_SOURCE_DIR})
# musl takes the stack size of threads from the program; its default of 128 KiB is too small.
add_link_options(LINKER:-z,stack-size=8388608)

foreach(sanitizer IN LISTS PAXFS_SANITIZE)
  add_compile_options(-fsanitize=${sanitizer})
  add_link_options(-fsanitize=${sanitizer})
endforeach()
if(PAXFS_SANITIZE)
  add_compile_options(-fno-sanitize-recover=all)
  if(CMAKE_C_COMPILER_ID STREQUAL GNU AND "address" IN_LIST PAXFS_SANITIZE)
    # With -O1 the tests run two to three times as fast. Dead code is kept, so that the sanitizer also
    # finds out-of-bounds accesses in it. Sanitizers cause false format-truncation warnings; the other
    # builds keep that warning.
    add_compile_options(-O1 -g1 -fno-tree-dce -fno-tree-dse -fno-dce -fno-dse
                        -Wno-format-truncation)
  endif()
endif()

if(PAXFS_LIBFUZZER)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()

# The path of a small change crosses many modules, so paxfsd gains from link-time optimization. The
# objects also contain machine code, which keeps the linking of all other programs fast.
if(CMAKE_C_COMPILER_ID STREQUAL GNU AND NOT CMAKE_BUILD_TYPE STREQUAL Debug AND NOT PAXFS_SANITIZE)
  set(LTO_COMPILE_OPTIONS -flto -ffat-lto-objects -fno-plt)
  add_link_options("$<IF:$<BOOL:$<TARGET_PROPERTY:PAXFS_LTO>>,-flto=auto,-fno-lto>")
endif()

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(FUSE3 REQUIRED IMPORTED_TARGET fuse3>=3.14)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET openssl>=3.0)
pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd)
# Only the programs in volumes/ use these.
pkg_check_modules(JSONC REQUIRED IMPORTED_TARGET json-c)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
pkg_check_modules(PROTOBUFC REQUIRED IMPORTED_TARGET libprotobuf-c)
pkg_check_modules(SECCOMP REQUIRED IMPORTED_TARGET libseccomp>=2.5)
find_program(PROTOC_C protoc-c REQUIRED)

include(fs/store/lmdb/lmdb.cmake)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
# The pkg-config name of msgpack differs between Debian 12 and 13, and on 13 its path is wrong.
find_library(MSGPACK NAMES msgpack-c msgpackc REQUIRED)

# One static library per module. Its sources are the .c files of its folder and of the subfolders
# named after FOLDERS, except the files named after MAINS, which contain a main().
function(paxfs_module name)
  cmake_parse_arguments(ARG "" "" "LINKS;MAINS;FOLDERS" ${ARGN})
  list(TRANSFORM ARG_FOLDERS APPEND /*.c)
  file(GLOB sources CONFIGURE_DEPENDS *.c ${ARG_FOLDERS})
  foreach(main IN LISTS ARG_MAINS)
    list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/${main})
  endforeach()
  add_library(${name} STATIC ${sources})
  target_link_libraries(${name} PUBLIC ${ARG_LINKS})
  target_compile_options(${name} PRIVATE ${LTO_COMPILE_OPTIONS})
  set_property(GLOBAL APPEND PROPERTY PAXFS_MODULES ${name})
endfunction()

add_subdirectory(base)
add_subdirectory(migrate)
add_subdirectory(consensus)
add_subdirectory(rpc)
add_subdirectory(fs)
add_subdirectory(backup)
add_subdirectory(state)
add_subdirectory(mount-helper)
add_subdirectory(volumes)
add_subdirectory(node)
add_subdirectory(cli)
add_subdirectory(packaging)

include(CTest)
add_subdirectory(packaging/static EXCLUDE_FROM_ALL)
if(BUILD_TESTING)
  add_subdirectory(tests)
  add_subdirectory(bench EXCLUDE_FROM_ALL)
endif()
