paxfs_module(fs_exchange LINKS base)
