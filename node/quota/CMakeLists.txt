paxfs_module(quota LINKS base consensus rpc fs store engine host)
