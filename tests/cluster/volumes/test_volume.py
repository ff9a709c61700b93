"""`paxfs volume` and the volume library: no race, kill or partition loses a volume or gives it two writers."""
import errno, itertools, os, stat
from concurrent.futures import ThreadPoolExecutor

import harness
from files import MIB, read
from harness import PATIENCE, PAXFS, REPOSITORY, check, run, test, wait_until
from volumes import (EXCLUSIVE, EXPIRES, READ_ONLY, SINGLE, Service, check_no_remains, container, data,
                     described, equal, files, refused, user_records, volume, write)


@test(shared=True)
def a_volume_has_its_size_owner_and_mode_on_every_host(c):
    create = "create", "sized", "--size", "1M", "--owner", "999:998", "--mode", "2750"
    with ThreadPoolExecutor() as pool:
        equal(len(set(pool.map(lambda k: volume(c, k, *create)["id"], (1, 2, 3, 1)))), 1)
    status = os.stat(data(c, 2, "sized"))
    equal((status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)), (999, 998, 0o2750))
    equal(volume(c, 3, "create", "sized")["size_bytes"], MIB)
    for option in "--size=2M", "--owner=1", "--mode=700", "--exclusive", "--from=other":
        refused(c, 2, "option " + option[2:].split("=")[0], "create", "sized", option)
    equal(write(data(c, 2, "sized", "f"), b"x" * 2 * MIB), errno.EDQUOT)
    volume(c, 3, "resize", "sized", "3M")
    equal(write(data(c, 2, "sized", "f"), b"x" * 2 * MIB), 0)
    wait_until(lambda: described(c, 1, "sized")["used_bytes"] == 2 * MIB, 10, "the usage")
    refused(c, 1, "does not fit", "resize", "sized", "1M")
    equal(run(PAXFS, "volume", "list", "sized", "--state", c.mnt(1)).output.split()[5:], "sized 3.0 MiB 2.0 MiB guarded -".split())
    run(PAXFS, "quota", "remove", data(c, 1, "sized"))    # as after `paxfs backup extract`
    with Service(c, 2) as service:
        service.expect("ok", "attach sized a")
    equal(write(data(c, 2, "sized", "g"), b"x" * 2 * MIB), errno.EDQUOT)
    equal(volume(c, 1, "resize", "sized", "none")["size_bytes"], None)
    check_no_remains(c)


@test(shared=True)
def a_volume_snapshot_restores_in_place_and_outlives_its_volume(c):
    old = {"a": os.urandom(MIB), "b": b"b"}
    volume(c, 1, "create", "db", "--size", "1100K", "--owner", "7:8", "--exclusive")
    for name, content in old.items():
        write(data(c, 1, "db", name), content)
    volume(c, 2, "snapshot", "db@one")
    refused(c, 3, "already exists", "snapshot", "db", "one")
    os.rename(data(c, 1, "db", "a"), data(c, 1, "db", "c"))
    new, inode = files(data(c, 1, "db")), os.stat(data(c, 1, "db")).st_ino
    with Service(c, 1) as service:
        service.expect("ok", "attach db a")
        refused(c, 2, "in use on host n1", "restore", "db@one")
        service.expect("ok", "detach db a")
    refused(c, 2, "snapshot 'db@two' does not exist", "restore", "db@two")
    undo = volume(c, 2, "restore", "db@one")["undo_snapshot"]
    equal((files(data(c, 3, "db")), os.stat(data(c, 3, "db")).st_ino), (old, inode))
    equal(volume(c, 3, "restore", "db", undo, "--no-undo")["undo_snapshot"], None)
    equal(files(volume(c, 1, "create", "db-now", "--from", "db")["path"]), new)
    volume(c, 1, "remove", "db")
    volume(c, 2, "purge", "db")
    refused(c, 1, "larger size", "create", "db-old", "--from", "db@one", "--size", "100K")
    clone = volume(c, 1, "create", "db-old", "--from", "db@one")
    equal((files(clone["path"]), os.stat(clone["path"]).st_uid), (old, 7))
    equal((clone["size_bytes"], clone["exclusive"], clone["from"]), (1100 << 10, True, "db@one"))
    volume(c, 3, "remove", "db@one")
    equal([s["snapshot"] for s in volume(c, 1, "list", "db", "--snapshots")["snapshots"]], [undo])
    check_no_remains(c)


