paxfs_module(inotify LINKS base fs store fuse rpc host watch)
