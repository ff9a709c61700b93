paxfs_module(store FOLDERS catch_up snapshot_diff lmdb read records maintenance
  LINKS base consensus fs lmdb PkgConfig::XXHASH)
