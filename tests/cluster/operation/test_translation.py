"""Hosts behind address translation: --advertise."""
import contextlib, ctypes, json, os, re, select

from cloud import Cloud
from harness import check, run, wait_until
from host_clusters import await_fine, host_test, root_of
from hosts import joining_lines

PUBLIC = ["192.0.2.%d:7600" % k for k in (1, 2, 3)]


def mount(hosts):
    for host in hosts:
        host.run("paxfs mount /srv/shared --update-fstab")


def write(host):
    host.run("echo hello >/srv/shared/file && sync -d /srv/shared/file")


def check_file(host):
    check(host.run("cat /srv/shared/file").output == "hello\n", "the file differs")


@contextlib.contextmanager
def cluster(c, count, spare=0):
    with Cloud(c, count + spare) as cloud:
        hosts = cloud.hosts[:count]
        lines = joining_lines(hosts[0].run("paxfs init --advertise 192.0.2.1").output)
        for k in range(2, count + 1):
            hosts[k - 1].run("%s --advertise 192.0.2.%d" % (lines[k - 2], k))
        mount(hosts)
        await_fine(hosts)
        write(hosts[0])
        yield cloud


def invite(host, arguments):
    return joining_lines(host.run("paxfs member " + arguments).output)[0]


def addresses(host):
    return [member["address"] for member in host.status()["members"]]


def await_addresses(hosts, expected):
    wait_until(lambda: all(addresses(host) == expected for host in hosts), 30, "the addresses are %s" % expected)


def check_doctor(host):
    """Each other member dials @host for this."""
    output = " ".join(host.run("paxfs doctor", expect=None).output.split())
    check("the daemon listens on %s:7600" % host.address in output and "cannot connect" not in output, output)


def await_lookups(host):
    """Returns when the daemon has handled a new result for its name: it starts the next lookup only then."""
    libc, in_close_nowrite = ctypes.CDLL(None), 0x10
    for _ in range(3): # the first one may have begun earlier
        with open(libc.inotify_init1(os.O_CLOEXEC), "rb") as events:
            path = os.fsencode(root_of(host) + "/etc/hosts")
            check(libc.inotify_add_watch(events.fileno(), path, in_close_nowrite) >= 0, "cannot watch /etc/hosts")
            check(select.select([events], [], [], 30)[0], "the daemon does not resolve its name")


def copy_state(original, clone):
    for path in "/var/lib/paxfs", "/etc/fstab":
        run("cp", "-aT", root_of(original) + path, root_of(clone) + path)


def await_unreached(host):
    wait_until(lambda: "no member can reach this host" in str(host.status()["reasons"]), 30, "the host reports it")
    check([reason["code"] for reason in host.status()["reasons"]] == ["address_lost"], host.status()["reasons"])


def advised_move(host):
    status = json.loads(host.run("paxfs status --json 2>/dev/null", expect=None).output)
    return re.search(r"paxfs member set-addr \S+( ADDR:PORT)? --advertise [\d.]+:\d+", str(status["reasons"]))[0]


@host_test
def three_hosts_form_a_cluster_by_their_public_addresses(c):
    with Cloud(c, 3) as cloud:
        first, second, third = hosts = cloud.hosts
        cloud.place(second, second.address, "192.0.2.2", 17600)
        cloud.place(third, "192.0.2.3", "192.0.2.3")
        check("--advertise" in first.run("paxfs init --listen 192.0.2.1", expect=1).output, "no remedy is named")
        for wrong in "--advertise 0.0.0.0", "--advertise 192.0.2.1:0", "--advertise 192.0.2.1 --listen 0.0.0.0":
            first.run("! paxfs init %s && test ! -e /var/lib/paxfs" % wrong)
        first.run("paxfs init")
        output = first.run("paxfs init --advertise 192.0.2.1").output
        third.run("paxfs init --state /root/state --advertise 192.0.2.8:17600")
        check("192.0.2.9:17600" in third.run("paxfs init --state /root/state --advertise 192.0.2.9", expect=1).output, "the port is lost")
        check("listening on 10.1.0.2:7600 (advertised as 192.0.2.1:7600)" in output, output)
        lines = joining_lines(output)
        output = second.run(lines[0] + " --advertise 192.0.2.1", expect=1).output
        check(PUBLIC[0] in output and "--advertise ADDR:PORT" in output, output)
        second.run(lines[0] + " --advertise 192.0.2.2:17600")
        third.run(lines[1])
        mount(hosts)
        await_fine(hosts)
        write(first)
        for host, again in (first, "paxfs init"), (second, lines[0]):
            host.run("paxfs stop && %s && mount -a" % again)
            check_file(host)
            status = host.status()
            check((status["listen"], status["http"]) == (host.address + ":7600", "127.0.0.1:7601"), status)
            await_fine(hosts)
        await_addresses(hosts, [PUBLIC[0], "192.0.2.2:17600", PUBLIC[2]])
        check_doctor(second)
        for host in first, third:
            check("--force" in host.run("paxfs member set-addr n2 " + PUBLIC[0], expect=1).output, "n1 was displaced")


