paxfs_module(store FOLDERS diff lmdb local read maintenance
  LINKS base consensus fs PkgConfig::LMDB PkgConfig::XXHASH)
