"""`penncloud lsm`: read the data directory of a storage server."""

from __future__ import annotations

import argparse
import os
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import unquote_to_bytes

import msgspec

from penncloud.cli._command import (
    DONE,
    FAILED,
    add_command,
    add_group,
    add_json_option,
    format_json,
    format_table,
    print_list,
)
from penncloud.platform.disks.disk import Disk
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.platform.errors import ConfigurationError
from penncloud.services.formats.times import utc_time
from penncloud.store.lsm import tool
from penncloud.store.lsm.content_directory import require_contents
from penncloud.store.lsm.entry import PutEffect
from penncloud.store.server.quarantine import (
    QuarantinedFile,
    quarantined_entries,
    quarantined_files,
)
from penncloud.store.wire.fields import quote

_Command = Callable[[Disk, argparse.Namespace], int]


def add_to(commands: Any) -> None:
    actions = add_group(commands, "lsm", "inspect the files of a storage server")

    def add(
        name: str,
        summary: str,
        command: _Command,
        *,
        lock: bool = True,
        details: str = "",
        example: str = "",
    ) -> argparse.ArgumentParser:
        parser = add_command(
            actions,
            name,
            summary,
            lambda arguments: _run(command, arguments, lock),
            details=details or "The server must not be running.",
            example=f"penncloud lsm {name} penncloud-data/storage-1 {example}".strip(),
        )
        parser.add_argument("path", metavar="DIR", help="data directory of a storage server")
        return parser

    add_json_option(add("inspect", "list tablets, their files and the log", inspect))
    add("verify", "verify all checksums; the exit code is 1 if a file is damaged", verify)
    find_ = add(
        "find",
        "show how a read finds a cell: memtable, Bloom filters and tables",
        find,
        example="greetings en",
    )
    find_.add_argument("row", metavar="ROW", help="percent-encoded, as `lsm dump` prints it")
    find_.add_argument("col", metavar="COL")
    dump_ = add("dump", "print all cells as JSON, one per line", dump)
    dump_.add_argument("--tablet", type=int, metavar="N", help="print only the cells of a tablet")
    quarantine_ = add(
        "quarantine",
        "list log entries that were removed during recovery",
        quarantine,
        lock=False,
        details="They may not have been committed.",
    )
    quarantine_.add_argument("file", metavar="FILE", nargs="?", help="print the entries of a file")
    add_json_option(quarantine_)
    for parser in (dump_, quarantine_):
        parser.add_argument("--values", action="store_true", help="include values, in base64")


def _run(command: _Command, arguments: argparse.Namespace, lock: bool) -> int:
    if not os.path.isdir(os.path.join(arguments.path, "lsm")):
        raise ConfigurationError(f"{arguments.path}: not the data directory of a storage server")
    require_contents(Path(arguments.path))
    # Reading needs no reactor.
    disk = RealDisk(arguments.path, None)
    if not lock:
        return command(disk, arguments)
    directory_lock = DirectoryLock(arguments.path)
    try:
        return command(disk, arguments)
    finally:
        directory_lock.release()


def inspect(disk: Disk, arguments: argparse.Namespace) -> int:
    found = tool.inspect(disk)
    if arguments.json:
        tablets = [
            {
                "tablet": tablet.tablet,
                "lo": tablet.lo,
                "hi": tablet.hi,
                "checkpoint": tablet.checkpoint_no,
                "version": tablet.version,
                "log_entries": tablet.tail,
                "tables": len(tablet.tables),
                "cells": sum(ref.cells for ref in tablet.tables),
                "bytes": sum(ref.bytes for ref in tablet.tables),
                "damaged": tablet.damaged or None,
            }
            for tablet in found.tablets
        ]
        log = {"segments": len(found.segments), "bytes": found.log_bytes}
        print(format_json(tablets=tablets, log=log, unused_files=found.unused_files))
        return DONE
    rows = [
        (
            tablet.tablet,
            f"{tablet.lo:08x}-{tablet.hi:08x}",
            tablet.checkpoint_no,
            tablet.version,
            tablet.tail,
            len(tablet.tables),
            sum(ref.cells for ref in tablet.tables),
            sum(ref.bytes for ref in tablet.tables),
            tablet.damaged or "ok",
        )
        for tablet in found.tablets
    ]
    header = (
        *("TABLET", "RANGE", "CHECKPOINT", "VERSION", "LOG ENTRIES"),
        *("TABLES", "CELLS", "BYTES", "STATE"),
    )
    print(format_table(header, rows))
    print(f"log: {len(found.segments)} segments, {found.log_bytes} bytes")
    for path in found.unused_files:
        print(f"unused file: {path}")
    return DONE


