paxfs_module(fuse FOLDERS system tables cache locks sqlite ops browse inotify session
  LINKS base consensus fs store fs_writebehind fs_exchange PkgConfig::FUSE3)
