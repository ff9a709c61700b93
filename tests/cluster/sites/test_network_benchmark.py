"""The comparing benchmarks with tiny sizes, and without the other replicated filesystems."""
import os, re, signal, subprocess

from harness import BIN, REPOSITORY, check, run, skip, test


def benchmark(c, name):
    if not os.path.exists("/dev/net/tun"):
        skip("this kernel has no /dev/net/tun")
    os.makedirs(c.dir, exist_ok=True)
    return [os.path.join(REPOSITORY, "bench", name), "--dir", c.dir]


def command(c, *options):
    return [*benchmark(c, "network"), "--systems", "paxfs,ext4",
            "--paxfs", "paxfs=" + BIN, "--round-trips", "1", "--scale", "0.02", "--mib", "2", "--rest", "0", *options]


def check_clean(c):
    check(not [name for name in os.listdir(c.dir) if name.startswith("paxfs-network-")], "the scratch files remain")
    check(c.dir + "/paxfs-network-" not in run("ps", "-eww", "-o", "args").output, "a server is still running")


@test(up=False, verify=False)
def the_network_benchmark_fills_its_table_and_marks_a_failing_system(c):
    broken = os.path.join(c.dir, "broken")
    os.makedirs(broken)
    os.symlink("/bin/false", os.path.join(broken, "paxfs"))
    workloads = "chown,rm,git,sqlite,append,shared,lock,read-cold,ls-cold,open-cold,stat-warm,kill-leader,cp,write-aligned"
    output = run(*command(c, "--paxfs", "broken=" + broken, "--rounds", "1", "--workloads", workloads),
                 expect=1, timeout=110).output
    rows = re.findall(r"^\| (.+) \| 1 \| (\d[^F|]*) \| FAILED \[\d+\] \| ([\d.,]+|-) \|$", output, re.MULTILINE)
    check(len(rows) == 17, "expected the 14 workloads and the 3 that create their files:\n" + output)
    check(re.search(r"SQLite.* \(\d+\.\d\d\)", output), "no round-trip times per call:\n" + output)
    check(re.search(r"\] broken: start: .*exit status 1", output), "no cause for the failure:\n" + output)
    check(0 < float(re.search(r"([\d.]+) to two hosts", output)[1]) < 65, "the bandwidth is not limited:\n" + output)
    check_clean(c)


@test(up=False, verify=False)
def an_interrupted_network_benchmark_prints_its_samples_and_cleans_up(c):
    with subprocess.Popen(command(c, "--rounds", "1", "--workloads", "chown", "--rest", "600"),
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as bench:
        output = ""
        for line in bench.stdout:
            output += line
            if re.search(r"tar-dirs +ext4", line):
                bench.send_signal(signal.SIGINT)
    check(bench.returncode == 130 and "| `tar x`" in output and "INCOMPLETE" in output, output)
    check_clean(c)


@test(up=False, verify=False)
def builds_are_compared_with_an_interval_over_the_delayed_network(c):
    output = run(*benchmark(c, "beside"), BIN, BIN, "--round-trip", "0.2", "--work", "cold", "--seconds", "0",
                 timeout=110).output
    ratios = re.findall(r"([\d.]+) \[([\d.]+), ([\d.]+)\]", output)
    check(len(ratios) == 2 and all(float(low) <= float(ratio) <= float(high) for ratio, low, high in ratios), output)
    check_clean(c)


@test(up=False, verify=False)
def the_stability_benchmark_slows_the_disks_and_sees_the_leases(c):
    output = run(*benchmark(c, "stability"), BIN, "--minutes", "0.1", "--busy", "0", timeout=110).output
    rows = {label: int(count.replace(",", "")) for label, count in re.findall(r"\| (.+) \| ([\d,]+) \|", output)}
    check(rows["Mean sync of the log, ms"] >= 10 and rows["Samples without a lease"] < rows["Samples"], output)
    check_clean(c)
