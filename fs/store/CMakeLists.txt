paxfs_module(store FOLDERS delta diff lmdb read records maintenance
  LINKS base consensus fs lmdb PkgConfig::XXHASH)
