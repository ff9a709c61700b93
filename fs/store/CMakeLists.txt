paxfs_module(store FOLDERS catch_up snapshot_diff lmdb read records maintenance sharing
  cache stub_transfer lost orphans preallocation
  LINKS base consensus fs migrate_store lmdb PkgConfig::XXHASH)
