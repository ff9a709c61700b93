paxfs_module(report FOLDERS health trace
  LINKS base consensus rpc render fs store fuse engine host writebehind members transfer quota
  node_backup integrity space locks tree_snapshots light inotify PkgConfig::MICROHTTPD)
target_sources(report PRIVATE page.S)
set_source_files_properties(page.S PROPERTIES
  COMPILE_DEFINITIONS PAGE="${CMAKE_CURRENT_SOURCE_DIR}/page.html"
  OBJECT_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/page.html)
