"""The order of the measurements. A failure marks the cells of one system, and the run continues."""
import signal, time
from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeVar

from . import stalls
from .catalog import WORKLOADS
from .hosts import Network, tcp_mib_per_s
from .processes import Failure, Task, Timeout, now
from .results import TCP, Cell, Results, Sample, log
from .system import Replicated, System
from .workloads import Inputs, Trial

S = TypeVar("S", bound=System)
T = TypeVar("T")


def start_system(system: System) -> str:
    system.start()
    system.await_replication()
    return system.version()


class Schedule:
    def __init__(self, network: Network, systems: list[System], inputs: Inputs, rest_s: float, limit_s: float) -> None:
        self.network, self.systems, self.inputs, self.rest_s, self.limit_s = network, systems, inputs, rest_s, limit_s
        self.results = Results()
        self.abandoned: dict[System, str] = {} # with the reason
        self.wanted_ms = self.measured_ms = 0.0
        self.began = now()

    def announce(self, step: str) -> None:
        log(f"After {now() - self.began:.0f} s: {step}")

    def record(self, row: str, column: str, sample: Sample) -> None:
        self.results.add(Cell(row, self.wanted_ms, column), sample)

    def in_parallel(self, step: str, systems: Sequence[S], function: Callable[[S], T]) -> dict[S, T]:
        """Return the results of the systems on which @function succeeds, and abandon the others."""
        self.announce(step)
        tasks = {system: Task(partial(function, system)) for system in systems if system not in self.abandoned}
        results = {}
        for system, task in tasks.items():
            try:
                results[system] = task.result()
            except Failure as failure:
                self.abandoned[system] = f"{step}: {failure}"
                log(f"{system.name}: {self.abandoned[system]}")
        return results

    def set_round_trip(self, wanted_ms: float) -> None:
        self.wanted_ms, self.measured_ms = wanted_ms, self.network.set_round_trip(wanted_ms)
        self.results.round_trips[wanted_ms].append(self.measured_ms)

    def sample(self, system: System, row: str, directory: str) -> Sample:
        def measure() -> Sample:
            trial = Trial(system, directory, self.inputs)
            amount = WORKLOADS[row].function(trial)
            is_large = WORKLOADS[row].label.endswith("MiB/s") # limited by the bandwidth
            has_ratio = trial.calls and WORKLOADS[row].changes and not is_large
            return Sample(amount / trial.seconds,
                          trial.seconds * 1000 / trial.calls / self.measured_ms if has_ratio else 0,
                          remark="" if system.clients() == trial.clients else "the leader changed during a round")

        if system in self.abandoned:
            return Sample(failure=self.abandoned[system])
        try:
            return Task(measure, self.limit_s).result()
        except Failure as failure:
            if isinstance(failure, Timeout):
                self.abandoned[system] = f"{row}: {failure}"
            return Sample(failure=f"{row}: {failure}")

    def measure_tcp(self) -> None:
        for name, targets in TCP.items():
            self.record("tcp", name, Sample(Task(partial(tcp_mib_per_s, targets, self.inputs.mib)).result()))

    def run_round(self, rows: Sequence[str], number: int) -> None:
        """The systems take turns at each workload. Every second round reverses their order, because the background
        work of one system can slow the next one."""
        top = f"round{number}-{self.wanted_ms:g}"
        rested_at: dict[tuple[System, str], float] = {}
        self.announce(f"round {number} at {self.wanted_ms:g} ms")
        if "write" in rows:
            self.measure_tcp()
        for row in sorted(rows, key=lambda row: WORKLOADS[row].stage):
            files = WORKLOADS[row].source or row
            for system in self.systems if number % 2 else self.systems[::-1]:
                if WORKLOADS[row].role not in ("", *system.roles):
                    continue
                time.sleep(max(0, rested_at.get((system, files), 0) - now()))
                self.record(row, system.name, self.sample(system, row, f"{top}/{files}"))
                if WORKLOADS[row].changes:
                    rested_at[system, files] = now() + self.rest_s

        working = [system for system in self.systems if system not in self.abandoned]
        verified = self.in_parallel("check of the copies", working, lambda system: system.await_replication())
        for system in set(working) - set(verified):
            for row in rows:
                if samples := self.results.samples.get(Cell(row, self.wanted_ms, system.name)):
                    samples[-1] = Sample(failure=self.abandoned[system])

    def run_fault(self, row: str, number: int) -> None:
        """All systems lose a server at the same time. None recovers until all writers have finished."""
        fault, file = stalls.FAULTS[row], f"{row}{number}/file"
        systems = [system for system in self.systems if isinstance(system, Replicated) and fault.role in system.roles]
        time.sleep(self.rest_s / 2) # a server that has just returned must take part again
        measured = self.in_parallel(row, systems, lambda s: stalls.measure(s, fault, file, self.inputs.scaled(150)))
        self.in_parallel(f"recovery after {row}", systems, lambda s: stalls.recover(s, fault, file, measured[s]))
        for system in systems:
            failure = self.abandoned.get(system)
            self.record(row, system.name, Sample(failure=failure) if failure else Sample(measured[system].seconds))

    def run(self, rows: Sequence[str], round_trips_ms: Sequence[float], rounds: int) -> None:
        versions = self.in_parallel("start", self.systems, start_system)
        self.results.versions = {system.name: version for system, version in versions.items()}
        needed = {*rows, *(WORKLOADS[row].source for row in rows if row in WORKLOADS)}
        workloads = [row for row in WORKLOADS if row in needed]
        for number in range(1, rounds + 1) if workloads else []:
            for wanted_ms in round_trips_ms:
                self.set_round_trip(wanted_ms)
                self.run_round(workloads, number)
        for row, fault in stalls.FAULTS.items():
            if row in rows:
                self.set_round_trip(round_trips_ms[-1])
                for number in range(1 if fault.signal_number == signal.SIGSTOP else rounds): # a hang lasts a minute
                    self.run_fault(row, number)
        self.announce("finished")
