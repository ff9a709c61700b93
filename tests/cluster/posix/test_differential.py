"""The mounts against a local disk, and hosts against each other. What is done, and what must come of it, is
in tests/differential and tests/races; here they get a cluster."""
import glob, os

import harness, memory
from harness import check, note, run, test


@memory.test(limit=900)
def many_processes_on_all_hosts_in_one_directory_leave_one_tree(c):
    seconds = 300 if harness.LONG else 5
    mounts = [word for k in (1, 2, 3) for word in ("--mount", c.mnt(k))]
    result = run(memory.DIFFERENTIAL, "--together", *mounts, "--workers", 9, "--seconds", seconds,
                 timeout=seconds + 100)
    note(result.output.splitlines()[-1])


@memory.test(limit=900)
def files_changed_in_every_way_from_all_hosts_in_turn_have_the_bytes_of_a_model(c):
    seconds = 300 if harness.LONG else 5
    result = run(memory.FSX, *(c.mnt(k) for k in (1, 2, 3)), "--seconds", seconds, timeout=seconds + 60)
    note(result.output.splitlines()[-1])


@memory.test(limit=900)
def what_any_process_sees_is_never_behind_what_has_returned_on_any_host(c):
    """Truncations race with cached reads inside the kernel, so test_coherence.py makes them, with cache=none."""
    seconds = 300 if harness.LONG else 8
    result = run(memory.LOOKS, "--no-truncate", "--seconds", seconds, *(c.mnt(k) for k in (1, 2, 3)),
                 timeout=seconds + 60)
    note(result.output.splitlines()[-1])


@test(up=False, limit=1800)
def cached_reads_have_the_bytes_of_a_model_and_are_never_behind(c):
    memory.up(c.with_options("cache=pages"))
    seconds, mounts = 300 if harness.LONG else 5, [c.mnt(k) for k in (1, 2, 3)]
    for command in [memory.FSX], [memory.LOOKS, "--no-truncate"]:
        note(run(*command, "--seconds", seconds, *mounts, timeout=seconds + 60).output.splitlines()[-1])


@test(up=False, limit=400)
def random_operations_on_random_hosts_do_what_a_local_disk_does(c):
    local = memory.up(c)
    kept = sorted(glob.glob(os.path.join(harness.REPOSITORY, "tests", "differential", "found", "*")))
    check(kept, "the kept sequences are gone")
    run(*memory.differential(c, local, *kept), timeout=100)
    seconds = 600 if harness.LONG else 20
    result = run(*memory.differential(c, local, "--seconds", seconds), timeout=seconds + 200)
    note(result.output.splitlines()[-1])
