"""Hosts that get new addresses, are cloned or reinstalled, move their state directories, or rotate their logs."""
import os, re

from harness import PAXFS, REPOSITORY, check, run, test, wait_until
from host_clusters import await_fine, cluster, found, host_test, root_of
from hosts import Network, joining_lines


def set_address(host, address):
    host.run("ip address flush dev eth0 && ip address add %s/24 dev eth0" % address)


def forget_neighbors(hosts):
    for host in hosts:
        host.run("ip neighbor flush all")


@host_test
def a_clone_is_told_how_to_join_and_cannot_take_the_place_of_its_original(c):
    with cluster(c, 3, spare=1) as (first, second, original, clone):
        original.run("paxfs stop")
        for path in "/var/lib/paxfs", "/etc/fstab":
            run("cp", "-aT", root_of(original) + path, root_of(clone) + path)
        original.run("paxfs start")
        await_fine([first, second, original])
        for command, code in (("paxfs status", 3), ("paxfs start", 1), ("mkdir -p /srv/shared && paxfs start", 1),
                              ("paxfs status", 2)):
            output = " ".join(clone.run(command, expect=code).output.split())
            check("If this host is a clone of n3" in output and "paxfs member add NEW" in output, output)
        clone.run("timeout -s KILL 2 cat /srv/shared/file", expect=137)
        opened = clone.run("awk '$1 == \"Tcp:\" { print $6 }' /proc/net/snmp").output.split()
        check(opened == ["ActiveOpens", "0"], "the clone has opened connections: %s" % opened)
        output = clone.run("paxfs member set-addr n3 10.0.0.4:7600", expect=1).output
        check("outdated copy or a clone" in output and "run on one of them" not in output, output)
        check(original.run("cat /srv/shared/file").output == "hello\n", "the original has lost its mount")

        clone.run("mv /var/lib/paxfs /var/lib/paxfs.old && mkdir -p /srv/shared")
        clone.run(joining_lines(first.run("paxfs member add n4").output)[0] + " && paxfs start")
        await_fine([first, second, original, clone])
        check(clone.run("cat /srv/shared/file").output == "hello\n", "the clone lacks the file")


@host_test
def a_host_mounts_before_it_has_its_address_and_works_when_the_address_arrives(c):
    with cluster(c, 3) as hosts:
        late = hosts[1]
        late.run("paxfs config set http 10.0.0.2:7700 && paxfs stop && ip address flush dev eth0")
        late.run("mount /srv/shared")
        check([reason["code"] for reason in late.status()["reasons"]] == ["address_lost", "http_failed"], late.status())
        late.run("paxfs restart && (cat /srv/shared/file >/tmp/read 2>&1 </dev/null &)")
        wait_until(lambda: late.status()["mount"]["waiting"], 10, "the read waits")
        set_address(late, "10.0.0.2")
        wait_until(lambda: late.run("cat /tmp/read").output == "hello\n", 20, "the read returns")
        await_fine(hosts)
        wait_until(lambda: not late.status()["reasons"], 10, "the status page is served")


@host_test
def start_and_mount_fail_if_the_address_has_changed_but_not_if_it_is_late(c):
    with cluster(c, 2) as (first, second):
        second.run("paxfs stop")
        set_address(second, "10.0.1.2") # another network, as before a VPN is up
        second.run("paxfs start && paxfs mount /srv/shared && paxfs stop")
        set_address(second, "10.0.0.12")
        for command, code in ("paxfs start", 1), ("paxfs start", 1), ("paxfs stop && paxfs mount /srv/shared", 32):
            output = second.run(command, expect=code).output
            check("cannot listen on 10.0.0.2:7600" in output, output)
        second.run("paxfs stop; paxfs start || paxfs member set-addr n2 10.0.0.12:7600")
        check(second.run("cat /srv/shared/file").output == "hello\n", "the host has not returned")
        check("10.0.0.12:7600" in first.run("paxfs member ls").output, "the address is not registered")
        second.run("paxfs start")


@host_test
def start_fails_if_an_ipv6_address_has_changed_but_not_if_it_is_tentative(c):
    with Network(c, 1) as network:
        host, = network.hosts
        host.run("ip address add fd00::1/64 dev eth0 nodad")
        found([host], "--listen '[fd00::1]:7600'")
        host.run("paxfs stop && ip address del fd00::1/64 dev eth0 && ip address add fd00::2/128 dev eth0 nodad")
        host.run("paxfs start", expect=1)
        host.run("echo 1000 >/proc/sys/net/ipv6/conf/eth0/dad_transmits && ip address add fd00::1/64 dev eth0")
        check("address_lost" in host.run("paxfs start").output, "the address is not tentative")
        host.run("ip address del fd00::1/64 dev eth0; paxfs start || paxfs member set-addr n1 '[fd00::2]:7600'")
        host.run("touch /srv/shared/moved")


