# This folder lies between two folders of the library `store`, so each library links the other.
paxfs_module(migrate_store LINKS base migrate consensus fs store)
