paxfs_module(tree_snapshots LINKS base rpc render fs store state engine host members transfer node_backup writebehind)
