paxfs_module(light LINKS base consensus rpc fs store engine host writebehind)
