"""The recorded users of a volume follow its mounts, at a cost that does not depend on the other mounts."""
import contextlib, os, platform, re, subprocess

from csi_client import capability
from csi_driver import MANY, ONCE, Driver, pairs, write_error
from docker_client import PODMAN_ID, Plugin
from files import read
from harness import PAXFS, check, run, skip, test, wait_until
from volumes import Service, container, container_of, data, described, equal, refused, user_records, volume, write


def age_records(c, name):
    """Dates the records of the users back to the boot."""
    for record in user_records(c, name):
        write(record, re.sub(rb"\d+\n", b"0\n", read(record), count=1))


def users_after_cleanup(c, name):
    with Service(c, 1) as service:
        service.expect("ok", "maintain")
    return described(c, 1, name)["users"]


@contextlib.contextmanager
def traced(c, process, *options):
    """Yields the path of the trace."""
    path = os.path.join(c.dir, "trace%d" % process.pid)
    with subprocess.Popen(["strace", "-f", "-o", path, "-p", str(process.pid), *options], stderr=subprocess.PIPE) as tracer:
        try:
            check(b"attached" in tracer.stderr.readline(), "strace did not attach")
            yield path
        finally:
            tracer.kill()


@test(shared=True)
def a_pod_is_forgotten_only_after_its_last_mount(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        a.create("reset", mode=ONCE)
        deep = a.dir.joinpath(*["d" * 200] * 6)
        deep.parent.mkdir(parents=True)
        targets = [a.publish("reset", name, ONCE) for name in ("pod", deep)]
        age_records(c, "reset")
        equal(users_after_cleanup(c, "reset"), 2)
        with container(c, 1, "reset"):
            for target in targets:
                run("umount", str(target))
                target.rmdir()
            equal(users_after_cleanup(c, "reset"), 2)
            blind = run("unshare", "--pid", "--fork", "--mount-proc", PAXFS, "volume", "remove", "reset",
                        "--state", c.state(1), expect=1)
            check("in use" in blind.output, blind)
            b.publish("reset", "pod", ONCE, "FAILED_PRECONDITION")
        equal(users_after_cleanup(c, "reset"), 0)
        equal(write_error(b.publish("reset", "pod", ONCE) / "f"), 0)


@test(shared=True)
def a_pod_that_is_unpublished_early_keeps_its_volume_until_it_ends(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        a.create("early", mode=ONCE)
        a.publish("early", "reader", ONCE, readonly=True)
        for name in "first", "second":
            a.publish("early", name, ONCE)
        with container_of(a.dir / "first"):
            for name in "first", "second", "second":
                a.unpublish("early", name)
            a.crash()
            equal(users_after_cleanup(c, "early"), 2)
            b.publish("early", "pod", ONCE, "FAILED_PRECONDITION")
        equal(users_after_cleanup(c, "early"), 1)
        equal(write_error(b.publish("early", "pod", ONCE) / "f"), 0)


@test(shared=True)
def readers_and_copies_of_the_target_do_not_delay_a_move(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        for name in "moving", "unrelated":
            a.create(name, mode=ONCE)
        a.publish("moving", "reader", ONCE, readonly=True)
        a.publish("moving", "pod", ONCE)
        with container(c, 1, "unrelated"): # its namespace has private copies of all mounts
            a.unpublish("moving", "pod")
            equal(write_error(b.publish("moving", "pod", ONCE) / "f"), 0)


@test(shared=True)
def a_plain_bind_mount_of_the_host_is_not_taken_for_a_pod(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        a.create("exported", mode=ONCE)
        run("mount", "--mkdir", "--bind", data(c, 1, "exported"), a.dir / "export")
        with subprocess.Popen(["unshare", "--mount", "sh", "-c", 'mount --rbind / /mnt && echo && exec cat'],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as monitor:
            equal(monitor.stdout.readline(), b"\n")
            with container_of(a.publish("exported", "early", ONCE)):
                a.unpublish("exported", "early")
                equal(users_after_cleanup(c, "exported"), 1)
            equal(users_after_cleanup(c, "exported"), 0)
            a.publish("exported", "pod", ONCE)
            a.unpublish("exported", "pod")
            equal(write_error(b.publish("exported", "pod", ONCE) / "f"), 0)


@test(shared=True)
def a_pod_is_found_beside_a_plain_bind_mount_with_the_same_path(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        a.create("twin", mode=ONCE)
        part = a.publish("twin", "pod", ONCE) / "part"
        part.mkdir()
        run("mount", "--mkdir", "--bind", data(c, 1, "twin", "part"), a.dir / "export")
        with container_of(part, a.dir / "export"):
            a.unpublish("twin", "pod")
            equal(users_after_cleanup(c, "twin"), 1)
            b.publish("twin", "pod", ONCE, "FAILED_PRECONDITION")
        equal(users_after_cleanup(c, "twin"), 0)


@test(shared=True)
def a_container_with_a_host_path_keeps_no_volume_in_use(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        a.create("visited", mode=ONCE)
        a.publish("visited", "pod", ONCE)
        with container(c, 1, "visited"):
            a.unpublish("visited", "pod")
            equal(write_error(b.publish("visited", "pod", ONCE) / "f"), 0)
            b.unpublish("visited", "pod")
            b.call("DeleteVolume", volume_id="visited")


@test(shared=True)
def a_process_in_a_chroot_hides_no_mount_of_its_container(c):
    jailed = "import os\nif os.fork(): os.chroot('/usr'); os.write(1, b'ready')\nos.read(0, 1)"
    volume(c, 1, "create", "jail")
    with Plugin(c, 1) as plugin:
        plugin.call("Mount", Name="jail", ID="a")
    with subprocess.Popen(["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /mnt && exec python3 -c "$1"',
                           data(c, 1, "jail"), jailed], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        equal(process.stdout.read(5), b"ready")
        age_records(c, "jail")
        equal(users_after_cleanup(c, "jail"), 1)


@test(shared=True)
def a_delayed_mount_is_not_left_without_its_user(c):
    with Driver(c, 1, timeout=300) as d:
        d.create("delayed")
        with traced(c, d.process, "-e", "trace=move_mount", "-e", "inject=move_mount:delay_enter=600s") as trace:
            d.send("NodePublishVolume", {"volume_id": "delayed", "target_path": str(d.dir / "pod"),
                                         "volume_capability": capability()})
            wait_until(lambda: b"move_mount(" in read(trace), 20, "the call of move_mount")
            with Service(c, 1) as service:
                wait_until(lambda: service.expect("ok", "maintain") or not user_records(c, "delayed"),
                           20, "the user expires")
        equal(d.receive()[0], "OK")
        refused(c, 2, "in use", "remove", "delayed")


@test()
def a_new_container_keeps_its_volume_after_paxfs_was_stopped(c):
    with Driver(c, 1) as a, Driver(c, 2) as b, Plugin(c, 1) as plugin:
        for name in "pods", "docker":
            a.create(name, mode=ONCE)
        a.publish("pods", "old", ONCE)
        run(PAXFS, "restart", "--state", c.state(1)) # keeps the mount
        a.publish("pods", "second", ONCE)
        plugin.call("Mount", Name="docker", ID="old")
        c.stop(1)
        c.start(1)
        if error := plugin.attempt("Mount", Name="docker", ID="new")["Err"]: # unless the old user has expired
            check("stop that container" in error, error)
            plugin.call("Unmount", Name="docker", ID="old")
            plugin.call("Mount", Name="docker", ID="new")
        age_records(c, "pods")
        new = a.publish("pods", "new", ONCE)
        a.unpublish("pods", "old")
        for name in "pods", "docker":
            b.publish(name, "rival", ONCE, "FAILED_PRECONDITION")
        equal(write_error(new / "f"), 0)


@test()
def a_fenced_host_uses_no_volume_and_can_be_drained(c):
    with Driver(c, 1) as a, Driver(c, 3) as fenced, Plugin(c, 3) as plugin:
        for name, mode in ("db", ONCE), ("web", MANY), ("kept", MANY):
            a.create(name, mode=mode)
            fenced.publish(name, name, mode)
        for user in "container", PODMAN_ID:
            plugin.call("Mount", Name="web", ID=user)
        volume(c, 1, "snapshot", "web@s")
        run(PAXFS, "fence", "n3", "--state", c.state(1))
        equal([v["hosts"] for v in volume(c, 1, "list")["volumes"]], [[]] * 3)
        volume(c, 1, "restore", "web@s")
        for name in "db", "kept":
            fenced.unpublish(name, name)
            check(not (fenced.dir / name).exists(), "the target remains")
        for name in "db", "web":
            a.call("DeleteVolume", volume_id=name)

        run(PAXFS, "unfence", "n3", "--state", c.state(1))
        c.stop(3)
        c.start(3)
        fenced.unpublish("web", "web")
        equal(write_error(fenced.publish("kept", "kept") / "f"), 0)
        refused(c, 1, "in use on host n3", "remove", "kept")


@test(nodes=1)
def an_unmount_of_podman_survives_an_outage_and_the_plugin(c):
    plugin = Plugin(c, 1)
    with plugin:
        for name in "again", "running", "stopped":
            volume(c, 1, "create", name, "--exclusive")
            plugin.call("Mount", Name=name, ID=PODMAN_ID)
        c.stop(1)
        for name in "again", "stopped":
            plugin.call("Unmount", Name=name, ID=PODMAN_ID)
    c.start(1)
    with plugin:
        plugin.call("Mount", Name="again", ID=PODMAN_ID)
        wait_until(lambda: described(c, 1, "stopped")["users"] == 0, 40, "the detach")
    equal([users_after_cleanup(c, name) for name in ("again", "running")], [1, 1])


@test(shared=True)
def any_user_can_write_to_a_new_claim_and_its_clone(c):
    def is_writable(name, **fields):
        d.create(name, **fields)
        return run("setpriv", "--reuid=1000", "--regid=1000", "--clear-groups", "touch", name,
                   cwd=d.publish(name, name), expect=None).code == 0

    with Driver(c, 1) as d:
        volume(c, 1, "create", "existing")
        for name, options, expected in (("new", {}, True), ("owned", {"uid": "7"}, False),
                                        ("closed", {"mode": "0750"}, False), ("existing", {}, False)):
            equal((name, is_writable(name, parameters=pairs(**options))), (name, expected))
            equal((name, is_writable(name + "2", volume_content_source={"volume": {"id": name}})), (name, expected))


@test(nodes=1)
def fsgroup_changes_the_files_only_if_the_root_has_another_group(c):
    def start_pod(group, **fields):
        wanted = capability(ONCE)
        wanted["mount"]["volume_mount_group"] = str(group)
        d.publish("claim", "pod", volume_capability=wanted, **fields)
        d.unpublish("claim", "pod")

    def permissions():
        return run("find", ".", "-printf", "%p %G %m\n", cwd=top).output.splitlines()

    with Driver(c, 1) as d:
        # With VOLUME_MOUNT_GROUP (6), the kubelet leaves fsGroup to the driver.
        equal([f["provided"]["type"] for f in d.call("NodeGetCapabilities")["capabilities"]], [2, 5, 6])
        top = volume(c, 1, "create", "claim", "--exclusive")["path"]
        run("sh", "-ec", "umask 077; mkdir -p a/b; touch a/b/file tool ../../../outside; chmod 4755 tool; mkfifo pipe; "
            "ln -s ../../../outside link; ln -s ../../.. up", cwd=top)
        before, outside = permissions(), os.stat(c.mnt(1, "outside"))
        start_pod(1000, readonly=True)
        equal(permissions(), before)
        start_pod(0) # the root has this group, but not its permissions
        equal(permissions(), [". 0 2775"] + before[1:])
        start_pod(1000)
        equal(sorted(permissions()), [". 1000 2775", "./a 1000 2770", "./a/b 1000 2770", "./a/b/file 1000 660",
                                      "./link 1000 777", "./pipe 1000 660", "./tool 1000 4775", "./up 1000 777"])
        equal(os.stat(c.mnt(1, "outside")), outside)

        run("chmod", "0600", "a/b/file", cwd=d.publish("claim", "pod", ONCE))
        d.unpublish("claim", "pod")
        before = permissions()
        start_pod(1000)
        equal(permissions(), before)

        with traced(c, d.process, "-e", "trace=fchownat", "-e", "inject=fchownat:error=EIO:when=3"):
            start_pod(2000, expect="UNAVAILABLE")
        equal((os.stat(top).st_gid, described(c, 1, "claim")["hosts"]), (1000, []))
        start_pod(2000)
        equal({line.split()[1] for line in permissions()}, {"2000"})


@test(shared=True)
def targets_are_recognized_without_statmount(c):
    with Driver(c, 1) as d, traced(c, d.process, "-e", "trace=statx", "-e", "inject=statx:error=ENOSYS"):
        d.create("table")
        for _ in range(2):
            target = d.publish("table", "a pod")
        d.call("NodeGetVolumeStats", volume_id="table", volume_path=str(target))
        d.unpublish("other", "a pod", "FAILED_PRECONDITION")
        d.unpublish("table", "a pod")


@test(nodes=1)
def calls_do_not_read_the_table_of_other_mounts(c):
    def bytes_read(process, action):
        """The least of three runs, because the periodic cleanup also reads."""
        totals = []
        for _ in range(4):
            action()
            totals.append(int(read("/proc/%d/io" % process.pid).split()[1]))
        return min(after - before for before, after in zip(totals, totals[1:]))

    def run_pod():
        d.call("Probe")
        d.call("NodeGetVolumeStats", volume_id="pods", volume_path=str(d.publish("pods", "pod")))
        d.unpublish("pods", "pod")

    def start_container():
        plugin.call("Mount", Name="docker", ID="a")

    if tuple(map(int, re.findall(r"\d+", platform.release())[:2])) < (6, 8):
        skip("needs statmount")
    with Driver(c, 1) as d, Plugin(c, 1) as plugin:
        for name in "pods", "docker", "other":
            d.create(name)
        d.publish("pods", "neighbor")
        age_records(c, "pods")
        calls = (d.process, run_pod), (plugin.process, start_container)
        before = [bytes_read(*call) for call in calls]
        for k in range(60):
            run("mount", "--mkdir", "--bind", data(c, 1, "other"), str(d.dir / str(k)))
        growth = [bytes_read(*call) - few for call, few in zip(calls, before)]
        check(max(growth) < 2000, "the calls read %s more bytes" % growth)

        # Unmount must search all mount namespaces, but reads each table only once.
        with traced(c, plugin.process, "-e", "trace=openat") as trace:
            plugin.call("Unmount", Name="docker", ID="a")
        tables = re.findall(rb"/proc/\w+/mountinfo", read(trace))
        equal(max(map(tables.count, tables)), 1)


@test()
def a_start_on_a_mount_that_was_fenced_names_the_fence(c):
    for name in "db", "unused":
        volume(c, 1, "create", name)
    with Service(c, 3) as service:
        service.expect("ok", "attach db old")
        run(PAXFS, "fence", "n3", "--state", c.state(1))
        wait_until(lambda: c.status(3)["fencing"]["host_fenced"], 10, "the fence")
        service.expect("unavailable", "detach db old")
        run(PAXFS, "unfence", "n3", "--state", c.state(1))
        for name in "db", "unused":
            service.expect("unavailable", "attach", name, "new")
            check("paxfs fence has stopped" in service.message, service.message)
        c.stop(3)
        c.start(3)
        wait_until(lambda: service.ask("attach db new") == "ok", 20, "a start on the new mount")
        equal(described(c, 1, "db")["users"], 1)


@test(nodes=1)
def uid_and_gid_override_owner_in_any_order(c):
    with Plugin(c, 1) as plugin:
        for key, expected in ("uid", (2, 1)), ("gid", (1, 2)):
            for options in {"owner": "1:1", key: "2"}, {key: "2", "owner": "1:1"}:
                name = "-".join(options)
                plugin.call("Create", Name=name, Opts=options)
                st = os.stat(data(c, 1, name))
                equal((st.st_uid, st.st_gid), expected)
