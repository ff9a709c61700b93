"""The modules of bench/network."""
