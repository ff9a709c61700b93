"""Finds the writes that a host has joined. Nothing but the log shows them, because a slot is applied as a whole."""
import glob

from files import read

EDGE = 12 # random bytes on each side of a seam


def find_joined(c, k, pieces):
    """@pieces: the random data of successive writes to one file. Returns the indexes of those that the log of node @k
    has directly after their predecessors, without the header of a change."""
    log = b"".join(read(path).rstrip(b"\0") for path in glob.glob(c.state(k, "wal", "*"))) # without preallocated space
    return [i for i in range(1, len(pieces))
            if min(len(pieces[i - 1]), len(pieces[i])) >= EDGE and pieces[i - 1][-EDGE:] + pieces[i][:EDGE] in log]