@host_test
def a_forgotten_option_is_made_up_for_as_advised(c):
    with Cloud(c, 2) as cloud:
        first, second = hosts = cloud.hosts
        join = joining_lines(first.run("paxfs init --advertise 192.0.2.1").output)[0]
        second.run(join)
        for before in "true", "paxfs stop":
            second.run(before)
            output = second.run(join + " --advertise 192.0.2.2", expect=1).output
            check("paxfs member set-addr n2 --advertise 192.0.2.2" in output, output)
        second.run("paxfs start")
        wait_until(lambda: "set-addr NAME --advertise" in " ".join(second.run("paxfs doctor", expect=None).output.split()),
                   30, "doctor names the remedy")
        output = second.run(join + " --listen 10.2.0.2:7700", expect=1).output
        check("listens on 10.2.0.2:7600, so nothing was changed" in output, output)
        second.run("paxfs member set-addr n2 --advertise 192.0.2.2")
        await_addresses(hosts, PUBLIC[:2])
        second.run(join + " --advertise 192.0.2.2")
        for line in join + " --listen 10.2.0.2:7600", "paxfs member set-addr n2 --advertise 192.0.2.2":
            output = second.run(line + " >/dev/null").output
            check(not output, "cron would mail: " + output)
        check_doctor(second)


@host_test
def an_address_that_the_host_lacks_causes_a_warning(c):
    with Cloud(c, 1) as cloud:
        output = cloud.hosts[0].run("paxfs init --state /root/state --listen 192.0.2.1").output
        check("does not have the address " + PUBLIC[0] in output and "--advertise" in output, output)
        first, repeated = (cloud.hosts[0].run("paxfs init --state /root/other --listen 192.0.2.1 >/dev/null").output
                           for _ in range(2))
        check("does not have the address" in first and not repeated, first + repeated)


@host_test
def addresses_that_no_other_host_can_dial_are_refused_or_cause_a_warning(c):
    with cluster(c, 2, spare=1) as cloud:
        first, second, third = cloud.hosts
        for host in first, third:
            host.run("ip address add 10.99.0.1/24 dev lo")
        for wrong, cause in (("224.0.0.1", "multicast"), ("[ff02::1]", "multicast"), ("255.255.255.255", "broadcast"),
                             ("10.99.0.255", "broadcast"), ("192.0.2", "four decimal"), ("", "has no address"),
                             ("192.0.2.010:7600", "four decimal")):
            for host, command in (third, "init"), (first, "member set-addr n1"), (first, "member set-addr n2"):
                output = host.run("paxfs %s --advertise '%s'" % (command, wrong), expect=1).output
                check(cause in output, output)
        for host, command in ((third, "init --state /root/a --advertise 127.0.0.1"),
                              (third, "init --state /root/b --advertise 192.0.2.3 --listen 127.0.0.1"),
                              (first, "member set-addr n1 --advertise 127.0.0.1")):
            output = host.run("paxfs " + command).output
            check(output.count("is a loopback address") == 1, output)
        first.run("paxfs member set-addr n1 --advertise 192.0.2.1")
        await_addresses([first, second], PUBLIC[:2])
        check_doctor(first)

        third.run("paxfs init --listen 224.0.0.1 && paxfs member set-addr n1 --advertise 192.0.2.3")
        check(third.status()["listen"] == "10.3.0.2:7600", third.status())


@host_test
def founders_run_the_printed_commands(c):
    with Cloud(c, 3) as cloud:
        first, second, third = hosts = cloud.hosts
        cloud.place(third, "192.0.2.3", "192.0.2.3")
        init = "paxfs init --name n1 --cluster n1=%s,n2=%s,n3=%s" % tuple(PUBLIC)
        check("--advertise" in first.run(init, expect=1).output, "no remedy is named")
        check("in --cluster" in first.run(init + " --advertise 192.0.2.9", expect=1).output, "the list is ignored")
        lines = joining_lines(first.run(init + " --advertise 192.0.2.1").output)
        for host, line in list(zip((second, third), lines)) * 2:
            host.run(line)
        mount(hosts)
        await_fine(hosts)
        await_addresses(hosts, PUBLIC)
        third.run("test ! -e /var/lib/paxfs/local-address")


