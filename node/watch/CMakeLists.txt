paxfs_module(watch LINKS base consensus rpc fs store apply PkgConfig::XXHASH)
