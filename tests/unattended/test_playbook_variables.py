"""The playbook's optional variables, and hosts that already have files or a cluster.

These tests use Debian 13's Ansible, which they download, and repeat some runs with the installed one.
Needs ansible-core, nftables, openssh-server and sudo."""
import contextlib, glob, os, re, shlex, tempfile

import playbook_site
from failover_recipes import code_blocks
from harness import CONSECUTIVE, REPOSITORY, check, run, test, wait_until
from machines import form_cluster, run_on_all
from playbook_site import APPLY, CREATE, ERASE, PAGE, REPLACE, UPGRADE

STEPS = CONSECUTIVE
DEBIAN_13 = "PYTHONPATH=/root/trixie/usr/lib/python3/dist-packages PATH=/root/trixie/usr/bin:$PATH "

DOWNLOAD = """set -e
mkdir -p lists/partial
echo "deb $("$0") trixie main" >sources
options=(-qq -o "Dir::Etc::SourceList=$PWD/sources" -o Dir::Etc::SourceParts=/dev/null
    -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD" -o APT::Sandbox::User=root)
apt-get "${options[@]}" update
apt-get "${options[@]}" download ansible-core/trixie
"""
# Each host translates the public addresses of the manual itself. The route and the rules survive a reboot.
TRANSLATE = """set -e
ip route add 203.0.113.0/24 via 10.0.0.254
nft 'table ip translation { chain out { type nat hook output priority -100
    ip daddr 203.0.113.1 tcp dport 17600 dnat to 10.0.0.1:7600
    ip daddr 203.0.113.2 tcp dport 17600 dnat to 10.0.0.2:7600; }; }'
"""


@contextlib.contextmanager
def site(c):
    with playbook_site.site(c) as made:
        with tempfile.TemporaryDirectory() as temp:
            run("bash", "-c", DOWNLOAD, os.path.join(REPOSITORY, "scripts/debian-mirror"), cwd=temp, timeout=300)
            made.controller.put(glob.glob(temp + "/*.deb")[0], "ansible.deb")
        made.controller.run("dpkg -x ansible.deb trixie && LC_ALL=C.UTF-8 %s ansible --version | grep -F 'core 2.19'"
                            % DEBIAN_13, timeout=120)
        yield made


def use_hosts_of(site, heading):
    """Replace the hosts of the inventory with those of a section of the manual."""
    site.controller.run(r"{ echo %s; sed -n '/:vars/,$p' inventory; } >new && mv new inventory"
                        % shlex.quote(code_blocks(heading, PAGE)[0]))


@contextlib.contextmanager
def edited(site, script):
    """The inventory is changed by the sed @script meanwhile."""
    site.controller.run("sed -i.saved %s inventory" % shlex.quote(script))
    yield
    site.controller.run("mv inventory.saved inventory")


def shown(site, task):
    """The output of the latest run of @task."""
    check("\nTASK [" + task in site.output, "there is no task " + task)
    return site.output.split("\nTASK [" + task)[-1].split("\nTASK ")[0]


def check_arbiter_cluster(site):
    second = site.hosts[1]
    wait_until(lambda: second.status()["membership"]["voters_up"] == 3, 60, "all hosts vote")
    found = {member["name"]: (member["address"], member["arbiter"]) for member in second.status()["members"]}
    check(found == {"web1": ("203.0.113.1:17600", True), "web2": ("203.0.113.2:17600", False),
                    "web3": ("10.0.0.3:7600", False)}, found)
    run_on_all(site.hosts[1:], "grep -x kept /srv/shared/file && paxfs snapshot schedule | grep 'hourly.*24'")
    site.hosts[0].run("! grep paxfs /etc/fstab && test -e /srv/shared/.local")


@test(needs=site, limit=600)
def files_in_the_mount_point_or_a_missing_port_stop_the_playbook_before_any_change(site):
    site.hosts[0].run("mkdir /srv/shared && touch /srv/shared/.local")
    for ansible in "", DEBIAN_13:
        check(not site.play(ansible + CREATE, "/srv/shared is not empty"), "a host was changed")
    use_hosts_of(site, "Optional variables")
    with edited(site, "/^web2/s/:17600//"):
        check(not site.play(DEBIAN_13 + CREATE, "has no port"), "a host was changed")
    with edited(site, "/^web2/s/$/ paxfs_name=web3/"):
        check(not site.play(DEBIAN_13 + CREATE, "the same member name"), "a host was changed")


@test(needs=site, limit=600)
def a_cluster_is_created_with_an_arbiter_advertised_addresses_and_mount_options(site):
    run_on_all(site.hosts, TRANSLATE)
    check(site.play(DEBIAN_13 + CREATE) == ["web1", "web2", "web3"], "a host reports no change")
    site.hosts[1].run("echo kept >/srv/shared/file && ! findmnt -O +noexec /srv/shared")
    site.hosts[2].run("findmnt -O +noexec /srv/shared && grep noexec,timeo=60 /etc/fstab")
    check_arbiter_cluster(site)
    check(not site.play(CREATE), "the second run reports a change")
    check("warning:" not in shown(site, "Show the warnings of paxfs init"), "a correct address causes a warning")


