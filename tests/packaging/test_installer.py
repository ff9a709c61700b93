"""The static archive: its installation, upgrade and removal, and its independence of the host's libraries."""
import contextlib, re, shlex

import below_floor
from harness import check, run, scratch_directory, test, wait_until
from machines import bare_network, form_cluster, service, writing
from packages import archive, archive_path, package, unpack

LEFT = ("pgrep -a paxfs; findmnt -t fuse.paxfs; "
        "find /usr/{bin,sbin,local/{bin,sbin,share}} /etc -name '*paxfs*'; ls -d /opt/paxfs /usr/share{,/doc}/paxfs 2>&-")
# A later version, with a changed unit, a new file, and one file and one unit fewer.
MAKE_LATER = """cp -a archive later && cd later/files && units=share/paxfs/systemd/system &&
echo '# later' | tee -a $units/*.service $units/paxfs-check.timer >share/paxfs/new &&
rm sbin/fence_paxfs $units/paxfs-backup@.timer && find . ! -type d -printf '%P\\n' | xargs sha256sum >../SHA256SUMS"""


@contextlib.contextmanager
def host(_):
    """A machine with the archive in /root/archive."""
    with bare_network(1) as (machine,):
        machine.await_boot()
        unpack(machine, archive_path())
        yield machine


def create_filesystem(machine):
    form_cluster([machine])
    machine.run("echo kept >/srv/shared/file")


def check_boot(machine, prefix):
    machine.reboot()
    machine.run("for unit in paxfsd srv-shared.mount paxfs-check.timer; do systemctl is-active $unit || exit; done; "
                "systemctl is-enabled paxfsd && grep kept /srv/shared/file")
    check("path=%s/sbin/paxfsd " % prefix in service(machine, "ExecStart")[0], "the unit runs another program")
    machine.run("! find /etc/systemd/system -name 'paxfs*' -xtype l | grep .")
    journal = machine.run("journalctl -b; systemctl --failed").output
    check(not re.search(r"ordering cycle|(paxfs|srv-shared)\S* +loaded failed", journal), journal)


def check_nothing_left(machine):
    left = machine.run(LEFT, expect=None).output
    check(not left, "left behind: %s" % left)


def refused(machine, line, reason):
    printed = machine.run(line, expect=1).output
    check(reason in printed, "%s: %s" % (line, printed))
    return printed


@test(needs=host, limit=600)
def an_upgrade_keeps_open_files_and_edited_units_and_a_removal_keeps_the_data(machine):
    machine.run("chown -R nobody archive && chmod -R go= archive && umask 077 && archive/install")
    machine.run("runuser -u nobody -- paxfs --version && man -w paxfsd && test -f /usr/share/paxfs/failover.conf && "
                "test -O /usr/local/sbin/paxfsd && test /usr/local/sbin/paxfs -ef /usr/local/sbin/paxfsd")
    create_filesystem(machine)
    machine.run(MAKE_LATER)
    machine.run("cd /etc/systemd/system && echo '# edited' >>paxfs-check.timer && ln -sf /dev/null paxfs-csi.service")
    with writing(machine, [machine]):
        printed = machine.run("later/install").output
    check("restarted: paxfsd now has pid %d" % machine.daemon() in printed, printed)
    check(re.findall(r"keeping your \S+/(\S+);", printed) in (["paxfs-check.timer", "paxfs-csi.service"],
                                                              ["paxfs-csi.service", "paxfs-check.timer"]), printed)
    machine.run("! ls -l /proc/{%d,%d}/exe | grep deleted" % (machine.daemon(), machine.holder()))
    machine.run("cd /etc/systemd/system && grep '# later' paxfsd.service && grep '# edited' paxfs-check.timer && "
                "test -L paxfs-csi.service -a ! -e paxfs-backup@.timer -a -e /usr/local/share/paxfs/new "
                "-a ! -e /usr/local/sbin/fence_paxfs -a ! -L /usr/sbin/fence_paxfs")
    check_boot(machine, "/usr/local")
    machine.run("mount -o remount,ro /srv/shared && ! touch /srv/shared/file && mount -o remount,rw /srv/shared")

    check("still lists /srv/shared" in machine.run("cd /srv/shared && exec paxfs-uninstall").output, "no warning")
    machine.run("! pgrep paxfs && rm /etc/systemd/system/{paxfs-check.timer.save,paxfs-csi.service}")
    machine.run("archive/install && grep kept /srv/shared/file")
    machine.run("paxfs-uninstall --purge && ! grep paxfs /etc/fstab && test -e /var/lib/paxfs/config")
    check_nothing_left(machine)


