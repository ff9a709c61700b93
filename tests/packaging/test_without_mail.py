"""Alerts on a new server, which has systemd and no mail program."""
import http.server, json, re, shlex, threading
from pathlib import Path

from failover_recipes import code_blocks
from harness import REPOSITORY, check, test
from machines import bare_network
from packages import archive, package, unpack

URL = "https://example.com/hook"
# Opens a session with the lines for pam_motd that a login uses.
LOG_IN = """grep '^session.*pam_motd' /etc/pam.d/login >>/etc/pam.d/runuser-l && runuser -l root </dev/null"""


class Webhook(http.server.HTTPServer):
    """Listens on the loopback interface of a machine."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.server.bodies.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response_only(self.server.code)
            self.end_headers()

    def __init__(self, machine):
        super().__init__(None, self.Handler, bind_and_activate=False)
        self.socket.close()
        self.socket, self.bodies, self.code = machine.socket(), [], 200
        self.socket.bind(("127.0.0.1", 0))
        self.socket.listen()
        self.url = "http://127.0.0.1:%d/" % self.socket.getsockname()[1]
        threading.Thread(target=self.serve_forever, daemon=True).start()


def check_alerts(machine):
    def expect(line, text, code=0):
        output = machine.run(line, expect=code).output
        check(text in output, "%s does not print '%s': %s" % (line, text, output))

    def install(path, text):
        machine.run("printf %%s %s | install -D -m 700 /dev/stdin %s && systemctl daemon-reload"
                    % (shlex.quote(text.replace(URL, webhook.url)), path))

    def run_service():
        machine.run("systemctl start paxfs-check", expect=None)

    doctor, drop_in = "paxfs doctor | grep ' alerts  '", "/etc/systemd/system/paxfs-check.service.d/override.conf"
    machine.run("rm -f /usr/sbin/sendmail")
    expect("paxfs init 2>errors && [ ! -s errors ]", "no alert leaves this host, because sendmail")
    expect(doctor, "note  alerts      no alert leaves this host, because sendmail")
    expect("paxfs-check --test", "sendmail is not installed", 1)
    expect("ln -s /bin/true /usr/sbin/sendmail && %s && rm /usr/sbin/sendmail" % doctor,
           "ok    alerts      alerts are mailed to root")

    webhook = Webhook(machine)
    man_page = Path(REPOSITORY, "packaging/man/paxfs-check.8").read_text()
    install(drop_in, re.search(r"^\[Service\]\n.*\n.*\n", man_page, re.M)[0])
    expect(doctor, "ok    alerts      alerts go to the command")
    expect("systemctl stop paxfs-check.timer && " + doctor,
           "note  alerts      no alert leaves this host, because its periodic check is off")
    expect("paxfs-check --test", "curl has accepted")
    check("test message\n" in webhook.bodies.pop(), "the test message has not arrived")

    unit, script = code_blocks("Alerts by a command", "MONITORING.md")[:2]
    install(drop_in, unit)
    install("/usr/local/bin/notify-admin", script)
    odd = '"é" \\n %s\n\n'
    machine.run("printf %%s %s | /usr/local/bin/notify-admin" % shlex.quote(odd))
    check(json.loads(webhook.bodies.pop()) == {"text": odd}, "the script changes the text")
    webhook.code = 500
    expect("paxfs-check --test", "failed to send", 1)
    webhook.code, webhook.bodies = 200, []

    machine.run("paxfs stop")
    run_service()
    expect("paxfs-check cat", "paxfs start", 1)
    run_service()
    run_service()
    check(["no daemon" in json.loads(body)["text"] for body in webhook.bodies] == [True], webhook.bodies)
    expect(LOG_IN, "/var/lib/paxfs: no daemon")

    machine.run("paxfs start && systemctl restart paxfsd && paxfs status --wait 60")
    run_service()
    machine.run("[ ! -e /run/motd.d/paxfs ]")
    machine.reboot()
    machine.run("paxfs status --wait 60")
    check(not machine.status()["incidents"]["hosts"], "a restart or a reboot counts as an incident")
    machine.run("paxfs stop; paxfs-check; paxfs-check; [ -e /run/motd.d/paxfs ]")


@test(needs=package, limit=300)
def without_sendmail_the_package_says_so_and_alerts_by_webhook_and_at_login(package):
    with bare_network(1) as (machine,):
        machine.await_boot()
        machine.put(package, "paxfs.deb")
        machine.run("dpkg -i paxfs.deb")
        check_alerts(machine)
        machine.run("dpkg -r paxfs && [ ! -e /run/motd.d/paxfs ]")


@test(needs=archive, limit=300)
def without_sendmail_the_archive_says_so_and_alerts_by_webhook_and_at_login(archive):
    with bare_network(1) as (machine,):
        machine.await_boot()
        unpack(machine, archive)
        machine.run("archive/install --prefix /opt/paxfs")
        check_alerts(machine)
        machine.run("paxfs-uninstall && [ ! -e /run/motd.d/paxfs ]")


@test(needs=package, limit=300)
def doctor_notes_an_alert_command_that_cannot_run(package):
    def finding(*lines):
        machine.run("printf '%%s\\n' '[Service]' %s | install -D /dev/stdin %s && systemctl daemon-reload"
                    % (shlex.join(lines), "/etc/systemd/system/paxfs-check.service.d/override.conf"))
        result = machine.run("paxfs doctor", expect=None)
        codes.add(result.code)
        return re.search(r"^\w+ +alerts .*", result.output, re.M)[0]

    with bare_network(1) as (machine,):
        codes = set()
        machine.await_boot()
        machine.put(package, "paxfs.deb")
        machine.run("dpkg -i paxfs.deb && rm -f /usr/sbin/sendmail && paxfs init && paxfs mount /srv/shared && "
                    "install -D /bin/true '/opt/my tools/send' && install -D /bin/true /opt/bin/notify && "
                    "install -m 644 /bin/true /opt/plain")
        for command, wrong in (("paxfs-check /opt/missing secret", "/opt/missing"), ("paxfs-check notify", "notify"),
                               ("paxfs-check /opt/plain", "/opt/plain"), ("paxfs-check /opt", "/opt"),
                               ("paxfs-check test", "test"), ("/opt/paxfs-check cat", "/opt/paxfs-check")):
            line = finding("ExecStart=", "ExecStart=" + command)
            check(line.startswith("note") and "'%s'" % wrong in line and "secret" not in line, command + ": " + line)
        for command in "cat -n", "/opt/bin/notify", "'/opt/my tools/send' root", "${SENDER}":
            line = finding("ExecStart=", "ExecStart=paxfs-check " + command)
            check(line.startswith("ok"), command + ": " + line)
        for path in "Environment=PATH=/opt/bin:/usr/sbin:/usr/bin", "ExecSearchPath=/usr/sbin:/usr/bin:/opt/bin":
            line = finding(path, "ExecStart=", "ExecStart=paxfs-check notify")
            check(line.startswith("ok"), path + " is ignored: " + line)
        for unit, verdict in ("missing.service", "note"), ("paxfsd.service", "ok"):
            line = finding("[Unit]", "OnFailure=" + unit)
            check(line.startswith(verdict), unit + ": " + line)
        check(len(codes) == 1, "a note changes the exit code")
