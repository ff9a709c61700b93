paxfs_module(node_backup LINKS base consensus rpc fs store backup engine host transfer writebehind)
