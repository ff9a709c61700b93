paxfs_module(space LINKS base consensus rpc fs store wal state holding engine host transfer writebehind)
