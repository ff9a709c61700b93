"""`paxfs config` lists, shows and changes the settings of the host and of the cluster."""
import grp, json

from harness import check, test, wait_until
from setting_commands import listed, paxfs

# name: scope, default, another value
SETTINGS = {
    "http": ("host", "default", "off"),
    "log-level": ("host", "info", "debug"),
    "reads": ("host", "leases", "majority"),
    "distant-reads": ("host", "auto", "local"),
    "lock-fence": ("host", "service", "host"),
    "lock-servers": ("host", "smbd.service,smb.service,nfs-ganesha.service", "none"),
    "notify": ("host", "off", "on"),
    "lock-timeout": ("cluster", "10", "20"),
    "ahead": ("cluster", "on", "off"),
    "snapshot-schedule": ("cluster", "off", "hourly=2,weekly=3"),
    "snapshot-access": ("cluster", "root", "group:" + grp.getgrgid(0).gr_name),
    "stale-access": ("cluster", "root", "all"),
}


def check_listed(c, k, changed_scopes):
    settings, table = listed(c, k), [line.split(None, 3) for line in paxfs(c, k, "config").splitlines()]
    check(list(settings) == list(SETTINGS), settings)
    for name, (scope, default, other) in SETTINGS.items():
        value = other if scope in changed_scopes else default
        check(settings[name] == dict(name=name, value=value, scope=scope, default=default,
                                     is_default=value == default), "n%d: %s" % (k, settings[name]))
        check([name, value, scope, "yes" if value == default else "no (%s)" % default] in table, table)
        check(paxfs(c, k, "config", "get", name) == value + "\n", "config get " + name)


@test()
def config_changes_every_setting_within_its_scope(c):
    c.await_ahead(1)
    check_listed(c, 1, ())
    for name, (_, _, other) in SETTINGS.items():
        check("invalid value 'x,'" in paxfs(c, 1, "config", "set", name, "x,", expect=1), name)
        result = json.loads(paxfs(c, 1, "config", "set", name + "=" + other, "--json"))
        check(result["value"] == other and result["takes_effect"] == ("restart" if name == "reads" else "now"), result)
    check_listed(c, 1, ("host", "cluster"))
    check_listed(c, 2, ("cluster",))

    def older(k, *command):
        return json.loads(paxfs(c, k, *command, "--json"))
    check(older(1, "notify")["active"] and not older(2, "ahead")["on"], "notify or ahead has another value")
    check(older(2, "snapshot", "access") == {"access": "group", "gid": 0}, "snapshot access has another value")
    paxfs(c, 2, "config", "set", "snapshot-schedule", "daily=4")
    check(older(2, "snapshot", "schedule") == dict(hourly=0, daily=4, weekly=0, monthly=0), "other rules remain")

    for name in SETTINGS:
        paxfs(c, 1, "config", "set", name, "default")
    check_listed(c, 1, ())


@test(nodes=1)
def config_has_the_settings_of_the_host_while_the_daemon_is_stopped(c):
    c.stop(1)
    for name, (scope, _, other) in SETTINGS.items():
        if scope == "host":
            check("when the daemon starts" in paxfs(c, 1, "config", "set", name, other), name)
            check(listed(c, 1)[name]["value"] == other, name)
            continue
        check(listed(c, 1)[name]["value"] is None and listed(c, 1)[name]["is_default"] is None, name)
        check([name, "unknown"] in map(str.split, paxfs(c, 1, "config", "get").splitlines()), name)
        for words in ("get", name), ("set", name, other):
            check("no daemon" in paxfs(c, 1, "config", *words, expect=1), words)
    for words in ("list", "http"), ("get", "http", "off"), ("set", "http"), ("set",), ("show",):
        check("usage" in paxfs(c, 1, "config", *words, expect=1), words)
    c.start(1)
    wait_until(lambda: c.status(1)["ahead"]["why_not"] == "reads", 10, "only majority reads prevent write-behind")
    check(json.loads(paxfs(c, 1, "notify", "--json"))["on"], "the daemon has not read the saved setting")
    check_listed(c, 1, ("host",))
