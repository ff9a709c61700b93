"""An engine removes a volume only when no other host has it in use or on record."""
import concurrent.futures, os, shutil

from csi_driver import Driver
from docker_client import PODMAN, PODMAN_ID, Plugin
from harness import check, run, test
from releases import COMPAT, LAST, up_with_old_host
from volumes import Service, data, equal, files, refused, removed, volume, write


def use(plugin, name):
    """A container runs, and stops."""
    equal(write(os.path.join(plugin.call("Mount", Name=name, ID="container")["Mountpoint"], "table")), 0)
    plugin.call("Unmount", Name=name, ID="container")


def check_kept(c, plugin, name, hosts):
    error = plugin.attempt("Remove", PODMAN, Name=name)["Err"]
    check("container on %s may need it" % hosts in error and "paxfs volume remove " + name in error, "reply: " + error)
    check(os.path.isdir(data(c, 1, name)), name + " was removed")


def check_removed(c, plugin, name):
    plugin.call("Remove", PODMAN, Name=name)
    check(name in removed(c) and not os.path.exists(data(c, 1, name)), name + " was not removed")


@test(shared=True)
def a_prune_spares_the_volume_of_a_stopped_container_on_another_host(c):
    with Plugin(c, 1) as one, Plugin(c, 2) as two:
        for plugin, name in (one, "db"), (two, "scratch"):
            plugin.call("Create", Name=name)
            use(plugin, name)
        for _ in range(2):
            check_kept(c, two, "db", "host n1")
        equal(files(data(c, 1, "db")), {"table": b"x"})
        check_removed(c, two, "scratch")
        check_removed(c, one, "db")
        volume(c, 3, "undelete", "db")
        check_kept(c, two, "db", "host n1")


@test(shared=True)
def the_last_host_on_record_removes_a_volume(c):
    with Plugin(c, 1) as one, Plugin(c, 2) as two, Plugin(c, 3) as three:
        volume(c, 3, "create", "site")
        use(one, "site")
        two.call("Mount", Name="site", ID=PODMAN_ID)
        for plugin in one, two:
            check("in use on host n2" in plugin.attempt("Remove", Name="site")["Err"], "a running user is not named")
        two.call("Unmount", Name="site", ID=PODMAN_ID)
        check_kept(c, three, "site", "host n2")
        use(three, "site")
        check_kept(c, two, "site", "host n3")
        check_removed(c, three, "site")


@test(shared=True)
def a_container_that_fails_to_start_puts_its_host_on_record(c):
    with Plugin(c, 1) as one, Plugin(c, 2) as two:
        one.call("Create", Name="single", Opts={"exclusive": "true"})
        one.call("Mount", Name="single", ID=PODMAN_ID)
        check(two.attempt("Mount", Name="single", ID="waiting")["Err"], "two hosts can write")
        one.call("Unmount", Name="single", ID=PODMAN_ID)
        check_kept(c, one, "single", "host n2")


@test(shared=True)
def the_command_and_the_driver_remove_a_volume_for_all_hosts(c):
    with Plugin(c, 1) as plugin, Driver(c, 2) as driver:
        for name in "by-command", "by-driver":
            driver.create(name)
            check_kept(c, plugin, name, "host n2")
            use(plugin, name)
        volume(c, 3, "remove", "by-command")
        driver.call("DeleteVolume", volume_id="by-driver")
        check({"by-command", "by-driver"} <= set(removed(c)), str(removed(c)))


@test(shared=True)
def hosts_that_remove_a_volume_at_the_same_moment_remove_it_once(c):
    with Plugin(c, 1) as one, Plugin(c, 2) as two, concurrent.futures.ThreadPoolExecutor(2) as pool:
        for name in ["together%d" % i for i in range(10)]:
            one.call("Create", Name=name)
            use(two, name)
            errors = list(pool.map(lambda plugin: plugin.attempt("Remove", Name=name)["Err"], (one, two)))
            check("" in errors and all("may need it" in error for error in errors if error), str(errors))
            equal(removed(c).count(name), 1)


@test(shared=True)
def a_delayed_removal_spares_a_volume_that_another_host_has_used_meanwhile(c):
    with Service(c, 1) as remover, Plugin(c, 2) as two:
        remover.expect("ok", "create late")
        with remover.paused_before("renameat2", "remove_if_last late"):
            use(two, "late")
        equal(remover.reply(), "in_use")
        equal(files(data(c, 1, "late")), {"table": b"x"})


@test()
def a_host_stays_on_record_until_it_is_released_or_removed(c):
    with Plugin(c, 1) as one:
        for name in "before", "joined", "released", "left":
            one.call("Create", Name=name)
        k = c.add()
        with Plugin(c, k) as new:
            for name in "joined", "released", "left":
                use(new, name)
        check_removed(c, one, "before")
        c.stop(k)
        for name in "joined", "released", "left":
            check_kept(c, one, name, "host n%d" % k)
        volume(c, 1, "release", "released", "n%d" % k)
        refused(c, 1, "does not use it", "release", "released", "n%d" % k)
        check_removed(c, one, "released")
        c.start(k)
        c.dev("remove", "n%d" % k, timeout=150)
        check_removed(c, one, "left")


@test(up=False)
def every_host_has_a_volume_of_the_last_release_on_record(c):
    up_with_old_host(c).command(3, "volume", "create", "old")
    with Plugin(c, 1) as one, Plugin(c, 2) as two:
        use(two, "old")
        check_kept(c, two, "old", "hosts n1, n3")
        volume(c, 1, "release", "old", "n3")
        check_kept(c, two, "old", "host n1")
        check_removed(c, one, "old")


@test(up=False)
def a_plugin_of_the_last_release_puts_its_host_on_record(c):
    previous = run(os.path.join(COMPAT, "build"), LAST, "paxfs-docker", timeout=100).output.splitlines()[-1]
    up_with_old_host(c, 1)
    with Plugin(c, 1, programs=previous) as old, Plugin(c, 2) as new:
        new.call("Create", Name="mixed")
        use(old, "mixed")
        check_kept(c, new, "mixed", "host n1")
        equal(old.call("Get", Name="mixed")["Volume"]["Status"]["hosts"], [])
        check_removed(c, old, "mixed")


@test(up=False)
def without_its_list_of_hosts_a_volume_is_kept_for_each_host_but_an_arbiter(c):
    c.with_arbiter().up()
    with Plugin(c, 1) as one:
        one.call("Create", Name="unlisted")
        for directory in "hosts", "users":
            shutil.rmtree(c.mnt(1, "volumes", "unlisted", directory))
        use(one, "unlisted")
        check_kept(c, one, "unlisted", "host n2")
