"""Commands and child processes with time limits."""
import ctypes, multiprocessing, os, signal, subprocess, tempfile, time
from collections.abc import Callable
from typing import Generic, TypeVar

T = TypeVar("T")
MIB = 1 << 20
LIBC = ctypes.CDLL(None, use_errno=True)
now = time.monotonic


class Failure(Exception):
    pass


class Timeout(Failure):
    pass


def require(condition: object, problem: str) -> None:
    if not condition:
        raise Failure(problem)


def libc(function: str, *arguments: int | bytes) -> None:
    if getattr(LIBC, function)(*arguments) < 0:
        raise Failure(f"{function}: {os.strerror(ctypes.get_errno())}")


def run(*command: str, accept: int = 0) -> str:
    """Return the standard output. It goes to a file, because a daemon could keep a pipe open."""
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        status = subprocess.call(command, stdin=subprocess.DEVNULL, stdout=output, stderr=errors)
        output.seek(0)
        errors.seek(0)
        if status not in (0, accept):
            raise Failure(f"{' '.join(command)}: exit status {status}: {(output.read() + errors.read())[-400:]}")
        return output.read()


def retry(function: Callable[[], T], seconds: float = 90) -> T:
    deadline = now() + seconds
    while True:
        try:
            return function()
        except (Failure, OSError):
            if now() > deadline:
                raise
            time.sleep(0.25)


class Task(Generic[T]):
    """A function that runs in a child process. A call on a hung mount cannot be interrupted, so the process that
    collects the results uses mounts only through tasks."""

    def __init__(self, function: Callable[[], T], seconds: float = 180) -> None:
        self.seconds, self.began = seconds, now()
        self.pipe, sender = multiprocessing.Pipe(duplex=False)
        self.pid = os.fork()
        if self.pid == 0:
            try:
                sender.send(function())
            except Exception as error:
                sender.send(error if isinstance(error, Failure) else Failure(f"{type(error).__name__}: {error}"))
            finally:
                os._exit(0)
        sender.close()

    def result(self) -> T:
        with self.pipe:
            if not self.pipe.poll(max(0, self.began + self.seconds - now())):
                os.kill(self.pid, signal.SIGKILL)
                raise Timeout(f"no result within {self.seconds:g} s")
            try:
                value: T | Failure = self.pipe.recv()
            except EOFError:
                value = Failure("the measuring process was killed")
        os.waitpid(self.pid, 0)
        if isinstance(value, Failure):
            raise value
        return value
