paxfs_module(backup FOLDERS format salvage read LINKS base consensus fs store PkgConfig::XXHASH)
