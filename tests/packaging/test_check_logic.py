"""The decisions of packaging/paxfs-check."""
import email, json, re

from check_script import FAILED, MAILED, QUIET, SCRIPT, TOP, new_host
from harness import nothing, test

DAY = 86400
N2, N3 = "member_unreachable:n2", "member_unreachable:n3"
ONLY_MAILED = (0, 1)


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
        for voters, result in (1, QUIET), (3, QUIET), (2, MAILED):
            host.set("", 0)
            host.write("var/lib/paxfs/status--json", json.dumps({"voters": voters, "invited": [{"is_awaited": True}]}))
            host.expect(QUIET, result)
    with new_host() as host:
        host.set("replacement_unfinished:n3")
        status = json.loads((host.root / "var/lib/paxfs/status--json").read_text())
        host.write("var/lib/paxfs/status--json", json.dumps({"voters": 2, "invited": [{"is_awaited": True}], **status}))
        host.expect(QUIET, MAILED, FAILED)
        assert "degraded (replacement_unfinished:n3)\n" in host.output, host.output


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


@test(needs=nothing)
def the_check_reports_changing_codes_beside_another_problem():
    for first, second in (N3, "member_not_working:n3"), ("catching_up", "damaged"):
        with new_host() as host:
            host.has("backup_lost", QUIET, MAILED)
            host.has("backup_lost " + first, FAILED)
            host.has("backup_lost " + second, MAILED)
            assert second in host.mails[0], host.mails
            host.has("backup_lost " + first, FAILED)
            host.has("backup_lost " + second, FAILED, FAILED)


@test(needs=nothing)
def the_check_reports_each_increase_of_incidents_once():
    def has(*results, **totals):
        host.set("", 0)
        hosts = [dict(member=name, total=total, last_time_s=7) for name, total in totals.items()]
        host.write("var/lib/paxfs/status--json", json.dumps({"incidents": {"hosts": hosts}}))
        host.expect(*results)

    with new_host() as host:
        has(ONLY_MAILED, QUIET, n1=1)
        has(ONLY_MAILED, QUIET, n1=1, n2=1)
        has(ONLY_MAILED, n1=2)
        host.reboot()
        host.time += 2 * DAY
        has(QUIET, n1=2, n2=1)
        assert not host.output and "incidents on n1 n2" in (host.root / "run/motd.d/paxfs").read_text(), host.output
        refusal = host.write("refuse", "")
        has(FAILED, n1=3)
        refusal.unlink()
        has(ONLY_MAILED, QUIET, n1=3)
        (host.root / "bin/sendmail").rename(host.root / "sendmail")
        for is_logged in True, False:
            has(QUIET, n1=4)
            assert ("incidents on n1" in host.output) == is_logged, host.output
        (host.root / "sendmail").rename(host.root / "bin/sendmail")
        has(ONLY_MAILED, n1=4)
        has(QUIET)
        assert not (host.root / "run/motd.d/paxfs").exists()


@test(needs=nothing)
def the_check_names_a_wrong_command_before_the_first_problem():
    with new_host() as host:
        host.set("", 0)
        for name in "missing", "status", "test", "./missing", "./hostname", "./bin":
            host.expect(QUIET, command=[name])
            assert "the command '%s'" % name in host.output, host.output
        host.expect(QUIET, command=["bin/cat", "--test"])
        assert "write it before the command" in host.output, host.output
        for command in ["cat"], ["bin/cat", "--test"]:
            host.expect(QUIET, command=command, INVOCATION_ID="1")
            assert not host.output, host.output


@test(needs=nothing)
def the_check_lets_no_trial_suppress_a_report():
    with new_host() as host:
        host.set(N2)
        host.expect(ONLY_MAILED, ONLY_MAILED, command=["--test"])
        assert "Subject: paxfs on web1: test message" in host.mails[0], host.mails
        host.expect(FAILED, command=["--test", "missing"])
        host.expect(QUIET, FAILED, command=["cat"])
        assert "repeated once a day" in host.output, host.output
        host.expect(MAILED, FAILED)
        host.expect(MAILED, FAILED, INVOCATION_ID="1")
        host.expect(FAILED, INVOCATION_ID="2")
