paxfs_module(wal LINKS base consensus PkgConfig::XXHASH)