@host_test
def a_clone_does_not_displace_its_original_even_with_the_same_private_address(c):
    with cluster(c, 3, spare=1) as cloud:
        *hosts, clone = cloud.hosts
        original = hosts[2]
        original.run("paxfs stop")
        copy_state(original, clone)
        original.run("paxfs start")
        await_fine(hosts)
        pid = original.status()["node"]["pid"]

        output = " ".join(clone.run("mkdir -p /srv/shared && paxfs start").output.split())
        check("its address 10.3.0.2:7600" in output and "If this host is a clone of n3" in output, output)
        clone.run("timeout -s KILL 2 cat /srv/shared/file", expect=137)
        opened = clone.run("awk '$1 == \"Tcp:\" { print $6 }' /proc/net/snmp").output.split()
        check(opened == ["ActiveOpens", "0"], "the clone has opened connections: %s" % opened)

        cloud.hide(clone, original.address)
        await_unreached(clone)
        write(original)
        await_fine(hosts)
        check(original.status()["node"]["pid"] == pid and addresses(hosts[0]) == PUBLIC, "the original was displaced")
        original.run("paxfs restart")
        await_fine(hosts)


@host_test
def a_clone_with_the_same_private_address_does_not_take_the_place_of_a_stopped_original(c):
    with cluster(c, 3, spare=1) as cloud:
        *hosts, clone = cloud.hosts
        original = hosts[0]
        original.run("paxfs stop")
        copy_state(original, clone)
        cloud.hide(clone, original.address)
        for command in "mkdir -p /srv/shared && paxfs start", "kill -9 %(pid)s", "paxfs stop && paxfs start":
            pid = clone.status()["node"]["pid"] if "%" in command else None
            clone.run(command % {"pid": pid})
            wait_until(lambda: (clone.status().get("node") or {}).get("pid") not in (None, pid), 30, "the clone runs")
            await_unreached(clone)
            write(hosts[1])
            check(hosts[1].status()["health"] == "degraded", "the clone counts as n1")
        original.run("paxfs start")
        await_fine(hosts)
        check_file(original)
        await_unreached(clone)


@host_test
def a_clone_at_the_public_address_of_another_member_stays_silent(c):
    with cluster(c, 3, spare=1) as cloud:
        first, second, third, clone = cloud.hosts
        for host in first, third:
            host.run("paxfs stop")
        copy_state(first, clone)
        cloud.place(third, third.address, "192.0.2.13")
        cloud.place(clone, clone.address, "192.0.2.3")
        cloud.hide(clone, first.address)
        clone.run("mkdir -p /srv/shared && paxfs start")
        wait_until(lambda: "a different member is listening" in str(second.status()), 30, "n2 reaches the clone")
        await_unreached(clone)


@host_test
def translated_hosts_find_each_other_after_all_have_stopped(c):
    with cluster(c, 3) as cloud:
        first, second, third = hosts = cloud.hosts
        for host in hosts:
            host.run("paxfs stop")
        cloud.place(third, third.address, "192.0.2.13")
        for host in hosts:
            host.run("paxfs start")
        write(first)
        await_unreached(third)
        third.run("paxfs member set-addr n3 --advertise 192.0.2.13")
        await_fine(hosts)
        check_file(third)


@host_test
def all_public_addresses_change_while_the_hosts_are_stopped(c):
    with cluster(c, 3) as cloud:
        first = cloud.hosts[0]
        for k, host in enumerate(cloud.hosts, 1):
            host.run("paxfs stop")
            cloud.place(host, host.address, "192.0.2.1%d" % k)
        for host in cloud.hosts:
            host.run("paxfs start")
        check("set-addr n2 --advertise ADDR here" in str(first.status()["reasons"]), first.status()["reasons"])
        output = " ".join(first.run("paxfs member set-addr n1 --advertise 192.0.2.11", expect=1).output.split())
        check("on one of them: paxfs member set-addr n1 192.0.2.11:7600" in output, output)
        for k in 2, 3:
            first.run("paxfs member set-addr n%d --advertise 192.0.2.1%d" % (k, k), expect=None)
        await_addresses(cloud.hosts, ["192.0.2.1%d:7600" % k for k in (1, 2, 3)])
        await_fine(cloud.hosts)
        check_file(first)