@test(needs=host, limit=600)
def a_bad_archive_prefix_or_disk_is_refused_and_changes_nothing(machine):
    machine.run("mkdir /mnt/{small,noexec} && mount -t tmpfs -o mode=755,size=2m none /mnt/small && "
                "mount -t tmpfs -o mode=755,noexec none /mnt/noexec && cp -a archive /tmp/cut && "
                "truncate -s 1M /tmp/cut/files/sbin/paxfsd")
    for line, reason in (("/tmp/cut/install", "unpack the archive again"),
                         ("runuser -u nobody /tmp/cut/install", "use sudo"),
                         ("archive/install --prefix /mnt/small", "free 20 MB"),
                         ("archive/install --prefix /mnt/noexec", "noexec"),
                         ("archive/install --prefix /tmp/p", "another user"),
                         ("archive/install --prefix /usr/", "system's packages"),
                         ("archive/install --prefix '/opt/a b'", "absolute path"),
                         ("archive/install --prefix ''", "unexpected"),
                         ("flock /run/paxfs-archive.lock archive/install", "another installation"),
                         ("archive/files/sbin/paxfs-uninstall", "not installed")):
        refused(machine, line, reason)
    check_nothing_left(machine)
    check(not machine.run("find /mnt/{small,noexec} -mindepth 1").output, "files remain in a refused prefix")

    # As on Fedora, sbin is a link to bin. The first attempt is killed while it moves the files.
    machine.run("mkdir -p /opt/p/bin stub && ln -s bin /opt/p/sbin && echo %s | install /dev/stdin stub/mv"
                % shlex.quote('#!/bin/sh\ncase $* in *sbin/paxfsd) kill -9 0; esac; exec /bin/mv "$@"'))
    machine.run("! PATH=/root/stub:$PATH setsid -w archive/install --prefix=/opt/p && test ! -e /opt/p/bin/paxfsd")
    refused(machine, "archive/install --prefix /opt/q", "installed in /opt/p")
    machine.run("archive/install && /opt/p/bin/paxfsd --version && /usr/bin/paxfs --version && paxfs-uninstall --purge")
    check(not machine.run("find /opt/p -type f").output, "files remain")
    check_nothing_left(machine)

    machine.run("export PATH=$PATH:/root/archive/files/sbin && paxfs init && paxfs mount /srv/shared")
    refused(machine, "archive/install --prefix /srv/shared/programs", "missing at boot")


@test(needs=host, limit=600)
def the_installer_repairs_the_links_of_a_package_and_fails_after_a_failed_restart(machine):
    link = "/etc/systemd/system/multi-user.target.wants/paxfsd@other.service"
    machine.run("ln -s /lib/systemd/system/paxfsd@.service {0} && archive/install && test -f {0}".format(link))
    create_filesystem(machine)
    machine.run("cp archive/files/sbin/paxfs real && echo %s | install /dev/stdin archive/files/sbin/paxfs"
                % shlex.quote('#!/bin/bash\n[ "$1" != restart ] && exec -a paxfs /root/real "$@"'))
    machine.run(MAKE_LATER)
    refused(machine, "later/install", "a restart failed")
    machine.run("grep kept /srv/shared/file && paxfs-uninstall")


