"""Workloads with many calls in progress: random writes to one file, writes through a mapping, and new files."""
import itertools, json, mmap, os, re, subprocess
from functools import partial
from pathlib import Path

from .processes import MIB, now, require, retry, run
from .workloads import PAGE, Trial, Workload, fill, page, read_tree

RUN_S = 2
CREATORS = 16
PATTERN = 0x5a


def fio(arguments: str, t: Trial) -> int:
    """The time that fio reports includes the final fsync."""
    mib = t.inputs.scaled(32)
    fill(t.here / "file", t.inputs.block, mib)
    with t.timed():
        output = run("env", f"--chdir={t.here}", "fio", "--name=job", "--filename=file", f"--size={mib}m",
                     "--rw=randwrite", "--bs=4k", "--direct=1", f"--buffer_pattern={PATTERN:#x}", "--end_fsync=1",
                     "--time_based", f"--runtime={t.inputs.scaled(RUN_S * 1000)}ms", "--thread", "--group_reporting",
                     "--output-format=json", *arguments.split())
    writes = json.loads(output[output.index("{"):])["jobs"][0]["write"]
    t.seconds = writes["runtime"] / 1000
    new, written = bytes([PATTERN]) * PAGE, 0
    with open(t.there / "file", "rb") as f:
        for offset in range(0, mib * MIB, PAGE):
            found = f.read(PAGE)
            require(found == new or found == t.inputs.block[offset % MIB:offset % MIB + PAGE], "a page is corrupt")
            written += found == new
    # A job writes each page once before it repeats any.
    require(written >= min(writes["total_ios"] // 16, mib * MIB // PAGE), "writes are missing")
    (t.here / "file").unlink()
    return int(writes["total_ios"])


def write_image(aio: str, t: Trial) -> int:
    """Overwrite every fifth page of an allocated image, as a guest that flushes its disk after 250 writes."""
    source, image, count = t.inputs.directory / "raw", str(t.here / "image"), t.inputs.scaled(1500)
    fill(source, t.inputs.block, count * 5 * PAGE // MIB + 1)
    run("qemu-img", "convert", "-t", "writeback", "-f", "raw", "-O", "qcow2", str(source), image)
    with t.timed():
        run("qemu-img", "bench", "-w", "-f", "qcow2", "-t", "none", "-i", aio, "-d", "16", "-c", str(count),
            "-s", str(PAGE), "-S", str(5 * PAGE), "--flush-interval=250", f"--pattern={PATTERN}", image)
    with open(source, "r+b", 0) as f:
        for i in range(count):
            os.pwrite(f.fileno(), bytes([PATTERN]) * PAGE, i * 5 * PAGE)
    run("qemu-img", "compare", "-f", "raw", "-F", "qcow2", str(source), f"{t.there}/image")
    source.unlink()
    os.unlink(image)
    return count


def write_mapped(is_listed: bool, t: Trial) -> int:
    """The process for `ls` starts before the file is opened. Otherwise it would inherit the descriptor and close it,
    which makes the kernel write the modified pages back before `ls` runs."""
    mib = t.inputs.scaled(16)
    with subprocess.Popen(["sh", "-c", 'read -r _ && exec ls -l "$0"', t.here], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as lister, open(t.here / "file", "x+b", 0) as f:
        f.truncate(mib * MIB)
        with mmap.mmap(f.fileno(), 0) as mapping, t.timed():
            for _ in range(mib):
                mapping.write(t.inputs.block)
            if is_listed:
                require(re.search(rf" {mib * MIB} .* file$", lister.communicate("\n")[0]), "the listing is wrong")
            mapping.flush()
    require((t.there / "file").read_bytes() == t.inputs.block * mib, "the file has wrong contents")
    (t.here / "file").unlink()
    return mib


def create(directory_count: int, t: Trial) -> int:
    def create_files(creator: int, directory: Path) -> int:
        deadline = now() + RUN_S * t.inputs.scale
        for count in itertools.count(1):
            fd = os.open(f"{directory}/{creator}-{count}", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
            os.write(fd, page(count))
            os.close(fd)
            if now() > deadline:
                break
        return count

    names = [f"d{creator % directory_count}" for creator in range(CREATORS)]
    for name in names[:directory_count]:
        (t.here / name).mkdir()
    counts = t.time_each(create_files, [t.here / name for name in names])
    require(sum(len(os.listdir(t.here / name)) for name in set(names)) == sum(counts), "files are missing")
    last = {f"{names[creator]}/{creator}-{count}": page(count) for creator, count in enumerate(counts)}
    retry(lambda: read_tree(t.there, last), 5) # not every system is coherent
    return sum(counts)


def fio_workload(label: str, arguments: str) -> Workload:
    return Workload(f"fio, 4 KiB random writes, {label}, IOPS", partial(fio, arguments), stage=7, needs_packages=True)


PARALLEL = {
    "fio": fio_workload("depth 1", "--ioengine=libaio"),
    "fio-cached": fio_workload("without `O_DIRECT`", "--ioengine=psync --direct=0"),
    "fio-jobs": fio_workload("16 jobs on one file", "--ioengine=psync --numjobs=16"),
    "fio-depth": fio_workload("depth 32", "--ioengine=libaio --iodepth=32"),
    "qcow2": Workload("A qcow2 image at depth 16, IOPS", partial(write_image, "native"), stage=7, needs_packages=True),
    "qcow2-threads": Workload("The same with `aio=threads`, IOPS", partial(write_image, "threads"), stage=7,
                              needs_packages=True),
    "mmap": Workload("Write through a mapping and `msync`, MiB/s", partial(write_mapped, False), stage=7),
    "mmap-ls": Workload("Write through a mapping beside one `ls -l`, MiB/s", partial(write_mapped, True), stage=7),
    "create-one": Workload("16 processes create files in one directory, files/s", partial(create, 1), stage=7),
    "create-own": Workload("16 processes create files in 16 directories, files/s", partial(create, CREATORS), stage=7),
}
