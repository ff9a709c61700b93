paxfs_module(settling LINKS base consensus rpc fs fs_exchange store fuse engine host)
