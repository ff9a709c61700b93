paxfs_module(space LINKS base consensus rpc fs store wal state engine host transfer writebehind)
