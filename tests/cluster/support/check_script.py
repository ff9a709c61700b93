"""Runs packaging/paxfs-check with stand-ins for paxfs, systemctl, sendmail and the clock."""
import contextlib, json, shutil, subprocess, tempfile
from pathlib import Path

from harness import REPOSITORY

TOP = Path(REPOSITORY)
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

    def expect(self, *results, command=(), **environment):
        for result in results:
            self.time += 300
            self.write("time", str(self.time))
            mailbox = self.write("mail", "")
            done = subprocess.run([self.root / "bin/paxfs-check", *command], cwd=self.root, timeout=120, text=True,
                                  env={"PATH": str(self.root / "bin"), "PAXFS_CHECK_ROOT": str(self.root), **environment},
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
            self.output, self.mails = done.stdout, mailbox.read_bytes().decode().split("\0")[:-1]
            assert (done.returncode, len(self.mails)) == result, (result, done, self.mails)

    def has(self, problems, *results):
        for result in results:
            self.set(problems, 1 if problems else 0)
            self.expect(result)

    def reboot(self):
        shutil.rmtree(self.root / "run", ignore_errors=True)


@contextlib.contextmanager
def new_host():
    with tempfile.TemporaryDirectory() as temp:
        yield Host(Path(temp))
