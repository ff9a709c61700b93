paxfs_module(tree_snapshots LINKS base rpc fs store engine host members transfer writebehind)
