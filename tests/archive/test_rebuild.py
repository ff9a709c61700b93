"""Build the archive again from the sources that come with it."""
import filecmp, os

from harness import check, run, scratch_directory, test
from packages import archive


@test(needs=archive, limit=1800)
def the_sources_give_the_same_archive_and_can_be_linked_with_another_library(archive):
    folder, name = os.path.split(archive)
    top = scratch_directory()
    run("tar", "-xf", "%s/sources-%s" % (folder, name.removesuffix(".gz")), "-C", top, "--strip-components=1")
    again = "%s/paxfs/build/package/%s" % (top, name)
    run(top + "/paxfs/scripts/package", "static", env=dict(os.environ, TZ="Asia/Tokyo"), timeout=1500)
    check(filecmp.cmp(archive, again, shallow=False), "the second build differs")

    os.mkdir(top + "/changed")
    run("sh", "-c", "LC_ALL=C sed 's/fuse: failed/FUSE: MARKED/g' paxfs/build/*-sysroot/usr/lib/*/libfuse3.a "
        ">changed/libfuse3.a", cwd=top)
    run(top + "/paxfs/scripts/package", "static", env=dict(os.environ, PAXFS_STATIC_LIBRARIES=top + "/changed"), timeout=600)
    run("zgrep", "-qa", "FUSE: MARKED", again)
