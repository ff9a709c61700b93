paxfs_module(members FOLDERS keys LINKS base consensus rpc fs store wal state engine host writebehind)
