paxfs_module(render LINKS base fs rpc)
