"""st_blksize makes cp use large writes, without enlarging the buffers of programs that use existing files."""
import contextlib, random, re, sqlite3
from pathlib import Path

from harness import check, run, test

KIB, MIB = 1 << 10, 1 << 20


def write_requests(c, k):
    metrics = Path(c.mnt(k, ".paxfs/metrics")).read_text()
    return sum(map(int, re.findall(r'paxfs_operation_duration_seconds_count\{operation="write"\} (\d+)', metrics)))


@test()
def cp_uses_large_writes_and_other_programs_keep_small_buffers(c):
    source, top, data = Path(c.node(1), "source"), Path(c.mnt(1)), random.Random(1).randbytes(4 * MIB)
    source.write_bytes(data)
    for destination in "a new", "an existing":
        before = write_requests(c, 1)
        run("cp", str(source), str(top / "large"))
        count = write_requests(c, 1) - before
        check(0 < count <= 8, "cp of 4 MiB to %s file took %d writes" % (destination, count))
        check(Path(c.mnt(2, "large")).read_bytes() == data, "the copy differs on another host")

    with open(top / "large", "rb") as f:
        f.read(100)
        check(f.raw.tell() <= 128 * KIB, "Python read %d bytes to return 100" % f.raw.tell())

    (top / "log").write_text("first line\n")
    with open(top / "log", "a") as f:
        buffered = sum(f.write("x" * 127 + "\n") for _ in range(4000)) - (top / "log").stat().st_size
        check(buffered <= 128 * KIB, "Python buffers %d bytes for an existing log" % buffered)

    with open(source, "wb") as f:
        for i in range(8):
            f.seek(i * 256 * KIB)
            f.write(data[:64 * KIB])
    run("cp", str(source), str(top / "sparse"))
    check((top / "sparse").stat().st_blocks <= 1.5 * source.stat().st_blocks, "cp filled holes of 192 KiB")

    with contextlib.closing(sqlite3.connect(top / "db")) as db:
        db.execute("CREATE TABLE t (v)")
        check(db.execute("PRAGMA page_size").fetchone() == (4 * KIB,), "a new SQLite database has large pages")
