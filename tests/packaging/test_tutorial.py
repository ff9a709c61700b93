"""The tutorial on this machine's Debian. tests/archive repeats it on others."""
import tutorial
from harness import test
from machines import bare_network
from packages import archive


@test(needs=archive, limit=600)
def the_tutorial_works_as_printed(archive):
    with bare_network(3) as cluster:
        tutorial.follow(cluster, archive)