@test(nodes=1)
def purge_refuses_a_name_or_an_id_that_several_removed_volumes_have(c):
    def removed():
        return sorted(v["id"] for v in volume(c, 1, "list", "--removed")["volumes"])

    ids = []
    for _ in range(3):
        ids.append(volume(c, 1, "create", "db")["id"])
        volume(c, 1, "remove", "db")
    refused(c, 1, ", ".join(ids), "purge", "db")
    equal(removed(), sorted(ids))
    volume(c, 1, "purge", ids[1])
    check("newest of 2" in run(PAXFS, "volume", "undelete", "db", "--state", c.state(1)).output, "no other is mentioned")
    volume(c, 1, "purge", "db")
    equal((removed(), described(c, 1, "db")["id"]), ([], ids[2]))

    run("cp", "-a", c.mnt(1, "volumes", "db"), c.mnt(1, "copy"))
    volume(c, 1, "remove", "db")
    os.rename(c.mnt(1, "copy"), c.mnt(1, "volumes", "db"))
    volume(c, 1, "remove", "db")
    refused(c, 1, "volume undelete %s --as NEW" % ids[2], "purge", ids[2])
    volume(c, 1, "undelete", ids[2], "--as", "newer")
    volume(c, 1, "purge", "db")
    equal(removed(), [])


@test(shared=True)
def a_removed_volume_is_recoverable_until_its_retention_ends(c):
    ids = []
    for content in b"first", b"second":
        ids.append(volume(c, 1, "create", "gone", "--size", "8M")["id"])
        write(data(c, 1, "gone", "f"), content)
        volume(c, 2, "remove", "gone")
    refused(c, 1, "does not exist", "list", "gone")
    equal(volume(c, 3, "undelete", "gone")["size_bytes"], 8 * MIB)
    equal(files(data(c, 1, "gone")), {"f": b"second"})
    refused(c, 1, "--as", "undelete", "gone")
    equal(files(volume(c, 1, "undelete", ids[0], "--as", "kept")["path"]), {"f": b"first"})
    os.symlink(data(c, 1, "kept"), data(c, 1, "gone", "link"))
    run("mkdir", "-p", "/".join(["d" * 200] * 30), cwd=data(c, 1, "gone"))    # longer than PATH_MAX
    volume(c, 1, "remove", "gone")
    equal(volume(c, 2, "retention", "1s")["retention_s"], 1)
    with Service(c, 1) as service:
        wait_until(lambda: service.expect("ok", "maintain") or not os.listdir(c.mnt(2, "volumes", ".trash")), 10, "the purge")
    volume(c, 2, "retention", "7d")
    refused(c, 1, "no removed volume", "undelete", "gone")
    equal(files(data(c, 1, "kept")), {"f": b"first"})
    check_no_remains(c)


@test(shared=True)
def a_volume_is_never_both_attached_and_removed(c):
    volume(c, 1, "create", "raced")
    with Service(c, 1) as remover, Service(c, 2) as user:
        with remover.paused_before("renameat2", "remove raced"):
            user.expect("ok", "attach raced a")
        equal(remover.reply(), "in_use")
        equal(described(c, 3, "raced")["hosts"], ["n2"])
        user.expect("ok", "detach raced a")
        with user.paused_before("flock", "attach raced a"):
            remover.expect("ok", "remove raced")
        equal(user.reply(), "not_found")
        remover.expect("ok", "create raced")
        with remover.paused_before("renameat2", "remove raced"):
            for request in "remove raced", "create raced", "attach raced a":
                user.expect("ok", request)
        equal(remover.reply(), "in_use")
        for _ in range(300 if harness.LONG else 10):
            remover.expect("ok", "create raced")
            user.expect("ok", "detach raced a")
            user.send("attach raced a")
            results = remover.ask("remove raced"), user.reply()
            check(results in (("ok", "not_found"), ("in_use", "ok")), "%s %s %s" % (results, remover.message, user.message))


