paxfs_module(backup FOLDERS format salvage read LINKS base consensus fs store migrate_backup PkgConfig::XXHASH)
