paxfs_module(host LINKS base holding consensus rpc fs store fuse wal state engine watch PkgConfig::UV)
