paxfs_module(consensus FOLDERS links state LINKS base)
