"""All timed workloads of bench/network, in the order of its table."""
from .databases import DATABASES
from .parallel import PARALLEL
from .workloads import BASIC

WORKLOADS = BASIC | PARALLEL | DATABASES
