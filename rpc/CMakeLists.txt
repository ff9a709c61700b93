paxfs_module(rpc FOLDERS links proof quota LINKS base consensus ${MSGPACK} PkgConfig::UV PkgConfig::OPENSSL)