def verify(disk: Disk, _arguments: argparse.Namespace) -> int:
    report = tool.verify(disk)
    for problem in report.problems:
        print(f"DAMAGED: {problem}")
    print(f"verified {report.tables} tables, {report.cells} cells, {report.records} log records")
    return FAILED if report.problems else DONE


def find(disk: Disk, arguments: argparse.Namespace) -> int:
    row = unquote_to_bytes(os.fsencode(arguments.row))
    col = unquote_to_bytes(os.fsencode(arguments.col))
    rows = [(each.tablet, each.place, each.result) for each in tool.find(disk, row, col)]
    print(format_table(("TABLET", "PLACE", "RESULT"), rows))
    return DONE


def dump(disk: Disk, arguments: argparse.Namespace) -> int:
    for tablet, cell in tool.dump(disk, arguments.tablet):
        line: dict[str, object] = {
            "tablet": tablet,
            "row": quote(cell.row).decode(),
            "col": quote(cell.col).decode(),
            "version": cell.version,
            "size": len(cell.value),
        }
        if arguments.values:
            line["value"] = cell.value
        print(msgspec.json.encode(line).decode())
    return DONE


def quarantine(disk: Disk, arguments: argparse.Namespace) -> int:
    if arguments.file is not None:
        return _dump_quarantined(disk, arguments.file, arguments.values)
    files = quarantined_files(disk)
    rows = []
    for file in files:
        if file.header is None:
            rows.append((file.name, "", "", "", file.size_bytes, f"DAMAGED: {file.damaged}"))
            continue
        header = file.header
        time = datetime.fromtimestamp(header.at, UTC).isoformat(" ", "seconds")
        versions = f"{header.first}-{header.last}"
        rows.append((file.name, str(header.tablet), versions, time, file.size_bytes, header.why))
    titles = ("FILE", "TABLET", "VERSIONS", "TIME", "BYTES", "REASON")
    print_list(arguments, titles, rows, files=[_as_document(file) for file in files])
    return FAILED if any(file.header is None for file in files) else DONE


def _as_document(file: QuarantinedFile) -> dict[str, object]:
    header = file.header
    return {
        "name": file.name,
        "tablet": header and header.tablet,
        "first_version": header and header.first,
        "last_version": header and header.last,
        "time": header and utc_time(header.at),
        "bytes": file.size_bytes,
        "reason": header and header.why,
        "damaged": file.damaged or None,
    }


def _dump_quarantined(disk: Disk, name: str, values: bool) -> int:
    try:
        entries = quarantined_entries(disk, name)
    except FileNotFoundError:
        raise ConfigurationError(f"no file {name} in the quarantine") from None
    # `entries` is lazy: if the file is damaged, the intact entries are printed first.
    for entry in entries:
        effects = []
        for effect in entry.effects:
            change: dict[str, object] = {
                "row": quote(effect.row).decode(),
                "col": quote(effect.col).decode(),
            }
            if isinstance(effect, PutEffect):
                change["size"] = len(effect.value)
                if values:
                    change["value"] = effect.value
            effects.append(change)
        line = {
            "tablet": entry.tablet,
            "version": entry.version,
            "entry_epoch": entry.entry_epoch,
            "client": quote(entry.client).decode(),
            "seq": entry.seq,
            "effects": effects,
        }
        print(msgspec.json.encode(line).decode())
    return DONE
