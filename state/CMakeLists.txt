paxfs_module(state LINKS base consensus rpc fuse store wal)
add_subdirectory(wal)
