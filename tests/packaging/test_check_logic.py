"""The decisions of packaging/paxfs-check, with stand-ins for paxfs, systemctl, sendmail and the clock."""
import contextlib, email, json, re, shutil, subprocess, tempfile
from pathlib import Path

from harness import nothing, test

TOP = Path(__file__).resolve().parent.parent.parent
SCRIPT = TOP / "packaging/paxfs-check"
# The script finds no other program, and so never the real sendmail.
TOOLS = "cat cksum cut dd dirname findmnt fold grep head install mkdir paste rm sed sort timeout tr".split()
STAND_INS = {
    "paxfs": '[ -e "$3/code" ] || exit 3; cat "$3/status$4"; exit "$(cat "$3/code")"',
    "systemctl": 'cat "$4"',
    "sendmail": '[ "$*" = "-i root" ] && [ ! -e refuse ] && cat >>mail && printf "\\0" >>mail',
    "date": "cat time",
    "uname": "cat hostname",
}
QUIET, MAILED, FAILED = (0, 0), (1, 1), (1, 0) # the exit code of a check, and the number of its mails
DAY = 86400
N2, N3 = "member_unreachable:n2", "member_unreachable:n3"


class Host:
    def __init__(self, root):
        self.root, self.time, self.mails, self.output = root, 1800000000, [], ""
        self.write("hostname", "web1")
        for name, text in STAND_INS.items():
            self.write("bin/" + name, "#!/bin/sh\n" + text).chmod(0o755)
        for name in TOOLS:
            (root / "bin" / name).symlink_to(shutil.which(name))
        shutil.copy(SCRIPT, root / "bin")

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def set(self, problems, code=1, state="var/lib/paxfs", text=""):
        """@problems: words CODE or CODE:MEMBER."""
        text += " for %d s" % self.time
        reasons = [dict(code=name, text=text, what_to_do=text, **({"member": member} if member else {}))
                   for name, _, member in (word.partition(":") for word in problems.split())]
        self.write(state + "/status--json", json.dumps({"reasons": reasons, "other": {"member": str(self.time)}}))
        self.write(state + "/status", text + "\n")
        self.write(state + "/code", str(code))

    def expect(self, *results, command=()):
        for result in results:
            self.time += 300
            self.write("time", str(self.time))
            mailbox = self.write("mail", "")
            done = subprocess.run([self.root / "bin/paxfs-check", *command], cwd=self.root, timeout=120, text=True,
                                  env={"PATH": str(self.root / "bin"), "PAXFS_CHECK_ROOT": str(self.root)},
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
            self.output, self.mails = done.stdout, mailbox.read_bytes().decode().split("\0")[:-1]
            assert (done.returncode, len(self.mails)) == result, (result, done, self.mails)

    def has(self, problems, *results):
        for result in results:
            self.set(problems, 1 if problems else 0)
            self.expect(result)

    def reboot(self):
        shutil.rmtree(self.root / "run")


@contextlib.contextmanager
def new_host():
    with tempfile.TemporaryDirectory() as temp:
        yield Host(Path(temp))


@test(needs=nothing)
def the_check_mails_each_lasting_problem_once_a_day():
    with new_host() as host:
        host.has(N2, QUIET, MAILED, FAILED)
        host.has("", QUIET)
        host.has(N2, QUIET, FAILED)
        host.reboot()
        host.has(N2, QUIET, FAILED)
        host.has(N3, QUIET, MAILED)
        host.has(N2 + " " + N3, FAILED, FAILED)
        host.has(N2 + " backup_failed", FAILED, MAILED)
        host.time += DAY - 600
        host.has(N2 + " backup_failed", FAILED, MAILED, FAILED)
        host.set(N2 + " backup_failed", 2)
        host.expect(FAILED, MAILED)
        host.time -= 365 * DAY
        host.expect(MAILED, FAILED)
    with new_host() as host:
        host.set("replacement_unfinished:n3")
        host.expect(QUIET, MAILED)


@test(needs=nothing)
def the_check_ignores_reboots_and_notices():
    table = (TOP / "node/report/health/codes.table").read_text()
    notices = "notices='%s'" % "|".join(re.findall(r"^(\w+) \| fine \|", table, re.M))
    assert notices in SCRIPT.read_text(), "packaging/paxfs-check needs the line " + notices
    with new_host() as host:
        for k in range(2, 9):
            host.has("plain_text one_copy member_unreachable:n%d" % k, QUIET)
        host.has("", QUIET)
        host.has(N2, QUIET)
        host.reboot()
        host.has(N2, QUIET)
        assert not host.output, host.output
        host.has("one_copy", QUIET, MAILED)
        host.has("space_low", FAILED, MAILED)
        for problem in N2, "catching_up", N2:
            host.has("space_low " + problem, FAILED)


@test(needs=nothing)
def the_check_reports_a_host_whose_codes_keep_changing():
    for first, second in ("catching_up", "damaged"), (N2, "store_stalled:n2"):
        with new_host() as host:
            host.has(first, QUIET)
            host.has(second, MAILED)
            host.has(first, FAILED)
            host.has(second, FAILED, FAILED)
    with new_host() as host:
        for problem, result in (N2, QUIET), (N3, QUIET), (N2, MAILED):
            host.has(problem, result)
    for code in 1, 2, 124: # without any status code
        with new_host() as host:
            host.set("", code)
            host.expect(QUIET, MAILED, FAILED)


@test(needs=nothing)
def the_check_retries_a_failed_mail_and_needs_no_writable_var():
    with new_host() as host:
        host.write("var/lib/misc", "not a directory")
        refusal = host.write("refuse", "")
        host.has(N2, QUIET, FAILED)
        assert "sendmail failed" in host.output, host.output
        refusal.unlink()
        host.has(N2, MAILED, FAILED)
        (host.root / "bin/sendmail").unlink()
        host.has(N3, QUIET, FAILED)
        assert "degraded (%s)\n" % N3 in host.output and "sendmail" not in host.output, host.output
        host.expect(FAILED, command=["missing"])
        host.expect(MAILED, FAILED, command=["/bin/sh", "-c", r"cat >mail; printf '\0' >>mail"])


@test(needs=nothing)
def the_check_reports_a_missing_daemon_only_if_it_should_run():
    for active, enabled, code, files, result in (
            ("inactive", "disabled", 0, "", QUIET), ("inactive", "enabled", 0, "", QUIET),
            ("inactive", "disabled", 0, "config fstab", QUIET), ("inactive", "masked", 0, "config", QUIET),
            ("failed", "enabled", 78, "config fstab", QUIET), ("failed", "enabled", 78, "config copied", MAILED),
            ("inactive", "enabled", 0, "config", MAILED), ("inactive", "enabled", 0, "fstab", MAILED),
            ("failed", "disabled", 1, "config", MAILED), ("activating", "disabled", 0, "config", MAILED)):
        with new_host() as host:
            host.write("paxfsd@b.service", f"ExecMainStatus={code}\nActiveState={active}\nUnitFileState={enabled}\n")
            host.write("var/lib/paxfs-b/lock", "")
            for name in files.split():
                host.write(("etc/" if name == "fstab" else "var/lib/paxfs-b/") + name,
                           "%s/var/lib/paxfs-b/ /srv/b paxfs defaults\n" % host.root)
            host.expect(QUIET, result)
            assert result != QUIET or not host.output, host.output


@test(needs=nothing)
def the_check_covers_each_filesystem():
    with new_host() as host:
        host.write("etc/fstab", "{0}/a /a paxfs nofail\n{0}/b /b paxfs noauto\n".format(host.root))
        host.set(N2)
        host.set(N2, state="var/lib/paxfs-b")
        host.set("", 0, state="var/lib/paxfs-c")
        host.expect(QUIET, (1, 3), FAILED)


@test(needs=nothing)
def the_check_treats_names_as_text():
    name = '$(:>ran)`:>ran`%s\\n\rBcc: other'
    with new_host() as host:
        host.write("hostname", "web1\nBcc: other")
        host.set("damaged:$(:>ran)*", state="var/lib/paxfs-" + name,
                 text=name + '\n.\n~!id\n\x1b[2J é "}, {"code": "invented", "member": "x"} \\' + "x" * 2000)
        host.expect(QUIET, MAILED)
        text, = host.mails
        mail = email.message_from_string(text)
        assert len(mail.keys()) == 6 and mail["Subject"].endswith("degraded (damaged:__:_ran__)"), text
        assert "é" in text and not re.search(r"^[.~]|^Bcc|[\r\x1b]|.{999}", text, re.M), text
        assert not (host.root / "ran").exists()
