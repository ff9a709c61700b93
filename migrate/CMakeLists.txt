paxfs_module(migrate LINKS base)
