paxfs_module(transfer LINKS base consensus rpc fs store apply fuse backup wal state engine host members writebehind)
