paxfs_module(apply LINKS base consensus fs store migrate_store)