@test(shared=True)
def the_access_modes_of_a_volume_exclude_each_other(c):
    volume(c, 1, "create", "modes")
    with Service(c, 1) as one, Service(c, 2) as two:
        for first, second, here, there in ((0, 0, "ok", "ok"), (0, EXCLUSIVE, "in_use", "in_use"),
                                           (EXCLUSIVE, 0, "in_use", "in_use"), (EXCLUSIVE, EXCLUSIVE, "ok", "in_use"),
                                           (EXCLUSIVE, READ_ONLY, "ok", "ok"), (SINGLE, SINGLE, "in_use", "in_use"),
                                           (0, READ_ONLY, "ok", "ok")):
            one.expect("ok", "attach modes a", first)
            one.expect("ok", "attach modes a", first)
            one.expect("exists", "attach modes a", first | READ_ONLY)
            for service, expected in (one, here), (two, there):
                service.expect(expected, "attach modes b", second)
                service.expect("ok", "detach modes b")
            equal([write(data(c, k, "modes", "f")) for k in (1, 2)], [0, errno.EROFS if first else 0])
            one.expect("ok", "detach modes a")
        for _ in range(50 if harness.LONG else 2):
            two.send("attach modes a", EXCLUSIVE)
            results = [one.ask("attach modes a", EXCLUSIVE), two.reply()]
            equal(sorted(results), ["in_use", "ok"])
            equal(write(data(c, 1 + results.index("ok"), "modes", "f")), 0)
            for service in one, two:
                service.expect("ok", "detach modes a")


@test(shared=True)
def only_provably_stale_users_of_a_volume_are_forgotten(c):
    def attach(flags, field=None):
        """Sets the boot ID (0) or the time (3) of the new record to zero."""
        with Service(c, 1) as service:
            service.expect("ok", "attach stale a", flags)
        record, = user_records(c, "stale")
        write(record, b" ".join(b"0" if i == field else word for i, word in enumerate(read(record).split())))
        return record

    def users_after_cleanup(k):
        with Service(c, k) as service:
            service.expect("ok", "maintain")
        return described(c, 3, "stale")["users"]

    volume(c, 1, "create", "stale", "--exclusive")
    attach(0, 3)
    equal(users_after_cleanup(1), 1)
    attach(0, 0)
    equal([users_after_cleanup(2), users_after_cleanup(1)], [1, 0])
    record = attach(EXPIRES)
    equal(users_after_cleanup(1), 1)
    os.rename(record, record.replace("users/n1.", "users/former."))
    equal(users_after_cleanup(2), 0)
    wait_until(lambda: float(read("/proc/uptime").split()[0]) > 122, 122, "an uptime above the expiry time")
    with container(c, 1, "stale"):
        attach(EXPIRES, 3)
        equal(users_after_cleanup(1), 1)
    equal(users_after_cleanup(1), 0)
    with Service(c, 2) as service:
        service.expect("ok", "attach stale b")


@test(shared=True)
def a_released_volume_does_not_return_to_a_running_container(c):
    volume(c, 1, "create", "released", "--exclusive")
    with Service(c, 1) as one, Service(c, 2) as two:
        one.expect("ok", "attach released old")
        with container(c, 1, "released"):
            refused(c, 3, "does not use it", "release", "released", "n2")
            volume(c, 3, "release", "released", "n1")
            two.expect("ok", "attach released new")
            two.expect("ok", "detach released new")
            one.expect("in_use", "attach released newer")
            equal(write(data(c, 1, "released", "f")), errno.EROFS)
        one.expect("ok", "attach released newer")
        equal(write(data(c, 1, "released", "f")), 0)


