paxfs_module(mount-helper MAINS mount.paxfs.c LINKS base holding rpc fuse state)
add_executable(mount.paxfs mount.paxfs.c)
target_link_libraries(mount.paxfs PRIVATE mount-helper)
add_subdirectory(holder)
