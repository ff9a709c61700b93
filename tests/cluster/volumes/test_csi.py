"""The CSI driver, called by an independent gRPC client on real mounts."""
import errno, os, signal, socket, tempfile
from pathlib import Path

from csi_client import Client, capability
from csi_driver import MANY, ONCE, ONE_POD, Driver, pairs, write_error
from harness import PAXFS, check, mounts_below, run, test, wait_until

MIB = 1 << 20


@test(shared=True)
def creation_is_idempotent_for_any_name(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        names = ["plain", "x" * 128, "../../outside", "..", ".trash", "a@b \t\n", "é" * 64]
        names.append(a.create("..")["volume_id"])
        ids = [a.create(name)["volume_id"] for name in names]
        check(ids == [b.create(name)["volume_id"] for name in names], "a repeated request returned another ID")
        check(ids[0] == "plain" and len(set(ids)) == len(ids) and max(map(len, ids)) <= 128, ids)
        check(set(ids) <= set(os.listdir(c.mnt(3, "volumes"))), "a volume is outside the volumes directory")
        for volume in ids + ids + ["..", "../volumes"]:
            b.call("DeleteVolume", volume_id=volume)
        check(not set(ids) & set(os.listdir(c.mnt(3, "volumes"))), "a deleted volume remains")

        first = a.create("sized", 2 * MIB, parameters=pairs(owner="7:8", mode="0750"))
        check(" shared " in run(PAXFS, "volume", "list", "sized", "--state", c.state(3)).output, "it is not shared")
        root = os.stat(c.mnt(3, "volumes/sized/data"))
        check((root.st_uid, root.st_gid, root.st_mode & 0o7777) == (7, 8, 0o750), root)
        check(b.create("sized", MIB) == first and first["capacity_bytes"] == str(2 * MIB), first)
        for other in ({"size": 3 * MIB}, {"capacity_range": {"limit_bytes": MIB}}, {"mode": ONCE},
                      {"parameters": pairs(uid="9")}, {"volume_content_source": {"volume": {"id": "plain"}}}):
            b.create("sized", expect="ALREADY_EXISTS", **other)


@test(shared=True)
def invalid_requests_are_refused(c):
    with Driver(c, 1) as d:
        d.create("kept")
        before = d.call("ListVolumes")
        for method in ("CreateVolume DeleteVolume ValidateVolumeCapabilities ControllerExpandVolume CreateSnapshot "
                       "DeleteSnapshot NodePublishVolume NodeUnpublishVolume NodeGetVolumeStats").split():
            d.call(method, "INVALID_ARGUMENT")
        for name in "", "x" * 129, "a\x1b", "a\x85", "a\0":
            d.create(name, expect="INVALID_ARGUMENT")
        block = {"block": {}, "access_mode": {"mode": MANY}}
        for fields in ({"size": -1}, {"mode": 0}, {"mode": 99}, {"volume_capabilities": []},
                       {"volume_capabilities": [block]}, {"volume_capabilities": [capability(mount_flags=["suid"])]},
                       {"volume_content_source": {}}, {"parameters": pairs(mode="9")},
                       {"parameters": pairs(**{"from": "kept"})},
                       {"parameters": pairs(**{"csi.storage.k8s.io/" + key: "x" * 3000 for key in "ab"})}):
            d.create("new", expect="INVALID_ARGUMENT", **fields)
        check('"é%41"' in d.create("new", expect="INVALID_ARGUMENT", parameters=pairs(**{"é%41": ""})),
              "the error does not name the parameter")
        d.create("new", expect="OUT_OF_RANGE", capacity_range={"required_bytes": 2, "limit_bytes": 1})
        d.create("x" * MIB, expect="RESOURCE_EXHAUSTED")
        d.call("DeleteVolume", "INVALID_ARGUMENT", volume_id="kept\0other")
        d.call("NodeStageVolume", "UNIMPLEMENTED")
        for encoded in "ff", "0a05", "0801", "0a01ff":
            d.send("DeleteVolume", encoded)
            check(d.receive()[0] == "INVALID_ARGUMENT", "%s was accepted" % encoded)
        for asked, key in (capability(), "confirmed"), (block, "message"):
            reply = d.call("ValidateVolumeCapabilities", volume_id="kept", volume_capabilities=[asked])
            check(list(reply) == [key], reply)

        for volume in "missing", "..", "kept/data":
            d.publish(volume, "pod", expect="NOT_FOUND")
            d.unpublish(volume, "pod", "NOT_FOUND")
        d.publish("kept", "..", expect="INVALID_ARGUMENT")
        (d.dir / "elsewhere").mkdir()
        (d.dir / "link").symlink_to("elsewhere")
        d.publish("kept", "link", expect="INTERNAL")
        check(not mounts_below(str(d.dir)) and d.call("ListVolumes") == before, "a refused request had an effect")
        d.call("DeleteVolume", volume_id="kept") # no user remains


@test(shared=True)
def published_volume_has_a_size_and_survives_the_driver(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        a.create("web", MIB)
        here, there = a.publish("web", "a pod"), b.publish("web", "pod", readonly=True)
        check(write_error(here / "f", 2 * MIB) == errno.EDQUOT, "the size is not enforced")
        check(write_error(there / "g") == errno.EROFS, "a read-only volume is writable")
        for size in 4 * MIB, 2 * MIB:
            reply = b.call("ControllerExpandVolume", volume_id="web", capacity_range={"required_bytes": size})
            check(reply == {"capacity_bytes": str(4 * MIB)}, reply)
        a.crash()
        check(write_error(here / "f", 2 * MIB) == 0, "the volume did not grow")
        usage = b.call("NodeGetVolumeStats", volume_id="web", volume_path=str(there))["usage"]
        check(int(usage[0]["total"]) == 4 * MIB and 2 * MIB <= int(usage[0]["used"]) < 3 * MIB, usage)
        b.call("NodeGetVolumeStats", "NOT_FOUND", volume_id="web", volume_path=str(b.dir))
        check(int(b.call("GetCapacity")["available_capacity"]) > 4 * MIB, "no capacity")

        a.publish("web", "a pod")
        a.publish("web", "a pod", expect="ALREADY_EXISTS", readonly=True)
        a.publish("web", "a pod", expect="ALREADY_EXISTS", volume_capability=capability(mount_flags=["noexec"]))
        a.publish(a.create("we")["volume_id"], "a pod", expect="ALREADY_EXISTS")
        a.unpublish("we", "a pod", "FAILED_PRECONDITION")
        b.unpublish("web", "pod")
        with open(here / "f"):
            a.unpublish("web", "a pod", "INTERNAL")
        b.call("DeleteVolume", "FAILED_PRECONDITION", volume_id="web")
        for _ in range(2):
            a.unpublish("web", "a pod")
            check(not here.exists(), "the target remains")

        deep = a.dir.joinpath(*["d" * 200] * 10)
        deep.parent.mkdir(parents=True)
        check((a.publish("web", deep) / "f").stat().st_size == 2 * MIB, "the file is lost")
        a.unpublish("web", deep)
        b.call("DeleteVolume", volume_id="web")


@test(shared=True)
def snapshots_and_clones_outlive_their_source(c):
    with Driver(c, 1) as d:
        origin = d.create("o" * 100, 2 * MIB, ONCE)["volume_id"]
        file = d.publish(origin, "pod", ONCE) / "f"
        file.write_text("old")
        snapshots = {name: d.call("CreateSnapshot", name=name, source_volume_id=origin) for name in ("s", "/" * 128)}
        file.write_text("new")
        source = {"volume": {"id": origin}}
        d.create("clone", MIB, expect="OUT_OF_RANGE", volume_content_source=source)
        check(d.create("clone", 3 * MIB, volume_content_source=source)["content_source"] == source, "wrong source")
        check((d.publish("clone", "clone") / "f").read_text() == "new", "the clone differs")
        d.call("CreateSnapshot", "ALREADY_EXISTS", name="s", source_volume_id="clone")
        d.unpublish(origin, "pod")
        d.call("DeleteVolume", volume_id=origin)
        d.call("CreateSnapshot", "NOT_FOUND", name="t", source_volume_id=origin)
        page = d.call("ListSnapshots", source_volume_id=origin, max_entries=1)
        rest = d.call("ListSnapshots", source_volume_id=origin, starting_token=page["next_token"])
        check(sorted(page["entries"] + rest["entries"], key=str) == sorted(snapshots.values(), key=str), (page, rest))

        for k, (name, entry) in enumerate(snapshots.items()):
            snapshot, copy = entry["snapshot"]["snapshot_id"], "copy%d" % k
            source = {"snapshot": {"id": snapshot}}
            check(d.call("CreateSnapshot", name=name, source_volume_id=origin) == entry, "the snapshot changed")
            check(d.call("ListSnapshots", snapshot_id=snapshot) == {"entries": [entry]}, "the filter is ignored")
            for _ in range(2):
                check(d.create(copy, volume_content_source=source)["content_source"] == source, "wrong source")
                d.call("DeleteSnapshot", snapshot_id=snapshot)
            check((d.publish(copy, copy) / "f").read_text() == "old", "the copy differs")
            d.create("late", expect="NOT_FOUND", volume_content_source=source)


@test(shared=True)
def concurrent_snapshots_cannot_share_a_name(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        a.create("left")
        b.create("right")
        stalled = Path(c.mnt(3, "volumes/.work/n3.0123456789abcdef@race0")) # its host stopped before the last rename
        stalled.mkdir()
        for k, source in enumerate(["right"] * 3 + ["left"]):
            name = "race%d" % k
            a.send("CreateSnapshot", {"name": name, "source_volume_id": "left"})
            b.send("CreateSnapshot", {"name": name, "source_volume_id": source})
            statuses = sorted(d.receive()[0] for d in (a, b))
            check(statuses == ["OK" if source == "left" else "ALREADY_EXISTS", "OK"], statuses)
            stored = list(Path(c.mnt(3, "volumes/.snapshots")).glob("*@" + name))
            check(len(stored) == 1, stored)
        check(not stalled.exists(), "the stalled host could still store its snapshot")


@test()
def two_hosts_can_revoke_the_same_claims_on_a_snapshot_name(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        a.create("source")
        for k in range(5):
            for i in range(100):
                Path(c.mnt(3, "volumes/.work/n3.%08x%08x@race%d" % (k, i, k))).mkdir()
            for d in a, b:
                d.send("CreateSnapshot", {"name": "race%d" % k, "source_volume_id": "source"})
            statuses = [d.receive()[0] for d in (a, b)]
            check(statuses == ["OK", "OK"], statuses)


@test(shared=True)
def pages_omit_no_volume_while_others_are_deleted(c):
    with Driver(c, 1) as d:
        names, seen, page = [d.create("page%d" % k)["volume_id"] for k in range(7)], [], {"next_token": ""}
        while "next_token" in page:
            page = d.call("ListVolumes", max_entries=2, starting_token=page["next_token"])
            check(len(page["entries"]) <= 2, page)
            for name in {entry["volume"]["volume_id"] for entry in page["entries"]} & set(names):
                seen.append(name)
                d.call("DeleteVolume", volume_id=name)
        check(sorted(seen) == names, seen)
        for method in "ListVolumes", "ListSnapshots":
            d.call(method, "ABORTED", starting_token="7")
            d.call(method, "INVALID_ARGUMENT", max_entries=-1)


@test(shared=True)
def access_modes_limit_the_writers(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        a.create("once", mode=ONCE)
        a.publish("once", "first", ONCE)
        a.publish("once", "second", ONCE)
        b.publish("once", "pod", MANY, "FAILED_PRECONDITION")
        for name in "first", "second":
            b.publish("once", "pod", ONCE, "FAILED_PRECONDITION")
            check(write_error(a.dir / name / "f") == 0, "the owner cannot write")
            a.unpublish("once", name)
        check(write_error(b.publish("once", "pod", ONE_POD) / "f") == 0, "the volume did not move")
        b.publish("once", "other", ONE_POD, "FAILED_PRECONDITION")

        context = a.create("both", volume_capabilities=[capability(ONCE), capability(MANY)])["volume_context"]
        for target in [d.publish("both", "both", ONCE, volume_context=context) for d in (a, b)]:
            check(write_error(target / "f") == 0, "a volume with both access modes is not shared")


@test()
def repeated_publish_does_not_take_a_moved_volume_back(c):
    with Driver(c, 1) as a, Driver(c, 2) as b:
        a.create("db", mode=ONCE)
        old = a.publish("db", "pod", ONCE)
        check(write_error(old / "f", 1) == 0, "the owner cannot write")
        c.isolate(1)
        wait_until(lambda: b.attempt("NodePublishVolume", volume_id="db", target_path=str(b.dir / "pod"),
                                     volume_capability=capability(ONCE))[0] == "OK", 40, "the volume moves")
        check(write_error(b.dir / "pod/f", 2) == 0, "the new owner cannot write")
        c.heal()
        b.unpublish("db", "pod")
        a.crash()
        for name in "pod", "new":
            a.publish("db", name, ONCE, "FAILED_PRECONDITION")
        check(write_error(old / "f", 3) != 0, "the old pod can write")
        a.unpublish("db", "pod")
        file = a.publish("db", "new", ONCE) / "f"
        check(file.read_text() == "xx" and write_error(file) == 0, "the volume did not move back intact")


@test(nodes=1, verify=False)
def calls_fail_while_paxfs_hangs_or_is_not_mounted(c):
    with Driver(c, 1) as d, Driver(c, 1, timeout=2) as hasty:
        d.create("v")
        clients = [hasty, Client(hasty.socket)]
        clients[1].call("Probe")
        c.signal(1, signal.SIGSTOP)
        try:
            for client in clients:
                client.send("CreateVolume", {"name": "w", "volume_capabilities": [capability()]})
            replies = sorted(client.receive() for client in clients)
            check([status for status, _ in replies] == ["ABORTED", "UNAVAILABLE"], replies)
            hasty.publish("v", "pod", expect="UNAVAILABLE")
        finally:
            c.signal(1, signal.SIGCONT)
        clients[1].close()
        d.create("w")

        c.stop(1)
        check("mount" in d.call("Probe", "FAILED_PRECONDITION"), "the error does not name the cause")
        d.create("x", expect="UNAVAILABLE")
        d.call("DeleteVolume", "UNAVAILABLE", volume_id="v")
        d.call("DeleteSnapshot", "UNAVAILABLE", snapshot_id="v@s")
        check(not d.publish("v", "pod", expect="UNAVAILABLE").exists() and not os.listdir(c.mnt(1)),
              "the driver wrote to the local disk")
        c.start(1)
        check(write_error(d.publish("v", "pod") / "f") == 0, "the driver did not recover")


def is_greeted(uid):
    """Whether the driver in the working directory starts HTTP/2 with a client of this user."""
    with socket.socket(socket.AF_UNIX) as s:
        os.seteuid(uid)
        try:
            s.connect("csi.sock")
        finally:
            os.seteuid(0)
        return bool(s.recv(1))


@test(shared=True)
def sockets_are_for_root_and_follow_the_kubelet(c):
    with Driver(c, 1) as d:
        check("other driver" in run(*d.command, expect=1).output, "a second driver replaced the socket")
        registration = d.dir / "plugins_registry/paxfs.sock"
        for _ in range(2):
            registration.parent.mkdir()
            wait_until(registration.exists, 5, "the registration socket appears")
            check([os.stat(path).st_mode & 0o777 for path in (registration, d.socket)] == [0o600] * 2, "wrong mode")
            kubelet = Client(str(registration))
            check(kubelet.call("GetInfo")["endpoint"] == d.socket, "wrong endpoint")
            kubelet.close()
            registration.parent.rename(tempfile.mkdtemp(dir=d.dir))

        os.chdir(d.dir)
        os.chmod(".", 0o755)
        os.chmod(d.socket, 0o666)
        check(is_greeted(0) and not is_greeted(65534), "the driver does not check the client's user")
        idle = [socket.socket(socket.AF_UNIX) for _ in range(300)]
        for s in idle:
            s.connect(d.socket)
        idle[-1].sendall(b"GET / HTTP/1.1\r\n\r\n")
        while idle[-1].recv(100): # until the driver closes the connection
            pass
        wait_until(lambda: d.attempt("NodeGetInfo") == ["OK", {"node_id": "n1"}], 10, "the driver still replies")


@test(nodes=1)
def targets_recover_from_a_dead_mount_and_a_removed_volume(c):
    with Driver(c, 1) as d:
        d.create("v")
        check(write_error(d.publish("v", "pod") / "f") == 0, "the volume is not writable")
        run("umount", "--force", c.mnt(1)) # aborts the FUSE connection
        c.kill(1)
        c.start(1)
        check(write_error(d.dir / "pod/f") == errno.ENOTCONN, "the old mount still works")
        check((d.publish("v", "pod") / "f").read_text() == "x", "the target was not mounted again")

        run(PAXFS, "volume", "release", "v", "n1", "--state", c.state(1))
        d.call("DeleteVolume", volume_id="v")
        for status in "OK", "NOT_FOUND":
            d.unpublish("v", "pod", status)
            check(not (d.dir / "pod").exists(), "the target remains")
        run(PAXFS, "volume", "create", "v", "--state", c.state(1))
        d.unpublish("v", "pod")
