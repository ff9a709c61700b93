"""The modules of bench/network, bench/beside and bench/stability."""
