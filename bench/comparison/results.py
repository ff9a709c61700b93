"""The samples of a run, and their Markdown table."""
import collections, statistics, sys
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from .catalog import WORKLOADS
from .stalls import FAULTS

TCP = {"to one host": (2,), "to two hosts at the same time": (2, 3)}


class Cell(NamedTuple):
    row: str
    round_trip_ms: float
    system: str


class Sample(NamedTuple):
    value: float = 0
    round_trips_per_call: float = 0
    failure: str = ""
    remark: str = ""


def figure(value: float) -> str:
    return f"{float(f'{value:.3g}'):,.10g}"


def print_row(*cells: str) -> None:
    print("| " + " | ".join(cells) + " |", flush=True)


def print_header(*titles: str) -> None:
    print_row(*titles)
    print_row("---", *["---:"] * (len(titles) - 1))


def log(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


class Results:
    def __init__(self) -> None:
        self.samples: dict[Cell, list[Sample]] = collections.defaultdict(list)
        self.round_trips: dict[float, list[float]] = collections.defaultdict(list)
        self.versions: dict[str, str] = {}
        self.notes: list[str] = []

    def add(self, cell: Cell, sample: Sample) -> None:
        self.samples[cell].append(sample)
        log(f"{cell.round_trip_ms:4g} ms  {cell.row:14} {cell.system:10} {sample.failure or figure(sample.value)}")

    def has_failures(self) -> bool:
        return any(sample.failure for samples in self.samples.values() for sample in samples)

    def note(self, text: str) -> str:
        if text not in self.notes:
            self.notes.append(text)
        return f"[{self.notes.index(text) + 1}]"

    def text(self, cell: Cell) -> str:
        samples = self.samples.get(cell)
        if not samples:
            return "-"
        good = [sample for sample in samples if not sample.failure]
        words = [figure(statistics.median(sample.value for sample in good))] if good else []
        if good and (ratio := statistics.median(sample.round_trips_per_call for sample in good)):
            words.append(f"({ratio:.2f})")
        if len(good) < len(samples):
            words.append("FAILED")
        notes = dict.fromkeys(" ".join((sample.failure or sample.remark).split()) for sample in samples)
        return " ".join(words + [self.note(f"{cell.system}: {note}") for note in notes if note])

    def rows(self, systems: Sequence[str]) -> Iterator[list[str]]:
        yield ["Workload", "Round trip, ms", *systems]
        yield ["---"] + ["---:"] * (1 + len(systems))
        labels = {row: w.label for row, w in WORKLOADS.items()} | {row: f.label for row, f in FAULTS.items()}
        for row, label in labels.items():
            measured = [ms for ms in self.round_trips if any(Cell(row, ms, name) in self.samples for name in systems)]
            for ms in measured:
                yield [label, f"{ms:g}", *(self.text(Cell(row, ms, name)) for name in systems)]
            for ms in measured if row == "write" else []:
                rates = ", ".join(f"{self.text(Cell('tcp', ms, name))} {name}" for name in TCP)
                yield [f"Plain TCP, MiB/s: {rates}", f"{ms:g}"] + [""] * len(systems)

    def markdown(self, systems: Sequence[str], settings: str) -> str:
        lines = ["| " + " | ".join(row) + " |" for row in self.rows(systems)]
        lines += ["", "- " + settings,
                  "- In parentheses: round-trip times per call that changes, syncs or locks a file on one client."]
        lines += [f"- Measured round trip for {wanted:g} ms: {min(times):.3f} to {max(times):.3f} ms."
                  for wanted, times in self.round_trips.items() if times]
        lines += [f"- {name}: {version}" for name, version in self.versions.items()]
        return "\n".join(lines + [f"- [{i}] {note}" for i, note in enumerate(self.notes, 1)])
