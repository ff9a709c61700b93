# The programs of the static archive, from the same modules as the others. The script `build` in this folder
# prepares their libraries, links those to static/libraries in the build tree, and builds the target static_programs.
set(libraries ${CMAKE_BINARY_DIR}/static/libraries)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/static)
file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/compiler CONTENT "${CMAKE_C_COMPILER_ID} C ${CMAKE_C_COMPILER_VERSION}\n")

function(static_program name)
  add_executable(static_${name} ${ARGN})
  set_target_properties(static_${name} PROPERTIES OUTPUT_NAME ${name})
  target_link_options(static_${name} PRIVATE -static-pie -s -B${libraries} -L${libraries})
endfunction()

static_program(paxfs-holder $<TARGET_OBJECTS:paxfs-holder>)
static_program(paxfs main.c)
add_custom_target(static_programs DEPENDS static_paxfs static_paxfs-holder)

foreach(program paxfs paxfsd mount.paxfs paxfs-csi paxfs-docker)
  string(MAKE_C_IDENTIFIER ${program}_main main)
  add_custom_command(OUTPUT ${main}.o
    COMMAND ${CMAKE_OBJCOPY} --redefine-sym main=${main} $<TARGET_OBJECTS:${program}> ${main}.o
    DEPENDS $<TARGET_OBJECTS:${program}> VERBATIM)
  target_sources(static_paxfs PRIVATE ${main}.o)
endforeach()

# The modules are named by their files, because their targets would bring the shared libraries. They are linked
# whole, so that a name which two programs define is an error.
get_property(modules GLOBAL PROPERTY PAXFS_MODULES)
list(APPEND modules csi_messages)
list(TRANSFORM modules REPLACE .+ $<TARGET_FILE:\\0>)
target_link_libraries(static_paxfs PRIVATE -Wl,--whole-archive ${modules} -Wl,--no-whole-archive lmdb
  -lfuse3 -luv -lmsgpack-c -lxxhash -lssl -lcrypto -lmicrohttpd -ljson-c -lnghttp2 -lprotobuf-c -lseccomp -lz -lzstd)
# The gate saves this time, except on arm64, where glibc could not address the larger global offset table.
if(NOT BUILD_TESTING OR CMAKE_SYSTEM_PROCESSOR STREQUAL aarch64)
  set_target_properties(static_paxfs PROPERTIES PAXFS_LTO ON)
endif()
