paxfs_module(quota LINKS base consensus rpc fs store fuse engine host space)
