paxfs_module(volumes LINKS base rpc state fuse mirror Threads::Threads PkgConfig::SECCOMP)
add_subdirectory(csi)
add_subdirectory(docker)
