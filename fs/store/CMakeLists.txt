paxfs_module(store FOLDERS lmdb local read maintenance
  LINKS base consensus fs PkgConfig::LMDB PkgConfig::XXHASH)
