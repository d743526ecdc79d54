"""Damages the files of a real storage server, as a failing disk does."""

from __future__ import annotations

import random
from pathlib import Path
from typing import Final

from tests.harness.memory_disk import Decay
from tests.harness.simulation.decay import FILES

# A server that has lost both manifests needs an administrator.
KINDS: Final = tuple(kind for kind in FILES if kind != "both manifests")
# A running server scrubs these. It notices damage to the others only when it starts.
SCRUBBED_KINDS: Final = ("values", "table", "meta")
DECAYS: Final = (Decay.FLIP, Decay.ZERO, Decay.TRUNCATE, Decay.REMOVE)
_SECTOR_BYTES: Final = 512


def damage_file(data: Path, kind: str, how: Decay, rng: random.Random) -> None:
    """Damage one file of a kind in the data directory of a server that does not run just now."""
    directory, suffix = FILES[kind]
    paths = sorted((data / directory).glob(f"*{suffix}"))
    # Logs and value files are allocated in advance, and end with zeros.
    sizes = [len(path.read_bytes().rstrip(b"\0")) for path in paths]
    if not any(sizes):
        return
    [(path, size)] = rng.choices(list(zip(paths, sizes, strict=True)), sizes)
    if how is Decay.REMOVE:
        path.unlink()
        return
    offset = rng.randrange(size)
    with path.open("r+b") as file:
        if how is Decay.TRUNCATE:
            file.truncate(offset)
        elif how is Decay.ZERO:
            start = offset - offset % _SECTOR_BYTES
            file.seek(start)
            file.write(bytes(min(_SECTOR_BYTES, size - start)))
        else:
            file.seek(offset)
            [byte] = file.read(1)
            file.seek(offset)
            file.write(bytes([byte ^ 1 << rng.randrange(8)]))