@test(shared=True)
def a_slow_copy_of_a_volume_continues_after_its_call(c):
    write(os.path.join(volume(c, 1, "create", "slow")["path"], "f"))
    with Service(c, 1, timeout_s=PATIENCE) as service, Service(c, 1) as cleaner:
        with service.paused_before("renameat2", "create slow-copy slow"):
            cleaner.expect("ok", "maintain")
            refused(c, 2, "does not exist", "list", "slow-copy")
            equal(service.reply(), "in_progress")
        service.await_idle()
    equal(files(data(c, 2, "slow-copy")), {"f": b"x"})
    check_no_remains(c)


@test()
def an_exclusive_volume_leaves_a_host_without_a_quorum_whose_calls_fail_harmlessly(c):
    run(PAXFS, "config", "set", "lock-timeout", "3", "--state", c.state(1))
    volume(c, 1, "create", "db", "--exclusive")
    with Service(c, 1) as one, Service(c, 1, timeout_s=1) as hasty, Service(c, 2) as two:
        for request in "create web", "create idle", "attach db old", "attach web old":
            one.expect("ok", request)
        equal(write(data(c, 1, "db", "f"), b"old"), 0)
        c.isolate(1)
        wait_until(lambda: two.ask("attach db new") == "ok", 20, "the failover")
        equal(files(data(c, 2, "db")), {"f": b"old"})
        two.expect("in_use", "remove web")
        for request in "remove idle", "create late", "attach idle late", "detach web old":
            hasty.expect("unavailable", request)
        c.heal()
        hasty.await_idle()
        equal({v["name"]: v["hosts"] for v in volume(c, 3, "list")["volumes"]}, {"db": ["n1", "n2"], "idle": [], "web": []})
        two.expect("ok", "detach db new")
        for user in "old", "newer":
            one.expect("in_use", "attach db", user)
        equal([write(data(c, 1, name, "f")) for name in ("db", "web")], [errno.EROFS, 0])
        one.expect("ok", "detach db old")
        one.expect("ok", "attach db newer")
        equal(write(data(c, 1, "db", "f")), 0)


@test(nodes=1)
def a_volume_is_not_left_attached_by_a_timeout_or_a_missing_mount(c):
    volume(c, 1, "create", "v")
    with Service(c, 1, timeout_s=3) as service:
        with service.paused_before("fsync", "attach v a"):
            equal(service.reply(), "unavailable")
        service.await_idle()
    equal(described(c, 1, "v")["users"], 0)
    with Service(c, 1) as service:
        service.expect("ok", "attach v a")
        c.stop(1)
        for request in "detach v a", "attach v b", "create w":
            service.expect("not_mounted", request)
        refused(c, 1, "not mounted", "list")
        equal(os.listdir(c.mnt(1)), [])
        c.start(1)
        service.await_idle()
    equal(described(c, 1, "v")["users"], 0)


