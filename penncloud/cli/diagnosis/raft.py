"""`penncloud raft`: read the data directory of a coordinator."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path
from typing import Any

from penncloud.cli._command import (
    DONE,
    FAILED,
    add_command,
    add_group,
    add_json_option,
    format_json,
    format_table,
)
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.platform.errors import ConfigurationError
from penncloud.store.coordinator.raft_driver import describe
from penncloud.store.coordinator.raft_store import PersistentState, inspect
from penncloud.store.coordinator.state_machine import StateMachine


def add_to(commands: Any) -> None:
    actions = add_group(commands, "raft", "inspect the Raft log of a coordinator")
    parser = add_command(
        actions,
        "inspect",
        "show term, vote, snapshot and log",
        run,
        details="The exit code is 1 if a file is damaged.",
        example="penncloud raft inspect penncloud-data/coordinator-1",
    )
    parser.add_argument("path", metavar="DIR", help="data directory of a coordinator")
    add_json_option(parser)


def run(arguments: argparse.Namespace) -> int:
    if not Path(arguments.path).is_dir():
        raise ConfigurationError(f"{arguments.path}: no such directory")
    # Reading needs no reactor.
    kept, damages = inspect(RealDisk(arguments.path, None))
    if kept is None:
        raise ConfigurationError(f"{arguments.path}: not the data directory of a coordinator")
    print(as_json(kept) if arguments.json else as_text(kept))
    for damage in damages:
        print(f"penncloud: damaged: {damage}", file=sys.stderr)
    return FAILED if damages else DONE


def as_json(kept: PersistentState) -> str:
    snapshot = kept.snapshot
    return format_json(
        term=kept.hard_state.term,
        vote=kept.hard_state.vote or None,
        snapshot={"index": snapshot.index, "term": snapshot.term, "bytes": len(snapshot.data)},
        voters=sorted(snapshot.membership.voters),
        learners=sorted(snapshot.membership.learners),
        entries=[
            {"index": each.index, "term": each.term, "kind": each.kind, "content": describe(each)}
            for each in kept.entries
        ],
    )


def as_text(kept: PersistentState) -> str:
    snapshot = kept.snapshot
    machine = StateMachine()
    machine.restore(snapshot.data)
    state = machine.state
    lines = [
        f"term      {kept.hard_state.term}",
        f"vote      {kept.hard_state.vote or '-'}",
        f"snapshot  index {snapshot.index}, term {snapshot.term}, {len(snapshot.data)} bytes:"
        f" {len(state.nodes)} servers, {len(state.tablets)} tablets",
        f"voters    {' '.join(sorted(snapshot.membership.voters)) or '-'}",
        f"learners  {' '.join(sorted(snapshot.membership.learners)) or '-'}",
        "",
    ]
    rows = [(entry.index, entry.term, entry.kind, describe(entry)) for entry in kept.entries]
    return "\n".join([*lines, format_table(("INDEX", "TERM", "KIND", "CONTENT"), rows)])
