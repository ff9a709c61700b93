paxfs_module(report FOLDERS health trace
  LINKS base consensus rpc render fs store fuse engine host writebehind members transfer quota
  node_backup integrity space locks tree_snapshots light inotify PkgConfig::MICROHTTPD)