@test(needs=package, limit=600)
def the_archive_and_the_package_refuse_each_other_and_their_advice_works(package):
    with host(None) as machine:
        machine.put(package, "paxfs.deb")
        machine.run("dpkg -i paxfs.deb")
        create_filesystem(machine)
        for line, prefix in ("archive/install && dpkg --purge paxfs", "/usr/local"), ("dpkg -i paxfs.deb", "/usr"):
            advice, = re.findall(r"^paxfs:     (.*)", refused(machine, line, "repeat this command"), re.M)
            machine.run("grep kept /srv/shared/file && paxfs status")
            machine.run("yes | %s && %s && grep kept /srv/shared/file" % (advice, line))
            check_boot(machine, prefix)


@test(needs=package, limit=900)
def the_archive_and_the_package_refuse_a_running_cluster_below_the_floor(package):
    with below_floor.hosts(1, package) as (machine,):
        below_floor.add_state(machine, "n1")
        machine.run("paxfs mount /srv/shared --update-fstab")
        for line in "dpkg -i paxfs.deb", "archive/install", "archive/install --replace-package --prefix /opt/paxfs":
            below_floor.check_refused(machine, line, "/var/lib/paxfs runs at feature level 15")


@test(needs=host, limit=600)
def with_a_read_only_usr_the_entries_of_fstab_are_mounted(machine):
    machine.protect_usr()
    check(". /etc/profile.d/paxfs.sh" in machine.run("archive/install").output, "no advice on PATH")
    create_filesystem(machine)
    other = shlex.quote('/srv/a $b%n')
    printed = machine.run("paxfs init --state '/var/lib/o ther' --listen 10.0.0.1:7610 >/dev/null 2>&1 && "
                          "paxfs mount '/var/lib/o ther' %s -o ro,x-systemd.automount --update-fstab" % other).output
    check("mount(8)" not in printed, printed)
    machine.run("echo '/srv/shared /var/www none bind 0 0' >>/etc/fstab")
    check_boot(machine, "/opt/paxfs")
    machine.run("grep kept /var/www/file && umount /var/www && findmnt -t fuse.paxfs -O ro " + other)
    for line in ("systemctl start srv-shared.mount", "systemctl restart srv-shared.mount", "paxfs stop --state /srv/shared && paxfs start",
                 "systemctl stop srv-shared.mount && systemctl start srv-shared.mount",
                 "archive/install | grep -c ^restarted | grep -x 2"):
        machine.run(line + " && grep kept /srv/shared/file && ! systemctl --failed | grep -e paxfs -e srv-")
    machine.run("paxfs debug --state /var/lib/paxfs && tar -xOf paxfs-debug*.gz >bundle && grep -a VERSIONS:openssl bundle && "
                "grep -a 'paxfs mount helper' bundle && man -w paxfsd")
    machine.run("paxfs mount /srv/shared -o remount,ro && ! touch /srv/shared/file")
    machine.run("paxfs-uninstall --purge")
    check_nothing_left(machine)


@test(needs=host, limit=600)
def a_host_with_only_busybox_installs_upgrades_and_starts_as_advised(machine):
    machine.run("mkdir -p /r/{bin,sbin,dev,proc,sys,etc,run,tmp,srv,var/lib} && mount --bind /r /r && cp archive.tar.gz /r && "
                "cp --parents /bin/busybox $(ldd /bin/busybox 2>&- | grep -o '/[^ ]*') /r && "
                "mount --rbind /dev /r/dev && mount -t proc proc /r/proc && chroot /r /bin/busybox --install -s /bin")

    def inside(line):
        line = "[ ! -e /etc/profile.d/paxfs.sh ] || . /etc/profile.d/paxfs.sh; " + line
        printed = machine.run("chroot /r /bin/sh -ec " + shlex.quote(line)).output
        check(not re.search("not found|BusyBox|No such file", printed), printed)
        return printed
    advice = dict(re.findall(r"^  (at \w+).*: +(.*)", inside("tar -xzf archive.tar.gz; paxfs-*/install"), re.M))
    inside("paxfs init; paxfs mount /srv/shared -o noexec --update-fstab")
    check("restarted" in inside("exec 5>/srv/shared/file; paxfs-*/install; echo kept >&5"), "no restart")
    inside("%s; test ! -e /srv/shared/file; %s; grep kept /srv/shared/file" % (advice["at shutdown"], advice["at boot"]))
    inside("grep 'fuse.paxfs.*noexec' /proc/mounts")
    inside("paxfs snapshot create s; rm /srv/shared/file; paxfs snapshot restore s /srv/shared/file; "
           "grep kept /srv/shared/file")
    inside("paxfs-uninstall --purge; test -e /var/lib/paxfs/config -a ! -e /opt/paxfs -a ! -s /etc/fstab")
    wait_until(lambda: machine.run("pgrep paxfs", expect=None).code, 10, "the daemon ends")
    inside("mkdir -p /opt/paxfs/state/empty; paxfs-*/install; /opt/paxfs/sbin/paxfs-uninstall; rmdir /opt/paxfs/state/empty")


