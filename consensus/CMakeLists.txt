paxfs_module(consensus FOLDERS arbiter links state LINKS base migrate)
