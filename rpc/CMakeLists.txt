paxfs_module(rpc FOLDERS proof tcp LINKS base consensus ${MSGPACK} PkgConfig::UV PkgConfig::OPENSSL)
add_subdirectory(render)