# Answers each query for an IPv4 address with 10.0.0.1.
DNS_SERVER = """import socket
s = socket.socket(type=socket.SOCK_DGRAM); s.bind(("127.0.0.1", 53))
while True:
    query, client = s.recvfrom(512)
    answer = bytes.fromhex("c00c 0001 0001 00000001 0004 0a000001") if query[-3] == 1 else b""
    s.sendto(query[:2] + bytes([0x81, 0x80, 0, 1, 0, bool(answer), 0, 0, 0, 0]) + query[12:] + answer, client)"""


@test(needs=host, limit=600)
def names_resolve_without_the_modules_of_the_host(machine):
    machine.run("archive/install && systemd-run /usr/bin/python3 -c " + shlex.quote(DNS_SERVER))
    machine.run("echo '__attribute__((constructor)) void f(void) { __builtin_trap(); }' | "
                "cc -shared -x c - -o /usr/lib/libnss_trap.so.2")
    machine.run("rm -f /etc/resolv.conf; echo 'nameserver 127.0.0.1' >/etc/resolv.conf; echo '10.0.0.1 listed' >/etc/hosts")
    wait_until(lambda: machine.run("getent hosts served.test", expect=None).code == 0, 20, "the DNS server replies")
    machine.run("printf '%s: trap files\\n' hosts passwd group >nsswitch.conf && "
                "printf 'openssl_conf=a\\n[a]\\nproviders=b\\n[b]\\nc=c\\n[c]\\nmodule=/usr/lib/libnss_trap.so.2\\n"
                "activate=1\\n' >openssl.cnf")
    machine.run("unshare --mount sh -exc " + shlex.quote("""
        mount --bind nsswitch.conf /etc/nsswitch.conf; export OPENSSL_CONF=/root/openssl.cnf
        if getent group root; then exit 1; fi
        paxfs init --state /root/a --listen missing..name:7620 && exit 1 || test $? = 1
        paxfs init --state /root/b --listen served.test:7610 | grep 10.0.0.1:7610
        paxfs init --listen listed:7600 | grep 10.0.0.1:7600
        paxfs mount /srv/shared; paxfs status --wait 20
        paxfs snapshot access group staff | grep staff
        paxfs snapshot access group missing 2>&1 | grep 'name or number'"""))


@test(needs=archive, limit=600)
def the_archive_has_static_programs_their_licenses_and_their_sources(archive):
    top = scratch_directory()
    run("tar", "-xf", archive, "-C", top, "--strip-components=1")
    for program in "paxfs", "paxfsd", "mount.paxfs", "paxfs-csi", "paxfs-docker", "paxfs-holder":
        path = "%s/files/sbin/%s" % (top, program)
        check("static-pie" in run("file", path).output, program + " is not static")
        check(program == "paxfs-holder" or run(path, "--version").output.split()[0] == program, program)
    sources = run("tar", "-tf", re.sub(r"([^/]*)\.gz$", r"sources-\1", archive)).output
    versions = dict(line.split() for line in run("head", "-n-1", top + "/licenses/VERSIONS").output.splitlines())
    for library in versions:
        run("grep", "-qi", "copyright", top + "/licenses/" + library)
    for library in "glibc", "fuse3", "libmicrohttpd", "libseccomp":
        check("/%s_%s.dsc" % (library, versions[library]) in sources, "the sources lack " + library)
    check("/paxfs/packaging/static/build\n" in sources and "openssl" in versions, versions)