@test(needs=site, limit=600)
def an_edited_address_or_mount_option_causes_a_warning(site):
    with edited(site, "s/113.2:/113.22:/; s/noexec,//"):
        check(site.play(DEBIAN_13 + APPLY) == ["web3"], "the wrong hosts were changed")
        for task, text in (("init", "lists web2 at 203.0.113.22:17600"), ("join", "does not change an existing mount")):
            output = shown(site, "Show the warnings of paxfs " + task)
            check(text in output, output)
        site.hosts[2].run("paxfs umount /srv/shared")
        site.play(DEBIAN_13 + APPLY + " --limit web3")
    site.hosts[2].run("! findmnt -O +noexec /srv/shared && ! grep noexec /etc/fstab && grep timeo=60 /etc/fstab")
    check_arbiter_cluster(site)


@test(needs=site, limit=600)
def a_member_with_a_wrong_inventory_is_not_told_to_move_its_state_away(site):
    with edited(site, "/^web3/s/$/ paxfs_name=other/"): # the arbiter still identifies the cluster
        check(not site.play(APPLY + " --limit web2"), "a host was changed")
    with edited(site, r"s/^web\([13]\).*/& paxfs_name=other\1/"):
        site.play(APPLY + " --limit web2", "first compare the inventory")
    report = shown(site, "Report a failure of paxfs init")
    check("is already a state directory" in report and "move it away" not in report, report)


@test(needs=site, limit=600)
def the_arbiter_keeps_its_role_when_it_is_replaced_and_upgraded(site):
    arbiter, before, limit = site.hosts[0], site.members(), " --limit web1,web2"
    with edited(site, "s|paxfs_arbiter=true|paxfs_mount=/srv/empty|"):
        site.play(DEBIAN_13 + APPLY + limit, "paxfs_arbiter=true")
        arbiter.run(ERASE)
        site.play(DEBIAN_13 + REPLACE + limit, "set paxfs_arbiter=true")
    check(site.members() == before, "the members have changed")
    site.play(DEBIAN_13 + REPLACE + limit)
    check(site.members()["web1"] != before["web1"], "the arbiter was not replaced")
    site.controller.run("cp later.deb paxfs.deb")
    site.play(DEBIAN_13 + UPGRADE + " --limit web1")
    check("+later" in site.versions()[0], site.versions())
    check(site.output.split("\nTASK ")[-1].startswith("[Show the report"), "the upgrade does not end with doctor")
    check_arbiter_cluster(site)


@test(needs=site, limit=600)
def the_cluster_of_the_readme_is_adopted_with_the_advised_names(site):
    run_on_all(site.hosts, ERASE + " && rm -f /srv/shared/.local")
    form_cluster(site.hosts)
    site.hosts[0].run("echo kept >/srv/shared/file && paxfs snapshot schedule hourly=24 daily=14")
    before = site.members()
    use_hosts_of(site, "Adopting a cluster")
    with edited(site, "s/ paxfs_name=.*//"):
        check(not site.play(APPLY, "give web2 the variables paxfs_name=n2"), "a host was changed")
    check(not site.play(DEBIAN_13 + APPLY) and site.members() == before, "the cluster was changed")

    site.hosts[0].run(ERASE)
    site.play(REPLACE + " --limit web1,web2")
    after = site.members()
    check([name for name in after if before.get(name) != after[name]] == ["n1"], after)
    site.check_cluster()


@test(needs=site, limit=600)
def the_whole_report_of_doctor_is_shown_and_does_not_fail_the_run(site):
    host, command = site.hosts[0], DEBIAN_13 + APPLY + " --limit web1"
    host.run("mount --bind /srv /mnt && { chattr -i /mnt/shared; touch /mnt/shared/covered; } && umount /mnt")
    site.play(command)
    report = shown(site, "Show the report of paxfs doctor")
    subjects = re.findall(r"(?m)^(?:ok  |note|warn)(  \S+ )", host.run("paxfs doctor", expect=1).output)
    check(subjects and all(subject in report for subject in subjects) and "unreplicated files" in report, report)
    host.run("chmod 777 /var/lib/paxfs")
    site.play(command)
    report = shown(site, "Show the report of paxfs doctor")
    check("chmod 700" in report, report)


@test(needs=site, limit=600)
def the_output_has_no_secret_and_no_deprecation_warning(site):
    for text in site.key, "paxfs-join-1:", "DEPRECATION WARNING":
        check(text not in site.output, "Ansible has printed " + text)
