"""The first five minutes: what the README says a person types, on hosts of their own."""
import subprocess, time

from failover_recipes import code_blocks
from harness import check, note, now, test, wait_end, wait_until
from host_clusters import begin
from hosts import Network, joining_lines


@test(nodes=1, up=False, verify=False)
def three_hosts_share_a_directory_after_the_three_commands_of_the_readme(c):
    with Network(c, 3) as network:
        began = now()
        first, second, third = network.hosts
        lines, said = begin(network)
        note("in %.1f s" % (now() - began))
        check("0 may fail until n2 and n3 join" in said[0], "what is missing? %s" % said[0])
        check("2 of 2 voters are up; 0 may fail until n3 joins" in said[1], "%s" % said[1])
        check("3 of 3 voters are up; 1 may fail" in said[-1], "%s" % said[-1])
        first.run("echo hello >/srv/shared/file")
        check(third.run("cat /srv/shared/file").output == "hello\n", "not on the third")
        first.run("paxfs verify")

        # Every line again: nothing changes, and nothing fails.
        for host, line in ((first, "paxfs init"), (second, lines[0]), (third, lines[1])):
            host.run(line)
            host.run("paxfs mount /srv/shared --update-fstab")
            check(host.run("grep -c paxfs /etc/fstab").output == "1\n", "not one line")
        check(len(first.status()["members"]) == 3, "members: %s" % first.status()["members"])
        said = second.run("umount /srv/shared; paxfs stop; mv /var/lib/paxfs /tmp; " + lines[1],
                          expect=1).output
        check("token" in said, "a used token on another host: %s" % said)

        # The directory below, and the line of /etc/fstab.
        third.run("umount /srv/shared; ! touch /srv/shared/x")
        check("not mounted" in third.run("cat /srv/shared/*").output, "no note")
        third.run("mount /srv/shared")
        check("unreplicated files" not in third.run("paxfs doctor", expect=None).output,
              "the note counts as a lost file")
        check(third.run("ls /srv/shared").output == "file\n", "mounted anew, it has something else")

        # It began alone, and still knows who has its files.
        first.run("paxfs stop; echo damaged >/var/lib/paxfs/checkpoint; paxfs mount /srv/shared")
        check(first.run("cat /srv/shared/file").output == "hello\n", "not what the others have")

        # A host gets another address, and says so while its daemon runs.
        first.run("ip address flush dev eth0 && ip address add 10.0.0.11/24 dev eth0")
        check("address_lost" in str(first.status()["reasons"]), "not what is wrong")
        first.run("paxfs member set-addr n1 10.0.0.11:7600")
        check("address_lost" not in str(first.status()["reasons"]), "it has not moved")


@test(nodes=1, up=False, verify=False)
def the_trial_on_one_machine_works_as_it_is_written(c):
    with Network(c, 1) as network:
        host, = network.hosts
        host.run("ln -s /usr/bin/env /usr/local/bin/sudo; mkdir -p build")
        commands = code_blocks("Trying paxfs on one machine", "INSTALLING.md")[0].splitlines()
        check(commands[0] == "sudo scripts/install-deps build run && scripts/build", "it begins with the build")
        for command in commands[1:]:
            said = host.run("PATH+=:/usr/local/bin; " + command).output
            if "cp -r" in command:
                check(".profile" in said, "%s: %s" % (command, said))
        host.run("! test -e /tmp/try")


def kill_midway(host, line, delays):
    """Run @line, and end it as a crash would after each of @delays."""
    for delay in delays: # from within: nsenter, killed here, would leave it running
        host.run("timeout --foreground --signal=KILL %g %s" % (delay, line), expect=None)


@test(nodes=1, up=False, verify=False)
def a_step_that_was_killed_at_any_point_goes_on_when_it_is_run_again(c):
    with Network(c, 2) as network:
        first, second = network.hosts
        delays = (0.005, 0.01, 0.015, 0.02, 0.03, 0.05, 0.1, 0.3)
        kill_midway(first, "paxfs init", delays)
        said = first.run("paxfs init").output
        line = joining_lines(said)[0]
        check(line == joining_lines(first.run("paxfs init").output)[0], "another token")
        kill_midway(second, line, delays)
        second.run(line)
        members = [(m["name"], m["role"]) for m in first.status()["members"]]
        check(members == [("n1", "voter"), ("n2", "voter")], "members: %s" % members)
        for host in network.hosts:
            kill_midway(host, "paxfs mount /srv/shared --update-fstab", delays[:5])
            host.run("paxfs mount /srv/shared --update-fstab")
            host.run("test $(grep -c paxfs /etc/fstab) = 1 && touch /srv/shared/" + host.address)
            check(host.run("ls /etc/fstab*").output == "/etc/fstab\n", "something is left in /etc")
        check(first.run("ls /srv/shared").output == "10.0.0.1\n10.0.0.2\n", "not what both made")


@test(nodes=1, up=False, verify=False)
def a_host_that_was_removed_comes_back_as_it_is_told_to(c):
    with Network(c, 2) as network:
        first, second = network.hosts

        def votes():
            return ("n2", "voter") in [(m["name"], m["role"]) for m in first.status()["members"]]
        second.run(joining_lines(first.run("paxfs init").output)[0])
        wait_until(votes, 20, "n2 votes")
        first.run("paxfs member remove n2")
        wait_until(lambda: second.run("paxfs status", expect=None).code == 3, 20, "its daemon ends")
        said = second.run("paxfs status", expect=3).output
        check("removed" in said and "paxfs member add n2" in said, "not why: %s" % said)
        for name in "n3", "n2":
            line, = joining_lines(first.run("paxfs member add " + name).output)
            said = second.run(line, expect=1).output
            check("away" in said, "what to do as %s? %s" % (name, said))
        second.run("mv /var/lib/paxfs /var/lib/paxfs.old; " + line)
        wait_until(votes, 20, "n2 votes again")