@host_test
def a_translated_host_learns_that_it_was_removed_or_superseded(c):
    with cluster(c, 3) as cloud:
        first, second, third = cloud.hosts
        third.run("paxfs stop")
        first.run("paxfs member remove n3")
        third.run("paxfs start", expect=None)
        wait_until(lambda: "removed" in third.run("paxfs status", expect=None).output, 30, "n3 knows of its removal")

        for host in first, second:
            host.run("paxfs stop")
        first.run("paxfs recover --force-new-cluster --state /var/lib/paxfs && paxfs start")
        second.run("paxfs start", expect=None)
        wait_until(lambda: "recovered" in second.run("paxfs status", expect=None).output, 30, "n2 knows of the recovery")


@host_test
def the_public_and_the_private_address_change(c):
    with cluster(c, 3) as cloud:
        first, second, third = hosts = cloud.hosts

        def settle(public):
            await_addresses(hosts, [PUBLIC[0], public, PUBLIC[2]])
            await_fine(hosts)
            check_doctor(second)
            second.run("paxfs restart")
            check_file(second)
        output = first.run("paxfs member set-addr n2 10.2.0.3:7600 --advertise 192.0.2.2", expect=1).output
        check("on that host" in output, output)
        second.run("paxfs member set-addr n2 10.2.0.99:7600 --advertise 192.0.2.2", expect=1)
        settle(PUBLIC[1])

        cloud.place(second, "10.2.0.2", "192.0.2.12")
        second.run("paxfs member set-addr n2 --advertise 192.0.2.12")
        settle("192.0.2.12:7600")
        cloud.place(second, "10.2.0.2", "192.0.2.22", 17600)
        first.run("paxfs member set-addr n2 --advertise 192.0.2.22:17600")
        settle("192.0.2.22:17600")
        for host, public, local in ((first, "192.0.2.23", ""), (second, "192.0.2.24", ""),
                                    (second, "192.0.2.22", "10.2.0.2:7600")):
            cloud.place(second, "10.2.0.2", public, 17600)
            host.run("paxfs member set-addr n2 %s --advertise %s" % (local, public))
            settle(public + ":17600")

        for private, before, after in (("10.2.0.3", "true", "true"), ("10.2.0.4", "paxfs stop", "true"),
                                       ("10.2.0.5", "paxfs stop", "paxfs start")):
            second.run(before)
            cloud.place(second, private, "192.0.2.22", 17600)
            second.run(after)
            second.run(advised_move(second).replace("ADDR:PORT", private + ":7600"))
            settle("192.0.2.22:17600")

        second.run("paxfs stop")
        cloud.place(second, "10.2.0.6", "192.0.2.32")
        second.run("paxfs member set-addr n2 --advertise 192.0.2.32:7600")
        settle("192.0.2.32:7600")


@host_test
def a_translation_ends_and_begins_again(c):
    with cluster(c, 3) as cloud:
        first, second, third = hosts = cloud.hosts
        for ender in second, first:
            cloud.place(second, "10.2.0.2", "10.2.0.2")
            ender.run("paxfs member set-addr n2 10.2.0.2:7600")
            await_addresses(hosts, [PUBLIC[0], "10.2.0.2:7600", PUBLIC[2]])
            second.run("test ! -e /var/lib/paxfs/local-address")
            await_fine(hosts)

            cloud.place(second, "10.2.0.2", "192.0.2.2")
            first.run("paxfs member set-addr n2 " + PUBLIC[1])
            wait_until(lambda: "listen_failed" in str(second.status()["reasons"]), 30, "the address is reported")
            second.run(advised_move(second))
            await_fine(hosts)
            second.run("paxfs restart")

        third.run("paxfs stop && echo damaged >/var/lib/paxfs/local-address && paxfs start")
        check(third.status()["reasons"][0]["code"] == "address_lost", third.status())
        third.run("paxfs member set-addr n3 --advertise 192.0.2.3")
        await_fine(hosts)


@host_test
def a_refused_address_leaves_the_listener_where_it_was(c):
    with cluster(c, 3) as cloud:
        first, second, third = hosts = cloud.hosts
        note, move = "/var/lib/paxfs/local-address", "paxfs member set-addr n2 10.2.0.2:7700 --advertise "

        def check_refused():
            before = second.run("cat " + note, expect=None).output
            check("another member has that address" in second.run(move + PUBLIC[0], expect=1).output, "no refusal")
            check(second.status()["listen"] == "10.2.0.2:7600", "the listener has moved")
            check(second.run("cat " + note, expect=None).output == before, "the local address has changed")
            check_doctor(second)
        check_refused()
        second.run("cp %s /root/note" % note)
        cloud.place(second, "10.2.0.2", "10.2.0.2")
        second.run("paxfs member set-addr n2 10.2.0.2:7600")
        await_fine(hosts)
        check_refused()

        # As after a crash between the end of a translation and the removal of the file.
        second.run("paxfs stop && cp /root/note %s && paxfs start && test ! -e %s" % (note, note))

        for host in first, third:
            host.run("paxfs stop")
        output = " ".join(second.run(move + "192.0.2.12:7600", expect=1).output.split())
        check("listener has moved to 10.2.0.2:7700" in output and "set-addr n2 192.0.2.12:7600" in output, output)
        check(second.status()["listen"] == "10.2.0.2:7700", "the listener has moved back")


