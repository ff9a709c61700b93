paxfs_module(cli MAINS paxfs.c FOLDERS backup common doctor inspect cluster dev path snapshot snapshot/restore volume
  LINKS base rpc store mirror backup wal state holding render mount-helper offline volumes
  PkgConfig::JSONC)
add_executable(paxfs paxfs.c)
target_link_libraries(paxfs PRIVATE cli)
add_subdirectory(offline)
