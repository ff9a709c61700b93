"""All timed workloads of bench/network, in the order of its table."""
from .databases import DATABASES
from .parallel import PARALLEL
from .small_writes import SMALL_WRITES
from .workloads import BASIC

WORKLOADS = BASIC | SMALL_WRITES | PARALLEL | DATABASES
