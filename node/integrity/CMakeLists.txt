paxfs_module(integrity LINKS base consensus rpc fs store wal state engine host transfer)
