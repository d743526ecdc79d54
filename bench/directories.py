"""Temporary directories for the clouds of benchmarks."""

from __future__ import annotations

import re
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

_PROBLEM: Final = re.compile(r'(?m)^.*(?:"level":"|#)(?:warn|error|critical).*')
_SHOWN_PER_LOG: Final = 10


@contextmanager
def temporary_directory(parent: str | None = None) -> Iterator[str]:
    """Yield a new directory. If the block fails, print the problems in its logs before they are deleted."""
    with tempfile.TemporaryDirectory(prefix="penncloud-bench-", dir=parent) as name:
        try:
            yield name
        except Exception, SystemExit:
            for log in sorted([*Path(name).rglob("logs/*.log"), *Path(name).rglob("log")]):
                text = log.read_text("utf-8", "replace") if log.is_file() else ""
                for line in _PROBLEM.findall(text)[-_SHOWN_PER_LOG:]:
                    print(f"{log.relative_to(name)}: {line}", file=sys.stderr)
            raise
