#!/usr/bin/env python3
"""Check that the generated pages of docs/reference are current: reference.py BUILD_DIR"""
import subprocess
import sys
from pathlib import Path

GENERATOR = Path(__file__).resolve().parents[2] / "scripts/reference"

if __name__ == "__main__":
    sys.exit(subprocess.call([sys.executable, "-B", GENERATOR, "--check", "--programs", Path(sys.argv[1], "bin")]))
