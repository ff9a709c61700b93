paxfs_module(store FOLDERS delta diff lmdb read records maintenance
  LINKS base consensus fs PkgConfig::LMDB PkgConfig::XXHASH)
