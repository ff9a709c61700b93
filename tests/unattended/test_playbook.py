"""Follow docs/AUTOMATION.md with Ansible, over ssh and sudo, on machines with systemd.

Needs ansible-core, openssh-server and sudo."""
import json, shlex

from harness import CONSECUTIVE, check, test, wait_until
from machines import run_on_all, writing
from packages import archive_path
from playbook_site import APPLY, CREATE, ERASE, INVENTORY, REPLACE, UPGRADE, USER_DATA, site

STEPS = CONSECUTIVE


def start_cloud_init(site, host):
    """Perform the two sections of the user data. cloud-init itself does not run."""
    text = USER_DATA.replace("--name web1", "--name web%d" % (site.hosts.index(host) + 1))
    convert = "import json, sys, yaml; print(json.dumps(yaml.safe_load(sys.argv[1])))" # Ansible's Python has yaml
    data = json.loads(site.controller.run(shlex.join(["python3", "-c", convert, text])).output)
    for entry in data["write_files"]:
        host.run("echo %s | install -m %s /dev/stdin %s"
                 % (entry["content"].replace("KEY", site.key), entry["permissions"], entry["path"]))
    return host.start("\n".join(["set -e"] + data["runcmd"]))


@test(needs=site, limit=600)
def a_cluster_is_created_only_on_request_with_all_hosts_and_a_key(site):
    check(not site.play(APPLY, "No host of this run is a member"), "a host was changed")
    check(not site.play(CREATE + " --limit web1,web2", "No host of this run is a member"), "a host was changed")
    site.controller.run("mv paxfs.key moved")
    site.play(CREATE, "could not locate file")
    site.controller.run("mv moved paxfs.key")


@test(needs=site, limit=600)
def the_playbook_creates_a_cluster_and_a_second_run_changes_nothing(site):
    check(site.play(CREATE) == ["web1", "web2", "web3"], "a host reports no change")
    site.hosts[0].run("echo kept >/srv/shared/file")
    site.check_cluster()
    check(not site.play(CREATE), "the second run reports a change")


@test(needs=site, limit=600)
def a_missing_state_disk_or_a_stopped_daemon_replaces_no_member(site):
    members, both = site.members(), REPLACE + " -e paxfs_create=true"
    run_on_all(site.hosts, "paxfs stop && mv /var/lib/paxfs /var/lib/disk && mkdir /var/lib/paxfs")
    check(not site.play(both, "mount its disk"), "a host was changed")
    run_on_all(site.hosts, "mv -T /var/lib/disk /var/lib/paxfs")
    site.play(both)
    site.check_cluster()
    check(site.members() == members, "the members have changed")


@test(needs=site, limit=600)
def a_reinstalled_first_host_creates_no_cluster_and_removes_no_member(site):
    first, members = site.hosts[0], site.members()
    first.run("paxfs keys rotate && %s && dpkg --purge paxfs" % ERASE)
    site.play(CREATE + " --limit web1", "No host of this run is a member")
    site.controller.run("sed '/^web[23]/s/$/ ansible_port=23/' inventory >closed")
    site.play(CREATE.replace("inventory", "closed"), "UNREACHABLE")
    site.play(CREATE, "add -e paxfs_replace=web1")
    first.run("test ! -e /var/lib/paxfs/config")
    check(site.members() == members, "the members have changed")


@test(needs=site, limit=600)
def a_host_in_another_cluster_is_refused(site):
    members = site.members()
    site.hosts[0].run("paxfs init --name web1 --cluster web1=10.0.0.1,web2=10.0.0.2,web3=10.0.0.3")
    site.play(REPLACE, "paxfs init has run on this host")
    check(site.members() == members, "the members have changed")
    site.hosts[0].run(ERASE)
    site.hosts[0].run("paxfs init --name web1")
    check(not site.play(REPLACE, "Report a failure of paxfs init"), "a host was changed")
    site.hosts[0].run(ERASE)


@test(needs=site, limit=600)
def the_first_host_is_replaced_once_after_a_key_rotation(site):
    before = site.members()
    check(site.play(REPLACE) == ["web1"], "the wrong hosts were changed")
    site.check_cluster()
    after = site.members()
    check([name for name in before if before[name] != after[name]] == ["web1"], after)
    site.controller.run("cp later.deb paxfs.deb") # only the upgrade may install it on a member
    check(not site.play(REPLACE) and site.members() == after, "the second run has changed the cluster")