@host_test
def an_option_ends_when_it_is_removed_from_fstab_again(c):
    with cluster(c, 1) as (host,):
        host.run("paxfs umount /srv/shared && paxfs mount /srv/shared -o noexec --update-fstab")
        host.run("sed -i 's/noexec/defaults/' /etc/fstab && ! grep noexec /etc/fstab && paxfs stop && paxfs start")
        check("noexec" not in host.run("grep /srv/shared /proc/mounts").output, "the option was kept")


@host_test
def any_entry_of_a_state_directory_in_fstab_may_be_the_mounted_one(c):
    with cluster(c, 1) as (host,):
        host.run("mkdir /srv/first && echo '/var/lib/paxfs /srv/first paxfs _netdev 0 0' >/etc/fstab")
        wait_until(lambda: host.status()["health"] == "degraded", 10, "the unlisted mount is reported")
        host.run("echo '/var/lib/paxfs /srv/shared paxfs _netdev 0 0' >>/etc/fstab")
        await_fine([host])
        check("/srv/shared is mounted" in host.run("paxfs start").output, "start has chosen the first entry")

        host.run("paxfs stop && mv /var/lib/paxfs /mnt/state && sed -i 's,/var/lib/paxfs,/mnt/state,' /etc/fstab")
        host.run("paxfs start && cat /srv/first/file")


@host_test
def a_sole_voter_without_its_address_accepts_no_change_and_waits_for_its_port(c):
    with cluster(c, 1) as (host,):
        host.run("paxfs stop && ip address flush dev eth0 && paxfs start")
        host.run("timeout -s KILL 2 mkdir /srv/shared/new", expect=137)
        with host.socket() as occupant:
            occupant.bind(("0.0.0.0", 7600))
            occupant.listen()
            set_address(host, "10.0.0.1")
            wait_until(lambda: "listen_failed" in str(host.status()["reasons"]), 10, "the port is reported")
        check(host.run("cat /srv/shared/file").output == "hello\n", "the file is missing")

        host.run("paxfs stop && ip address flush dev eth0 && ip address add 10.0.0.11/24 dev eth0")
        host.run("paxfs start", expect=1)
        host.run("paxfs init --listen 10.0.0.11 && touch /srv/shared/moved")


@host_test
def a_first_start_with_an_address_that_the_host_lacks_fails(c):
    with Network(c, 1) as network:
        output = network.hosts[0].run("paxfs init --listen 10.0.0.99", expect=1).output
        check("cannot listen on 10.0.0.99:7600" in output, output)


@host_test
def two_hosts_exchange_their_addresses(c):
    with cluster(c, 3) as hosts:
        output = hosts[0].run("paxfs member set-addr n2 10.0.0.3:7600", expect=1).output
        check("n3 is running at 10.0.0.3:7600" in output and "--force" in output, output)
        for host, address in (hosts[1], "10.0.0.3"), (hosts[2], "10.0.0.2"):
            host.run("paxfs stop")
            set_address(host, address)
        forget_neighbors(hosts)
        hosts[1].run("paxfs member set-addr n2 10.0.0.3:7600")
        hosts[2].run("paxfs member set-addr n3 10.0.0.2:7600")
        await_fine(hosts)
        check([m["address"] for m in hosts[0].status()["members"]] == ["10.0.0.%d:7600" % k for k in (1, 3, 2)],
              "the addresses are not registered")


@host_test
def all_hosts_rotate_their_addresses(c):
    with cluster(c, 3) as hosts:
        addresses = "10.0.0.2", "10.0.0.3", "10.0.0.1"
        for host in hosts:
            host.run("paxfs stop")
        for host, address in zip(hosts, addresses):
            set_address(host, address)
        for k in 1, 2, 3:
            hosts[k - 1].run("paxfs member set-addr n%d %s:7600" % (k, addresses[k - 1]))
        for k in 2, 3:
            hosts[0].run("paxfs member set-addr n%d %s:7600" % (k, addresses[k - 1]), expect=None)
        await_fine(hosts)
        check([m["address"] for m in hosts[1].status()["members"]] == [a + ":7600" for a in addresses],
              "the addresses are not registered")


@host_test
def a_host_whose_name_resolves_to_loopback_rejoins_when_its_address_returns(c):
    with Network(c, 3) as network:
        hosts = network.hosts
        for host in hosts:
            host.run("printf '10.0.0.%d web%d\\n' 1 1 2 2 3 3 >/etc/hosts")
        found(hosts, "--listen web{}")
        hosts[2].run("sed -i 's/10.0.0.3 web3/127.0.1.1 web3/' /etc/hosts && ip address flush dev eth0")
        hosts[2].run("sleep 7") # two lookups
        hosts[2].run("paxfs stop")
        check("address_lost" in hosts[2].run("paxfs start").output, "the host has moved to the loopback address")
        set_address(hosts[2], "10.0.0.3")
        hosts[2].run("paxfs start")
        await_fine(hosts)
        log = hosts[2].run("cat /var/lib/paxfs/paxfsd.log").output
        check("127.0.1.1" not in log, log)


