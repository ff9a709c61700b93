#!/usr/bin/env python3
"""LMDB is part of the programs, and the build rejects unsupported versions: lmdb.py BUILD_FOLDER"""
import os, subprocess, sys, tempfile

REPOSITORY = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
problems = []

for program in "paxfs", "paxfsd", "mount.paxfs":
    path = os.path.join(sys.argv[1], "bin", program)
    if os.path.exists(path) and "liblmdb" in subprocess.check_output(["objdump", "-p", path], text=True):
        problems.append("%s loads a shared LMDB" % program)

for version, is_supported in ((0, 9, 23), False), ((0, 9, 24), True), ((0, 9, 90), False), ((1, 0, 24), False):
    with tempfile.TemporaryDirectory() as headers:
        with open(os.path.join(headers, "lmdb.h"), "w") as f:
            f.writelines("#define MDB_VERSION_%s %d\n" % part for part in zip(("MAJOR", "MINOR", "PATCH"), version))
        done = subprocess.run(["cc", "-E", "-I", headers, "-I", REPOSITORY, "fs/store/lmdb/format.c"],
                              cwd=REPOSITORY, capture_output=True, text=True)
    if (done.returncode == 0) != is_supported:
        problems.append("LMDB %d.%d.%d is %s" % (*version, "rejected: " + done.stderr if is_supported else "accepted"))

sys.exit("\n".join(problems) or 0)