@test(needs=site, limit=600)
def the_rolling_reboot_stops_if_a_host_is_down(site):
    before = site.boots(), site.versions()
    site.hosts[2].run("paxfs stop")
    site.play(UPGRADE + " -e paxfs_wait=5", "Require that all voters work")
    check((site.boots(), site.versions()) == before, "a host was upgraded or rebooted")
    site.hosts[2].run("paxfs start")


@test(needs=site, limit=600)
def a_writer_sees_no_error_while_the_other_hosts_are_upgraded_and_rebooted(site):
    host, before = site.hosts[2], site.boots()
    with writing(host, site.hosts):
        site.play(UPGRADE + " --limit web1,web2")
    check([old != new for old, new in zip(before, site.boots())] == [True, True, False], "the wrong hosts rebooted")


@test(needs=site, limit=600)
def a_failed_backup_does_not_stop_the_upgrade_of_all_hosts(site):
    first, before = site.hosts[0], site.boots()
    first.run("paxfs backup init /root/backups && paxfs backup run /root/backups && "
              "mount -o bind,ro backups backups && ! paxfs backup run /root/backups")
    wait_until(lambda: first.status()["health"] == "degraded", 30, "the failure is reported")
    site.play(UPGRADE)
    check(not set(before) & set(site.boots()), "a host was not rebooted")
    check(all("+later" in version for version in site.versions()), site.versions())
    first.run("paxfs backup run /root/backups && paxfs verify")
    site.check_cluster()


@test(needs=site, limit=600)
def a_failed_addition_shows_its_cause_and_can_be_repeated(site):
    site.controller.run("sed -i '/^web3/a web4 paxfs_address=10.0.0.4:7600' inventory")
    site.spare.run("for k in 1 2 3; do ip route add unreachable 10.0.0.$k; done")
    site.play(APPLY + " --limit web2,web4", "cannot reach any host")
    site.spare.run("ip route flush type unreachable")
    check(site.play(APPLY) == ["web4"], "the wrong hosts were changed")
    site.hosts.append(site.spare)
    site.check_cluster()
    check(not site.play(APPLY), "the second run reports a change")


@test(needs=site, limit=600)
def the_playbook_completes_a_cluster_that_the_user_data_has_begun(site):
    run_on_all(site.hosts, ERASE)
    site.hosts.remove(site.spare)
    site.controller.run("sed -i /^web4/d inventory")
    scripts = [start_cloud_init(site, host) for host in site.hosts[:2]]
    for host, script in zip(site.hosts, scripts):
        wait_until(lambda: script.poll() is not None or host.run("findmnt --fstab /srv/shared", expect=None).code == 0,
                   60, "the host mounts")
    site.play(CREATE)
    for script in scripts:
        output = script.communicate(timeout=120)[0]
        check(script.returncode == 0, output)
        site.output += output
    site.hosts[0].run("echo kept >/srv/shared/file")
    site.check_cluster()


@test(needs=site, limit=600)
def no_log_or_process_list_has_a_secret(site):
    hosts = site.machines[:-1]
    for name, text, expected in (
            ("Ansible's output", site.output, "SSH: EXEC"),
            ("the process lists", "\n".join(site.arguments), "BECOME-SUCCESS"),
            ("the arguments of paxfs", "".join(run_on_all(hosts, "cat arguments")), "join --listen"),
            ("the journals", "".join(run_on_all(hosts, "journalctl --merge --all -o verbose")),
             "Invoked with")):
        check(expected in text, "%s: nothing was recorded" % name)
        check(site.key not in text and "paxfs-join-1:" not in text, "there is a secret in %s" % name)


@test(needs=site, limit=600)
def the_playbook_installs_and_upgrades_the_archive_without_apt(site):
    site.controller.put(archive_path(), "paxfs.tar.gz")
    site.controller.run("echo %s >inventory" % shlex.quote(INVENTORY))
    run_on_all(site.hosts, ERASE + " && dpkg --purge paxfs && rm /usr/local/sbin/paxfs /usr/bin/{apt,apt-get,dpkg}")
    site.hosts[0].protect_usr()
    check(site.play(CREATE) == ["web1", "web2", "web3"], "a host reports no change")
    site.hosts[0].run("echo kept >/srv/shared/file && test -e /opt/paxfs/sbin/paxfsd")
    check(not site.play(APPLY), "the second run reports a change")

    site.hosts[0].run("ln /opt/paxfs/sbin/paxfsd previous")
    with writing(site.hosts[2], site.hosts):
        site.play(UPGRADE + " --limit web1")
    site.hosts[0].run("! test previous -ef /opt/paxfs/sbin/paxfsd")
    site.check_cluster()
