paxfs_module(rpc FOLDERS proof quota LINKS base consensus ${MSGPACK} PkgConfig::UV PkgConfig::OPENSSL)
