paxfs_module(rpc FOLDERS quota LINKS base consensus ${MSGPACK} PkgConfig::UV PkgConfig::OPENSSL)
