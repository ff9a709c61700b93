"""The help texts, the man pages and the shell completion agree."""
import os, re

from harness import BIN, REPOSITORY, nothing, test
from packages import output

MAN = os.path.join(REPOSITORY, "packaging/man")
OPTION = re.compile(r"(?<![\w-])--[a-z][a-z-]*")


def usage(program, *verb):
    code, printed = output(os.path.join(BIN, program), *verb, "--help")
    assert code == 0, "%s %s --help: exit %d: %s" % (program, " ".join(verb), code, printed)
    return printed


def options(text):
    return set(OPTION.findall(text)) - {"--help", "--version"}


def verbs_of_help(*request):
    """{verb: its lines}, from `paxfs help all`, or from the given form of help."""
    code, printed = output(os.path.join(BIN, "paxfs"), *(request or ("help", "all")))
    assert code == 0, printed
    verbs = {}
    for line, verb in re.findall(r"^(  ([a-z]+) .*\n)", printed, re.M):
        verbs[verb] = verbs.get(verb, "") + line
    return verbs


def subcommands(lines):
    """The words that follow the verb in @lines of verbs_of_help(), such as a and b in `verb [a|b]`."""
    return {word for words in re.findall(r"^  [a-z]+ \[?([a-z|-]+)", lines, re.M) for word in words.split("|")
            if word[:1].isalpha()}


def verbs_of_man():
    """{verb: its options}, from the heads `.It Cm VERB ...` of paxfs(8) and the text below them."""
    verbs, verb = {}, None
    for line in open(os.path.join(MAN, "paxfs.8")):
        head = re.match(r"\.It Cm ([a-z]+)", line)
        if line.startswith(".Sh EXIT"):
            break
        if head:
            verb = head.group(1)
        elif line.startswith(".Ss"):
            verb = None
        if verb:
            verbs.setdefault(verb, set()).update("-" + o for o in re.findall(r"Fl (-[a-z-]+)", line))
    return verbs


def same(what, one, other):
    assert one == other, "%s: only in --help: %s; only in the other: %s" % (
        what, sorted(one - other), sorted(other - one))


@test(needs=nothing)
def man_pages_lint():
    pages = sorted(os.listdir(MAN))
    assert pages == ["fence_paxfs.8", "mount.paxfs.8", "paxfs-check.8", "paxfs-csi.8", "paxfs-docker.8",
                     "paxfs-when-active.1", "paxfs.7", "paxfs.8", "paxfsd.8"], pages
    for page in pages:
        code, printed = output("mandoc", "-T", "lint", "-W", "warning", os.path.join(MAN, page))
        assert code == 0 and not printed, printed


@test(needs=nothing)
def man_pages_have_every_verb_and_option_of_help_and_no_other():
    shown, written = verbs_of_help(), verbs_of_man()
    same("the verbs in paxfs(8)", set(shown), set(written))
    for verb, lines in shown.items():
        same("paxfs(8), " + verb, options(lines + usage("paxfs", verb)), written[verb] - {"--help"})
    for program in "paxfsd", "mount.paxfs":
        page = open(os.path.join(MAN, program + ".8")).read()
        page = page.split(".Sh AS A SERVICE")[0].split(".Sh FILES")[0]
        long = {"-" + o for o in re.findall(r"Fl (-[a-z-]+)", page)} - {"--help", "--version"}
        same(program + "(8)", options(usage(program)), long)
    short = set(re.findall(r"^\.It Fl (\w)\b", open(os.path.join(MAN, "mount.paxfs.8")).read(), re.M))
    same("mount.paxfs(8)", set(re.findall(r"(?<=\s)-(\w) ", usage("mount.paxfs"))), short)


def complete(*words):
    code, printed = output(
        "bash", "--norc", "-euc", 'source "$0"; complete -p paxfs >/dev/null; COMP_WORDS=("$@"); '
        'COMP_CWORD=$(($# - 1)); _paxfs; printf "%s\\n" "${COMPREPLY[@]}"',
        os.path.join(REPOSITORY, "packaging/completion.bash"), "paxfs", *words)
    assert code == 0, printed
    return set(printed.split())


