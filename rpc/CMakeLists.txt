paxfs_module(rpc FOLDERS proof tcp tls LINKS base consensus ${MSGPACK} PkgConfig::UV PkgConfig::OPENSSL)
add_subdirectory(render)
