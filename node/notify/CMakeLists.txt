paxfs_module(notify LINKS base fs store fuse rpc host watch)