@test(nodes=1, limit=300)
def a_volume_command_can_be_killed_at_any_point(c):
    def kills(*arguments):
        """Yields after each run of the command, which is killed at one point after another."""
        for call in ["renameat2"] + (["unlinkat", "mkdirat", "connect", "write"] if harness.LONG else
                                     ["unlinkat"] if arguments[0] in ("restore", "purge") else []):
            for n in itertools.count(1):
                result = run("strace", "-f", "-o", os.devnull, "-e", "trace=" + call, "-e",
                             "inject=%s:signal=KILL:when=%d" % (call, n), PAXFS, "volume", *arguments, "--state", c.state(1),
                             env=dict(os.environ, ASAN_OPTIONS="detect_leaks=0"), expect=None)
                check(result.code in (0, -9), str(result))
                yield
                service.expect("ok", "maintain")
                check_no_remains(c)
                if result.code == 0:
                    break

    def add_removed():
        service.expect("ok", "create w v")
        service.expect("ok", "remove w")

    def change():
        for name in "ab":
            write(data(c, 1, "v", name), b"new")

    old, new, interrupted = {"a": b"old"}, {"a": b"new", "b": b"new"}, 0
    write(os.path.join(volume(c, 1, "create", "v")["path"], "a"), b"old")
    volume(c, 1, "snapshot", "v@s")
    with Service(c, 1) as service:
        for _ in kills("create", "w", "--from", "v"):
            equal(files(volume(c, 1, "create", "w", "--from", "v")["path"]), old)
            service.expect("ok", "remove w")
            volume(c, 1, "purge", "w")
        for _ in kills("snapshot", "v@t"):
            for snapshot in volume(c, 1, "list", "--snapshots")["snapshots"][1:]:
                equal(files(snapshot["path"]), old)
                volume(c, 1, "remove", "v@t")
        for _ in kills("remove", "v"):
            if not os.path.exists(data(c, 1, "v")):
                volume(c, 1, "undelete", "v")
            equal(files(data(c, 1, "v")), old)
        add_removed()
        for _ in kills("purge", "--all"):
            if removed := volume(c, 1, "list", "--removed")["volumes"]:
                equal(files(removed[0]["path"]), old)
            else:
                add_removed()
        change()
        for _ in kills("restore", "v@s", "--no-undo"):
            if service.ask("attach v a") != "ok":
                interrupted += 1
                refused(c, 1, "interrupted", "snapshot", "v@mixed")
                volume(c, 1, "restore", "v@s")
            check(files(data(c, 1, "v")) in (old, new), "a partly restored volume was attached")
            service.expect("ok", "detach v a")
            change()
    check(interrupted, "no restore was interrupted")


@test(nodes=1)
def no_volume_name_option_or_link_leaves_the_volumes_directory(c):
    top, outside = c.mnt(1, "volumes"), c.mnt(1, "outside")
    os.mkdir(outside)
    for name in "", ".", "..", "../outside", "a/b", ".trash", "a\nb", "x" * 129:
        for arguments in (("create", name), ("remove", name), ("purge", name), ("snapshot", "v", name),
                          ("create", "v", "--from", name), ("create", "v", "--from", "v@" + name), ("undelete", "v", "--as", name)):
            refused(c, 1, "invalid", *arguments)
    for option in "--size=0", "--size=-1", "--size=99999P", "--owner=root", "--owner=1:", "--owner=4294967295", "--mode=8", "--mode=17777":
        refused(c, 1, "invalid", "create", "v", option)
    refused(c, 1, "not a time", "retention", "7")
    refused(c, 1, "usage", "purge")
    refused(c, 1, "does not exist", "remove", "v")
    equal((volume(c, 1, "list"), os.path.exists(top)), ({"volumes": []}, False))
    os.symlink(outside, top)
    refused(c, 1, "not a directory", "create", "v")
    os.unlink(top)
    os.mkdir(top)
    for path in top, c.mnt(1):
        for owner, mode in (1000, 0o755), (0, 0o777):
            os.chown(path, owner, 0)
            os.chmod(path, mode)
            refused(c, 1, "other than root", "create", "v")
        os.chmod(path, 0o755)
    os.symlink(outside, os.path.join(top, "link"))
    os.mkdir(os.path.join(top, "foreign"))
    for name in "link", "foreign":
        refused(c, 1, "not a volume", "create", name)
        refused(c, 1, "does not exist", "remove", name)
    inner = os.path.join(volume(c, 1, "create", "v")["path"], "d")
    os.mkdir(inner)
    write(os.path.join(inner, "f"))
    volume(c, 1, "snapshot", "v@s")
    os.rename(inner, inner + "2")
    os.symlink(outside, inner)
    volume(c, 1, "restore", "v@s")
    equal((files(inner), os.listdir(outside)), ({"f": b"x"}, []))
    equal([v["name"] for v in volume(c, 1, "list")["volumes"]], ["v"])


