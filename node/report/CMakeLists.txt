paxfs_module(report FOLDERS health locks trace
  LINKS base consensus rpc render fs store fuse engine host writebehind members transfer upkeep quota
  tree_snapshots light notify PkgConfig::MICROHTTPD)
target_sources(report PRIVATE page.S)
set_source_files_properties(page.S PROPERTIES
  COMPILE_DEFINITIONS PAGE="${CMAKE_CURRENT_SOURCE_DIR}/page.html"
  OBJECT_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/page.html)
