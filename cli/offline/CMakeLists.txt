paxfs_module(offline LINKS base consensus store apply backup wal state holding)
