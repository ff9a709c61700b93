paxfs_module(rpc FOLDERS proof quota tcp LINKS base consensus ${MSGPACK} PkgConfig::UV PkgConfig::OPENSSL)
