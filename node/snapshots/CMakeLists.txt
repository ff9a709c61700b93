paxfs_module(tree_snapshots LINKS base rpc fs store state engine host members transfer writebehind)
