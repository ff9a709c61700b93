# The messages are generated while configuring, because scripts/lint needs their header without a build.
set(generated ${CMAKE_BINARY_DIR}/generated)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS csi.proto)
execute_process(COMMAND ${PROTOC_C} --c_out=${CMAKE_CURRENT_BINARY_DIR} csi.proto
  WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR} COMMAND_ERROR_IS_FATAL ANY)
file(MAKE_DIRECTORY ${generated}/volumes/csi)
foreach(name csi.pb-c.c csi.pb-c.h)
  file(COPY_FILE ${CMAKE_CURRENT_BINARY_DIR}/${name} ${generated}/volumes/csi/${name} ONLY_IF_DIFFERENT)
endforeach()
add_library(csi_messages STATIC ${generated}/volumes/csi/csi.pb-c.c)
target_compile_options(csi_messages PRIVATE -w)
target_include_directories(csi_messages SYSTEM PUBLIC ${generated})
target_link_libraries(csi_messages PUBLIC PkgConfig::PROTOBUFC)

paxfs_module(csi MAINS main.c
  LINKS base rpc fuse volumes csi_messages PkgConfig::NGHTTP2 PkgConfig::OPENSSL)
add_executable(paxfs-csi main.c)
target_link_libraries(paxfs-csi PRIVATE csi)
