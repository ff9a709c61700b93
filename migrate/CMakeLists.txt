paxfs_module(migrate LINKS base)
add_subdirectory(store)
add_subdirectory(backup)
