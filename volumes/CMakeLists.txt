paxfs_module(volumes LINKS base rpc state fuse mirror Threads::Threads)
add_subdirectory(csi)
add_subdirectory(docker)
