paxfs_module(store FOLDERS diff lmdb read records maintenance
  LINKS base consensus fs PkgConfig::LMDB PkgConfig::XXHASH)
