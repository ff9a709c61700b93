paxfs_module(docker MAINS main.c LINKS base volumes PkgConfig::JSONC PkgConfig::MICROHTTPD)
add_executable(paxfs-docker main.c)
target_link_libraries(paxfs-docker PRIVATE docker)
