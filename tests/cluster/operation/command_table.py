"""For each command of `paxfs help all`: the situations in which it must not exit with 0."""
import itertools
from typing import NamedTuple


class Row(NamedTuple):
    """In a line, @ stands for the mount, STATE for its state directory, and % for a directory of local files.
    The cluster has the voters n1 to n3, the directories dir and limited, the snapshot and the volume old, a quota
    on limited, and the backup %/backup. --state is added, unless the line has it or ends in --."""
    wrong: tuple[str, ...] = ()   # arguments that name nothing, or that the command cannot follow
    reports: tuple[str, ...] = () # arguments with which the output is the result
    needs_quorum: bool = False


def change(*wrong, reports=()):
    return Row(wrong, reports, needs_quorum=True)


def local(*wrong, reports=()):
    return Row(wrong, reports)


NO_MEMBERS = "n7", "N2", "127.0.0.2", "127.0.0.2:7600", "''"
NO_DIRECTORIES = "@/missing", "%", "''"

TABLE = {
    "init": local("--listen 127.0.0.4:0 --state %/new"),
    "join": local("no-token --state %/new"),
    "member ls": local("n2", "--force", reports=("", "--json")),
    "member add": change("n2", "''", "N8", "n8 --force", reports=("n6 --learner", "n6 --learner --json")),
    "member remove": change(*NO_MEMBERS, "n7 --json", "n7 --force", "n7 n2"),
    "member replace": change(*(old + " " + new for old in NO_MEMBERS for new in ("n1", "n9")), "n7 n7", "n2 ''"),
    "member promote": change(*NO_MEMBERS),
    "member set-addr": change(*(name + " 127.0.0.9:1" for name in NO_MEMBERS), "n2 127.0.0.9:99999"),
    "keys rotate": change("n2"),
    "leader transfer": change("n2"),
    "upgrade finish": local("n2"), # the feature level is already the highest, and never falls
    "upgrade": local("finsh", reports=("",)),
    "fence": change(*NO_MEMBERS, "n7 n2", "--list n2", reports=("--list --json",)),
    "unfence": change(*NO_MEMBERS),
    "mount": local("%/missing %/mnt", "STATE @ -o ro", "STATE @ -o relxed", "STATE %/second"),
    "umount": local(*NO_DIRECTORIES, "@/dir", "@ @"),
    "start": local("n2"),
    "stop": local("n2", "STATE n2 --", "--state %/missing STATE"),
    "restart": local("n2", "STATE n2 --", "--state %/missing STATE"),
    "compact": local("n2"),
    "config": local("lst", reports=("",)),
    "config list": local("ahead", reports=("", "--json")),
    "config get": local("ahed", "cache-size", reports=("", "ahead", "log-level --json")),
    "config set": change("ahed on", "ahead of", "ahead", "log-level loud", "snapshot-access group:no-such-group"),
    "ahead": local("of", reports=("", "--json")),
    "ahead on": change("n2"),
    "ahead off": change("n2"),
    "ahead acknowledge": local("n2"), # only the losses that this host reports
    "notify": local("of", reports=("", "--json")),
    "notify on": local("n2"),
    "notify off": local("n2"),
    "quota set": change(*NO_DIRECTORIES, "@/.paxfs", "@/dir --bytes lots", "@/dir 1G", "@/dir --force"),
    "quota list": local(*NO_DIRECTORIES, "@/dir", reports=("", "@/limited --json")),
    "quota remove": change(*NO_DIRECTORIES, "@/dir", "@/dir @/limited"),
    "quota take": change(*NO_DIRECTORIES, "@/dir"),
    "quota release": change(*NO_DIRECTORIES, "@/dir", "@/limited"),
    "quota share": change(*NO_DIRECTORIES, "@/dir"),
    "volume create": change("''", "new --size lots"),
    "volume list": local("missing", "missing --snapshots", "missing --removed", reports=("", "old --removed")),
    "volume resize": change("missing 9M"),
    "volume access": change("missing shared", "old open"),
    "volume snapshot": change("missing@s"),
    "volume restore": change("missing@s", "old@missing"),
    "volume remove": change("missing", "old@missing"),
    "volume undelete": change("missing"),
    "volume purge": change("missing"),
    "volume retention": local("long", reports=("",)),
    "volume release": change("missing n2", "old n7"),
    "status": local("n2", reports=("", "--json", "--wait 1")),
    "incidents acknowledge": local("n2"),
    "verify": change("n2", reports=("", "--json")),
    "doctor": local("n2", reports=("", "--json")),
    "top": local("--once n2", reports=("--once", "--json")),
    "ps": local("n2", reports=("--json",)),
    "locks": change(*("--break " + name for name in (*NO_DIRECTORIES, "99999999", "@/.paxfs/snapshots/old/dir")),
                    "--break @/dir --break @/limited", "@/dir", reports=("--json",)),
    "trace": local(*NO_DIRECTORIES, "99999999", reports=("--last", "1 --json", "@/dir")),
    "watch": local(*NO_DIRECTORIES, "@ --since yesterday"),
    "fsck": local("%", "%/missing", "STATE", reports=("%/stopped",)),
    "debug": local("%/missing/archive", "%/backup", reports=("-",)),
    "bench": local("%/missing", reports=("% --seconds 1",)),
    "snapshot create": change("''"),
    "snapshot list": local("%", reports=("",)),
    "snapshot delete": change("missing"),
    "snapshot restore": change("missing @/dir", "old @/missing"),
    "snapshot abandon": change("@/missing"),
    "snapshot diff": local("missing", "old missing", reports=("old",)),
    "snapshot schedule": local("dayly=1", reports=("",)),
    "snapshot keep": change("missing"),
    "snapshot access": change("al", "group no-such-group", reports=("",)),
    "backup init": change("%/directory --keep dayly=1"),
    "backup run": change("%/missing"),
    "backup list": local("%/missing", reports=("%/list",)),
    "backup prune": local("%/missing"),
    "backup forget": change("%/missing"),
    "backup record": change("missing"),
    "backup": local("%/missing/file", "%/file --snapshot missing", reports=("-",)),
    "backup ls": local("%/missing", "%/backup /missing", reports=("%/backup",)),
    "backup extract": local("%/backup /missing --to %/extracted"),
    "backup verify": local("%/missing", "%/backup %/missing", reports=("%/backup",)),
    "restore": local("%/missing --new-cluster --state %/new"),
    "recover": local("--state %", "--state STATE --force-new-cluster", reports=("--state %/stopped",)),
    "dev up": local("2", "3 --delete", "2 --arbiter", "3 --insecure-plain-text"),
    "dev kill": local(*NO_MEMBERS, "n2 --delete"),
    "dev start": local(*NO_MEMBERS, "n2 --arbiter", "n2 --base 1"),
    "dev stop": local(*NO_MEMBERS, "n2 --delete"),
    "dev add": change("n7", "--delete"),
    "dev remove": change(*NO_MEMBERS, "n2 --delete"),
    "dev replace": change(*NO_MEMBERS),
    "dev status": local("n2", reports=("", "--json")),
    "dev verify": change("n2", reports=("",)),
    "dev down": local("n2"),
}


def name_of(words):
    """The key in TABLE of a line of `paxfs help all`."""
    return " ".join(itertools.takewhile(lambda word: word.islower() and word[0] != "-", words[:2]))