@host_test
def a_host_follows_its_advertised_name_but_not_to_its_private_address(c):
    with cluster(c, 2, spare=1) as cloud:
        first, second, third = hosts = cloud.hosts
        third.run("echo 192.0.2.3 web3 >/etc/hosts && " + invite(first, "add n3") + " --advertise web3")
        mount([third])
        await_fine(hosts)
        third.run("echo 10.3.0.2 web3 >/etc/hosts")
        await_lookups(third)
        check(addresses(first) == PUBLIC, addresses(first))

        third.run("ip address flush dev eth0")
        third.address = None
        await_lookups(third)
        cloud.place(third, "10.3.0.2", "192.0.2.3")
        write(third)
        check("event=looked_up" not in third.run("cat /var/lib/paxfs/paxfsd.log").output, "n3 took its private address")
        third.run("test -e /var/lib/paxfs/local-address")
        check(addresses(third) == PUBLIC, addresses(third))

        cloud.place(third, third.address, "192.0.2.13")
        third.run("echo 192.0.2.13 web3 >/etc/hosts")
        await_addresses(hosts, PUBLIC[:2] + ["192.0.2.13:7600"])
        await_fine(hosts)
        check_doctor(third)

        third.run("paxfs stop")
        cloud.place(third, third.address, "192.0.2.23")
        third.run("echo 192.0.2.23 web3 >/etc/hosts && paxfs start")
        await_addresses(hosts, PUBLIC[:2] + ["192.0.2.23:7600"])
        await_fine(hosts)


@host_test
def a_host_rejoins_is_replaced_recovered_and_restored(c):
    with cluster(c, 3, spare=1) as cloud:
        first, second, third, fourth = cloud.hosts
        former = first.status()["members"][1]["node_id"]
        second.run("paxfs stop && rm -r /var/lib/paxfs/wal && paxfs start")
        wait_until(lambda: former not in str(first.status()["members"]), 60, "n2 has a new node ID")
        await_fine([first, second, third])
        check(sorted(addresses(first)) == PUBLIC, addresses(first))
        check_file(second)

        third.run("paxfs stop && rm -r /var/lib/paxfs")
        fourth.run(invite(first, "replace n3 n4") + " --advertise 192.0.2.4")
        mount([fourth])
        await_fine([first, second, fourth])

        for host in first, second, fourth:
            host.run("paxfs stop")
        second.run("paxfs recover --force-new-cluster --state /var/lib/paxfs && paxfs start")
        third.run(invite(second, "add n3") + " --advertise 192.0.2.3 && paxfs start")
        await_fine([second, third])
        check_file(third)
        check(addresses(second) == PUBLIC[1:], addresses(second))

        third.run("paxfs backup /root/backup && paxfs stop && rm -r /var/lib/paxfs")
        second.run("paxfs stop && rm -r /var/lib/paxfs")
        third.run("paxfs restore /root/backup --new-cluster --advertise 192.0.2.3 && paxfs start")
        second.run(invite(third, "add n2") + " --advertise 192.0.2.2 && paxfs start")
        await_fine([second, third])
        check_file(second)


@host_test
def an_arbiter_and_a_light_member_join_and_move(c):
    with cluster(c, 2, spare=2) as cloud:
        first, second, arbiter, light = cloud.hosts
        arbiter.run(invite(first, "remove n3 && paxfs member add n3 --arbiter") + " --advertise 192.0.2.3")
        await_fine([first, second, arbiter])
        light.run(invite(first, "add n4 --light") + " --advertise 192.0.2.4")
        mount([light])
        check_file(light)

        cloud.place(arbiter, "10.3.0.3", "192.0.2.13")
        output = arbiter.run("paxfs member set-addr n3 --advertise 192.0.2.13").output
        first.run(re.search("run on one of them: (.*)", output)[1])
        cloud.place(light, "10.4.0.3", "192.0.2.14")
        light.run("paxfs member set-addr n4 --advertise 192.0.2.14")
        await_addresses(cloud.hosts, PUBLIC[:2] + ["192.0.2.13:7600", "192.0.2.14:7600"])
        for host in arbiter, light:
            host.run("paxfs restart")
            wait_until(lambda: host.status()["health"] == "fine", 60, "the host is fine")
        check_file(light)
