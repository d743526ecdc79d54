"""Disks of stopped storage engines, for tests that damage them."""

from __future__ import annotations

import random

from attrs import evolve

from penncloud.store.lsm.keys import HASH_SPACE, pack
from tests.harness.memory_disk import MemoryDisk
from tests.store.lsm.machine import SMALL, Machine, delete, put


def stopped_server(
    seed: int, rows: int = 12, prefix: str = "row"
) -> tuple[MemoryDisk, dict[bytes, bytes]]:
    """Return a disk with several tables, large values and log segments, and its cells by key."""
    machine = Machine(seed, evolve(SMALL, compression="zstd" if seed % 2 else "none"))
    rng = random.Random(seed)
    machine.open()
    machine.run(machine.engine.create_tablet(1, 0, HASH_SPACE))
    machine.engine.set_meta(1, lambda: b"meta")
    cells = {}
    for version in range(1, 25 * rows):
        row, col = f"{prefix}{rng.randrange(rows)}", f"col{rng.randrange(20)}"
        key = pack(row.encode(), col.encode())
        if rng.random() < 0.2:
            cells.pop(key, None)
            machine.write(1, version, delete(row, col))
        else:
            cells[key] = rng.randbytes(8) * rng.choice((1, 10, 30, 200))
            machine.write(1, version, put(row, col, cells[key]))
    machine.run(machine.engine.close())
    machine.settle()
    return machine.disk, cells


def after_start(disk: MemoryDisk) -> MemoryDisk:
    """Return a disk on which a server has run, and written much to another tablet."""
    machine = Machine()
    machine.disk = disk._crash_into(MemoryDisk(machine.clock, machine.random))
    machine.engine = machine._engine()
    found = machine.open()[1]
    if not found.damaged:
        machine.engine.commit(1, found.version + len(found.tail))
    machine.run(machine.engine.create_tablet(2, 0, 1))
    for version in range(1, 8):
        machine.write(2, version, *(put("other", str(n), "x" * 900) for n in range(5)))
    machine.run(machine.engine.drop_tablet(2))
    machine.engine.reclaim()
    machine.settle()
    machine.run(machine.engine.close())
    return machine.disk


def paths_in(disk: MemoryDisk, directory: str, suffix: str = "") -> list[str]:
    return [f"{directory}/{name}" for name in disk.listdir(directory) if name.endswith(suffix)]