@test(nodes=1, up=False, verify=False)
def a_host_of_a_former_cluster_is_not_taken_for_one_of_the_next(c):
    with Network(c, 2) as network:
        first, second = network.hosts
        second.run(joining_lines(first.run("paxfs init").output)[0])
        first.run("paxfs stop; mv /var/lib/paxfs /var/lib/paxfs.old")
        line = joining_lines(first.run("paxfs init").output)[0]
        for before in "true", "paxfs stop": # its daemon runs, or does not
            said = second.run("%s; cp /var/lib/paxfs/keys /keys; %s" % (before, line), expect=1).output
            check("is the state directory of n2 in another cluster" in said, "not why: %s" % said)
            second.run("cmp /var/lib/paxfs/keys /keys")
        first.run("paxfs member remove n2")
        line, = joining_lines(first.run("paxfs member add n2").output)
        second.run("mv /var/lib/paxfs /var/lib/paxfs.old; " + line)
        check([m["name"] for m in first.status()["members"] if m["connected"]] == ["n1", "n2"], "not both")


@test(nodes=1, up=False, verify=False)
def init_corrects_an_address_and_a_host_name_leads_to_where_the_host_is_by_now(c):
    with Network(c, 2) as network:
        first, second = network.hosts
        first.run("paxfs init --listen 10.0.0.9 && exit 1; ! test -e /var/lib/paxfs")
        said = first.run("paxfs init --listen 127.0.0.1").output
        check("WARNING" in said, "no word of who can join: %s" % said)
        said = second.run(joining_lines(said)[0], expect=1).output
        check("paxfs init --listen" in said, "not what to do: %s" % said)
        line = joining_lines(first.run("paxfs init --listen " + first.address).output)[0]
        second.run("echo 10.0.0.2 second >>/etc/hosts")
        second.run("sed -i s/^nobody:x:65534:/nobody:x:4321:/ /etc/passwd")
        said = second.run(line.replace("join", "doctor", 1), expect=1).output
        check("10.0.0.1:7600 accepts connections" in said, "no word of the way there: %s" % said)
        said = second.run(line.replace("paxfs join", "paxfs join --listen second")).output
        check("nobody (4321 here, 65534 there)" in said, "no word of users that differ: %s" % said)
        first.run("paxfs init --listen 10.0.0.1:7700", expect=1) # n2 would not find it

        second.run("paxfs stop; ip address flush dev eth0; ip address add 10.0.0.12/24 dev eth0; "
                   "sed -i s/10.0.0.2/10.0.0.12/ /etc/hosts; paxfs mount /srv/shared")
        wait_until(lambda: "10.0.0.12:7600" in [m["address"] for m in first.status()["members"]], 20,
                   "the first host knows where the other one is")


@test(nodes=1, up=False, verify=False)
def a_mount_made_before_the_others_are_there_appears_at_once_and_its_calls_wait_for_them(c):
    with Network(c, 2) as network:
        first, second = network.hosts
        members = "n1=10.0.0.1:7600,n2=10.0.0.2:7600"
        line, = joining_lines(first.run("paxfs init --name n1 --cluster " + members).output)
        began = now()
        said = first.run("paxfs mount /srv/shared").output
        check(now() - began < 5 and "no quorum" in said, "after %.1f s: %s" % (now() - began, said))
        first.run("timeout 1 touch /srv/shared/no", expect=124) # it waits, and can be interrupted
        waits = subprocess.Popen(first.command("echo waited >/srv/shared/file"))
        time.sleep(0.5)
        check(waits.poll() is None, "it did not wait")
        second.run(line)
        check(wait_end(waits, 30) == 0, "it failed")
        second.run("paxfs mount /srv/shared")
        check(second.run("cat /srv/shared/file").output == "waited\n", "not there")
        wait_until(lambda: first.status()["health"] == "fine", 10, "all is well")


@test(nodes=1, up=False, verify=False)
def root_means_the_state_of_the_host_though_only_a_user_has_a_mount(c):
    with Network(c, 1) as network:
        host, = network.hosts
        host.run("paxfs init && paxfs mount /srv/shared && umount /srv/shared")
        host.run("mknod -m 666 /tmp/fuse c 10 229 && mount --bind /tmp/fuse /dev/fuse")
        host.run("mkdir /tmp/user && chown nobody /tmp/user && cd /tmp/user && "
                 "setpriv --reuid nobody --clear-groups bash -ec 'mkdir mnt; "
                 "paxfs init --state state --listen 127.0.0.1:7700; paxfs mount state mnt'")
        state = host.status()["node"]["state_dir"]
        check(state == "/var/lib/paxfs", "root's commands are for %s" % state)


@test(nodes=1, up=False, verify=False)
def a_user_whom_fusermount3_refuses_learns_both_causes(c):
    with Network(c, 1) as network:
        host, = network.hosts
        host.run("mknod -m 666 /tmp/fuse c 10 229 && mount --bind /tmp/fuse /dev/fuse")
        host.run("mount --bind /bin/false $(command -v fusermount3)")
        printed = host.run("mkdir /tmp/user && chown nobody /tmp/user && cd /tmp/user && "
                           "setpriv --reuid nobody --clear-groups bash -ec 'mkdir mnt; "
                           "paxfs init --state state --listen 127.0.0.1:7700; ! paxfs mount state mnt'").output
        check("own the mount point" in printed and "AppArmor" in printed, printed)
