paxfs_module(holding MAINS paxfs-holder.c LINKS base state)
# paxfs-holder links no shared library except libc.
add_executable(paxfs-holder paxfs-holder.c holder_lock.c manager.c log_rotation.c
  ${PROJECT_SOURCE_DIR}/base/anchor.c ${PROJECT_SOURCE_DIR}/base/descriptor.c
  ${PROJECT_SOURCE_DIR}/base/in_place.c)
