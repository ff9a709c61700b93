"""Run a command on a pseudo-terminal."""
import fcntl, os, pty, select, struct, subprocess, termios

from harness import PATIENCE, check, check_in_time, now, wait_end


def on_terminal(*arguments, rows=24, quit_after=None, timeout=60):
    """Return all that the command prints; it must exit with 0. Type q once the text @quit_after has appeared."""
    master, slave = pty.openpty()
    fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("4H", rows, 80, 0, 0))
    process = subprocess.Popen(arguments, stdin=slave, stdout=slave, stderr=slave)
    output, deadline = b"", now() + timeout * PATIENCE
    try:
        while True:
            has_exited = process.poll() is not None
            if select.select([master], [], [], 0.1)[0]:
                output += os.read(master, 65536)
            elif has_exited:
                break
            check_in_time(now() < deadline, "%s does not end: %r" % (arguments, output))
            if quit_after and quit_after.encode() in output:
                os.write(master, b"q")
                quit_after = None
        check(wait_end(process, 1) == 0, "%s failed: %r" % (arguments, output))
        return output.decode(errors="replace")
    finally:
        process.kill()
        process.wait()
        os.close(master)
        os.close(slave)
