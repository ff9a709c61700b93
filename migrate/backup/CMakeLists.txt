# This folder lies between two folders of the library `backup`, so each library links the other.
paxfs_module(migrate_backup LINKS base store backup PkgConfig::XXHASH)