@test(shared=True)
def the_volume_commands_of_the_manual_work(c):
    page = read(os.path.join(REPOSITORY, "docs", "VOLUMES.md")).decode()
    for line in page.split("## Managing volumes")[1].split("```")[1].splitlines()[1:]:
        output = run(PAXFS, *line.replace("db", "manual").split()[1:], "--state", c.mnt(1)).output
    check("manual-test 20.0 GiB 0 B exclusive -" in " ".join(output.split()), output)


@test(nodes=1, up=False)
def a_volume_that_fills_the_filesystem_can_be_removed(c):
    c.give_disks(200 * MIB).up()
    volume(c, 1, "create", "big")
    with Service(c, 1) as service:
        names = itertools.count()
        for size in 4 * MIB, 128 << 10, 4096, 0:
            while (error := write(data(c, 1, "big", str(next(names))), b"x" * size)) == 0:
                pass
            equal(error, errno.ENOSPC)
        service.expect("no_space", "create more")
        service.expect("ok", "remove big")
        volume(c, 1, "purge", "big")
        service.expect("ok", "create more")
        service.expect("ok", "maintain")
    check_no_remains(c)


@test(nodes=1)
def a_filesystem_snapshot_is_not_restored_over_a_volume_in_use(c):
    def restore(path, *options, expect=0):
        return run(PAXFS, "snapshot", "restore", "s", c.mnt(1, path), *options, expect=expect).output

    for name in "d", "db":
        volume(c, 1, "create", name)
    run(PAXFS, "snapshot", "create", "s", "--state", c.state(1))
    with Service(c, 1) as service:
        service.expect("ok", "attach db a")
        for arguments in ". --in-place", "volumes --in-place", "volumes", "volumes/db --in-place", "volumes/db/data":
            check("'db' is in use on host n1" in restore(*arguments.split(), expect=1), arguments)
        predicted = restore(".", "--in-place", "--dry-run", expect=1)
        check("'db' is in use on host n1" in predicted and "would restore" in predicted, predicted)
        for arguments in "volumes/d --in-place", "volumes/db/data --in-place":
            restore(*arguments.split())
        service.expect("in_use", "remove db")
        service.expect("ok", "detach db a")
    restore(".", "--in-place")


@test(nodes=1, limit=180)
def a_volume_keeps_its_size_and_stays_exclusive_in_a_recovered_or_restored_cluster(c):
    def check_enforced():
        c.start(1)
        run(PAXFS, "quota", "set", c.mnt(1, "volumes"))    # must not be mistaken for that of a volume
        with Service(c, 1) as service:
            service.expect("in_use", "attach db new")
            volume(c, 1, "release", "db", "n1")
            service.expect("ok", "attach db new")
            service.expect("ok", "maintain")
            for name in "db", "idle":
                equal(write(data(c, 1, name, "f"), b"x" * 2 * MIB), errno.EDQUOT)
            service.expect("ok", "detach db new")
        equal(write(data(c, 1, "db", "f")), errno.EROFS)
        c.stop(1)

    for name in "db", "idle":
        volume(c, 1, "create", name, "--size", "8M", "--exclusive")
        volume(c, 1, "resize", name, "1M")
    with Service(c, 1) as service:
        service.expect("ok", "attach db old")
    full, tree = (os.path.join(c.dir, name) for name in ("full", "tree"))
    for arguments in ("snapshot", "create", "s"), ("backup", full), ("backup", tree, "--snapshot", "s"):
        run(PAXFS, *arguments, "--state", c.state(1))
    address = c.status(1)["members"][0]["address"]
    c.stop(1)
    run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(1))
    check_enforced()
    for backup in full, tree:
        os.rename(c.state(1), backup + "-previous")
        run(PAXFS, "restore", backup, "--new-cluster", "--name", "n1", "--listen", address, "--state", c.state(1))
        check_enforced()
