paxfs_module(locks LINKS base consensus rpc fs store fuse state engine host members writebehind)
