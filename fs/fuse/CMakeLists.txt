paxfs_module(fuse FOLDERS system tables cache locks sqlite ops browse inotify session
  LINKS base consensus fs store fs_writebehind PkgConfig::FUSE3)
