"""The code blocks of the manual, so that the tests run the recipes as they are published."""
import glob, os, re

from harness import REPOSITORY, check


def postgresql_programs():
    """The directory of the installed version's programs."""
    found = sorted(glob.glob("/usr/lib/postgresql/*/bin/postgres"))
    check(found, "PostgreSQL is missing; run scripts/install-deps")
    return os.path.dirname(found[-1])


def code_blocks(heading, page="FAILOVER.md"):
    """The code blocks of a section, in order."""
    with open(os.path.join(REPOSITORY, "docs", page)) as f:
        parts = f.read().split("\n## %s\n" % heading)
    check(len(parts) == 2, '%s has no section "%s"' % (page, heading))
    blocks = re.findall(r"^ *```\w*\n(.*?)^ *```", parts[1].split("\n## ")[0], re.M | re.S)
    return [re.sub(r"/usr/lib/postgresql/\d+/bin", lambda _: postgresql_programs(), block) for block in blocks]


def when_active():
    """The text of the packaged script that waits for the lock."""
    with open(os.path.join(REPOSITORY, "packaging", "paxfs-when-active")) as f:
        return f.read()
