paxfs_module(cli MAINS paxfs.c FOLDERS common doctor inspect cluster dev snapshot
  LINKS base rpc store wal state report mount-helper offline)
add_executable(paxfs paxfs.c)
target_link_libraries(paxfs PRIVATE cli)
