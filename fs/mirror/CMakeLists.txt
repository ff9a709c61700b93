paxfs_module(mirror LINKS base)
