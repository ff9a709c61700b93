"""A host saves its early changes when it stops without having sent them. Its next daemon writes them late, unless a
lock may have guarded them."""
import errno, fcntl, os

import outages
from early_changes import OLD, Job, end_generation, lines, scene, shut_down, stranded
from files import write
from harness import test, wait_until
from unconfirmed import fsync

LINES = lines(100)


def appends(job):
    return [job.append("log", line) for line in LINES]


def check_saved_changes_are_written(c):
    def prepare(job):
        return appends(job) + [job.overwrite("table", b"late"), job.overwrite("overtaken", b"late")]

    with scene(c) as s:
        with stranded(s, prepare) as job:
            before = outages.expiries(c, s.victim)
            write(job.there("overtaken"), b"other")
            shut_down(job)
            wait_until(lambda: outages.expiries(c, s.victim) > before, outages.EXPIRY_S, "the session expires")
        c.start(s.victim)
        job.check_refused("overtaken")
        job.check_file("log", OLD + b"".join(LINES))
        job.check_file("table", b"late456789")
        job.check_file("overtaken", b"other56789")
        check_only_publishing_fails(job, "overtaken", errno.ESTALE)
        Job(s).await_early()


def check_only_publishing_fails(job, name, code):
    job.process = job.service.process()
    job.run((fsync, job.here(name)))
    job.check_fails("the rename", (os.rename, job.here(name), job.here("published")), code)


@test(up=False)
def the_saved_changes_of_a_reboot_are_written_late_unless_they_are_overtaken(c):
    check_saved_changes_are_written(c)


@test(up=False, unfinished=True)
def the_saved_changes_of_a_reboot_are_written_late_at_the_next_feature_level(c):
    check_saved_changes_are_written(c)


def check_guarded_changes_are_refused(c):
    """The lock ends with the mount, so another host could take it before the changes arrive."""
    def prepare(job):
        job.run((fcntl.flock, job.fd("lock"), fcntl.LOCK_EX))
        return appends(job)

    with scene(c) as s:
        with stranded(s, prepare) as job:
            end_generation(job)
            shut_down(job)
        c.start(s.victim)
        job.check_refused("log")
        job.check_file("log", OLD)
        check_only_publishing_fails(job, "log", errno.ENOTCONN)


@test(up=False)
def a_reboot_refuses_the_changes_of_a_service_with_a_lock(c):
    check_guarded_changes_are_refused(c)


@test(up=False, unfinished=True)
def a_reboot_refuses_the_changes_of_a_service_with_a_lock_at_the_next_feature_level(c):
    check_guarded_changes_are_refused(c)


@test(up=False, unfinished=True)
def the_lock_of_another_service_refuses_no_saved_change(c):
    with scene(c) as s:
        owner = s.owner()
        with stranded(s, appends) as job:
            end_generation(job)
            shut_down(job)
            owner.service.end()
        c.start(s.victim)
        job.check_refused()
        job.check_file("log", OLD + b"".join(LINES))