@test(needs=nothing)
def completion_offers_every_verb_and_option():
    shown = verbs_of_help()
    same("verbs", set(shown) | {"help", "--help", "--version"}, complete(""))
    same("help", set(shown) | {"all"}, complete("help", ""))
    for verb, lines in shown.items():
        offered = complete(verb, "x", "--")
        if verb in ("member", "dev", "snapshot"):
            subverbs = complete(verb, "")
            text = usage("paxfs", verb)
            same(verb, set(re.findall(r"paxfs %s ([a-z-]+)" % verb, text)), subverbs)
            for subverb in subverbs:
                offered |= complete(verb, subverb, "--")
        same(verb, options(lines + usage("paxfs", verb)), offered)
    assert complete("sta") == {"start", "status"}
    assert complete("mount", "/var/lib/paxfs", "/mnt", "-o", "t") == {"timeo="}
    assert complete("fsck", "/va") == set(), "paths must be left to the shell's completion"


@test(needs=nothing)
def help_fits_on_one_screen_and_agrees_with_help_all():
    paxfs = os.path.join(BIN, "paxfs")
    summary, everything = usage("paxfs"), output(paxfs, "help", "all")[1]
    assert len(summary.splitlines()) < 24, "no line is left for the prompt"
    assert max(map(len, (summary + everything).splitlines())) <= 80
    assert output(paxfs, "help") == (0, summary) and output(paxfs) == (1, summary)
    assert output(paxfs, "help", "frobnicate")[0] == 1
    shown = verbs_of_help()
    for verb, lines in verbs_of_help("--help").items():
        assert subcommands(lines) <= subcommands(shown[verb]) and options(lines) <= options(shown[verb]), lines
    source = open(os.path.join(REPOSITORY, "cli/paxfs.c")).read()
    same("the verbs of paxfs.c", set(shown), set(re.findall(r'"(\w+)", command_', source)))
    for verb in shown:
        assert output(paxfs, "help", verb) == (0, usage("paxfs", verb)), verb


@test(needs=nothing)
def help_man_page_and_completion_have_the_same_subcommands_and_settings():
    page = open(os.path.join(MAN, "paxfs.8")).read()
    for verb, lines in verbs_of_help().items():
        heads = re.findall(r"^\.It Cm %s (?:O[op] Cm )?([a-z][a-z-]*)(?: \| ([a-z]+))?" % verb, page, re.M)
        same("paxfs(8), " + verb, subcommands(lines), {word for head in heads for word in head if word})
        same("completion, " + verb, subcommands(lines), {word for word in complete(verb, "") if word[0] != "-"})
    settings = set(re.findall(r"^  ([a-z-]+)  ", usage("paxfs", "config"), re.M))
    source = open(os.path.join(REPOSITORY, "state/setting_table.c")).read()
    same("the settings of setting_table.c", settings, set(re.findall(r'^        "([a-z-]+)",', source, re.M)))
    same("the settings in paxfs(8)", settings, set(re.findall(r"^\.It Ic ([a-z-]+) Pq (?:host|cluster)", page, re.M)))
    same("the completed settings", settings, complete("config", "set", ""))
    for name in settings:
        assert "default" in complete("config", "set", name, ""), name


@test(needs=nothing)
def the_man_pages_have_the_exit_codes_of_the_code():
    header, *man = (" ".join(open(os.path.join(REPOSITORY, page)).read().split()) for page in (
        "base/exit_codes.h", "packaging/man/paxfs.8", "packaging/man/mount.paxfs.8"))
    programs = header.split("enum ")[1:]
    for program in programs:
        codes = ", ".join(map(" ".join, re.findall(r"= (\d+), /\* (.*?) \*/", program)))
        assert codes in " ".join(man), "not in a man page: " + codes
    assert len(programs) == 11, programs