def procedure(heading, page="OPERATING.md"):
    with open(os.path.join(REPOSITORY, "docs", page)) as f:
        return f.read().split("\n### %s\n" % heading)[1].split("```")[1].removeprefix("sh\n")


@host_test
def commands_and_backups_follow_a_moved_state_directory(c):
    with cluster(c, 3) as hosts:
        for host in hosts[:2]:
            host.run("mkdir -p /mnt/large && paxfs backup init /mnt/backup && paxfs backup run /mnt/backup")
        hosts[0].run("paxfs stop && mv /var/lib/paxfs /mnt/state && paxfs mount /mnt/state /srv/shared --update-fstab")
        hosts[1].run("set -e\n" + procedure("Moving the state directory"))
        for host in hosts[:2]:
            await_fine(hosts)
            output = host.run("paxfs backup run /mnt/backup && paxfs status && paxfs stop && paxfs start").output
            check("several" not in output, output)
            check(host.run("cat /srv/shared/file").output == "hello\n", "not mounted")
        hosts[1].run("mkdir /mnt/large/second\n" + procedure("Moving the state directory").replace("large/", "large/second/"))
        await_fine(hosts)
        hosts[1].run("paxfs umount /srv/shared")
        wait_until(lambda: "mount_missing" in hosts[1].run("paxfs status", expect=None).output, 10,
                   "the missing mount is reported through the link")
        hosts[1].run("paxfs stop")
        check("outdated copy" in hosts[1].run("paxfs start --state /var/lib/paxfs.old", expect=1).output,
              "the old directory is usable")
        hosts[1].run("mv /mnt/large /mnt/away")
        for command in "paxfs start", "paxfs mount /srv/shared":
            output = hosts[1].run(command, expect=None).output
            check("mount the disk" in output and "paxfs init" not in output, output)


@host_test
def a_reinstalled_cluster_has_a_new_identity_and_keeps_the_backups_of_the_old_one(c):
    with cluster(c, 2) as hosts:
        hosts[0].run("paxfs backup init /mnt/backup --keep last=1 && paxfs backup run /mnt/backup")
        before, backups = hosts[0].status()["cluster_id"], hosts[0].run("ls /mnt/backup").output
        for host in hosts:
            host.run("paxfs stop && rm -r /var/lib/paxfs")
        found(hosts)
        check(hosts[0].status()["cluster_id"] != before, "the cluster has the same ID")
        for verb in "run", "init --state /var/lib/paxfs":
            output = hosts[0].run("paxfs backup %s /mnt/backup" % verb, expect=1).output
            check("has the backups of cluster " + before in output, output)
        check(hosts[0].run("ls /mnt/backup").output == backups, "the backups have changed")


@test()
def founders_with_the_same_member_list_and_key_get_a_new_identity_each_time(c):
    def identity():
        ids = {c.status(k)["cluster_id"] for k in (1, 2, 3)}
        check(len(ids) == 1, "the founders have different IDs: %s" % ids)
        return ids
    first = identity()
    for k in 1, 2, 3:
        c.stop(k)
        c.start(k)
    check(identity() == first, "a restart has changed the ID")
    with open(c.state(1, "keys")) as f:
        key = re.search("[0-9a-f]{64}", f.read())[0]
    members = ",".join("n%d=127.0.0.%d:%d" % (k, k, c.port) for k in (1, 2, 3))
    for k in 1, 2, 3:
        c.stop(k)
        os.rename(c.state(k), c.state(k) + ".old")
        run(PAXFS, "init", "--state", c.state(k), "--name", "n%d" % k, "--cluster", members, "--key", key)
    c.up()
    check(identity() != first, "the second cluster has the same ID")


@host_test
def the_log_continues_in_a_new_file_after_logrotate(c):
    with cluster(c, 2) as (first, second):
        rules = procedure("Log rotation", "reference/platforms.md")
        second.run("cat >/etc/logrotate.d/paxfs <<'END'\n%sEND" % rules)
        for action in "true", "paxfs restart":
            second.run("logrotate --force --state /run/rotated /etc/logrotate.d/paxfs && " + action)
            first.run("paxfs stop")
            wait_until(lambda: "event=peer_down" in second.run("cat /var/lib/paxfs/paxfsd.log", expect=None).output,
                       5, "the event is in the new file")
            first.run("paxfs start")
            await_fine([first, second])
        files = second.run("readlink /proc/$(pidof paxfsd)/fd/2 /proc/$(pidof paxfs-holder)/fd/2").output
        check(files == "/var/lib/paxfs/paxfsd.log\n" * 2, files)
