"""The contents of the Debian package, and its installation without systemd."""
import glob, os, re, tempfile

from harness import REPOSITORY, test
from packages import output, package


@test(needs=package, limit=600)
def the_units_name_the_daemon_by_its_installed_path(package):
    """systemd searches only the standard directories for a bare name."""
    def check_program(unit, prefix):
        program = re.match(r"[\w-]+", os.path.basename(unit))[0].removesuffix("-backup")
        assert "ExecStart=%s/sbin/%s" % (prefix.replace(" ", "\\x20"), program) in open(unit).read().split(), unit

    tree = os.path.join(REPOSITORY, "build/package-" + output("dpkg", "--print-architecture")[1].strip())
    with tempfile.TemporaryDirectory() as temp:
        for prefix in temp + "/opt", temp + "/with space":
            code, printed = output("cmake", "--install", tree, "--prefix", prefix)
            assert code == 0, printed
            for name in "paxfsd.service", "paxfsd@.service", "paxfs-docker.service", "paxfs-check.service":
                unit = os.path.join(prefix, "lib/systemd/system", name)
                check_program(unit, prefix)
                printed = output("systemd-analyze", "verify", "--man=no", unit)[1]
                assert "paxfs" not in printed, printed
        assert output("dpkg-deb", "--extract", package, temp + "/package")[0] == 0
        for unit in (units := glob.glob(temp + "/package/**/*.service", recursive=True)):
            if not unit.endswith(("-announce.service", "-monitor@.service")): # they run no program of paxfs
                check_program(unit, "/usr")
        assert len(units) == 8, units


@test(needs=package, limit=600)
def lintian_finds_no_error_and_no_missing_hardening(package):
    code, printed = output("lintian", "--allow-root", "--display-info", "--fail-on", "error", package)
    assert code == 0 and not re.search(r"hardening-no-(pie|relro|bindnow)", printed), printed
    with tempfile.TemporaryDirectory() as temp:
        assert output("dpkg-deb", "--extract", package, temp)[0] == 0
        for program in "paxfs", "paxfsd", "mount.paxfs", "paxfs-holder":
            symbols = output("nm", "--dynamic", os.path.join(temp, "usr/sbin", program))[1]
            assert "__stack_chk_fail" in symbols, program + " has no stack protector"
            assert "printf_chk" in symbols, program + " is built without _FORTIFY_SOURCE"


@test(needs=package, limit=600)
def the_package_installs_works_upgrades_and_leaves_nothing_but_the_state(package):
    with tempfile.TemporaryDirectory() as temp:
        # Its processes and mounts end with its namespaces.
        code, printed = output("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child",
                            os.path.join(REPOSITORY, "tests/packaging/in-clean-root"), package, temp)
    assert code == 0 and printed.endswith("all is well\n"), printed
