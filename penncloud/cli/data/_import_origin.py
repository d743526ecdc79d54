"""Runs the import of one user's data from another system, and shows progress and counts."""

from __future__ import annotations

import argparse
import getpass
import sys
from collections.abc import Callable, Mapping
from typing import Final, get_args

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import get_user_name
from penncloud.cli._command import DONE, FAILED
from penncloud.cli._progress import ImportProgress
from penncloud.cli.data._import_check import CheckOutput
from penncloud.platform.text.sizes import size_text
from penncloud.platform.text.typed_text import read_stdin_line
from penncloud.services.cloud import Cloud
from penncloud.services.formats.ledger import Kind, Tally
from penncloud.services.formats.sources import TryLater
from penncloud.services.identity.accounts import get_account
from penncloud.services.identity.cloud_space import CloudSpace
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.moving.check import Check
from penncloud.services.moving.destination import Destination
from penncloud.services.moving.origin import Amount, Origin
from penncloud.store.table import StorageFull, Unavailable

# An item takes about as long as so many bytes.
_ITEM_BYTES: Final = 20_000


def read_password(prompt: str) -> str:
    return getpass.getpass(prompt) if sys.stdin.isatty() else read_stdin_line() or ""


def run_origin(
    arguments: argparse.Namespace,
    user: str,
    make: Callable[[Cloud], Origin],
    *,
    lists_all: bool = False,
) -> int:
    """Run an import, or its `--check`, for the user or group `user` as typed. Return the exit code."""
    typed = get_user_name(arguments, user)

    async def run(cloud: Cloud) -> int:
        owner = cloud.renamed.key(typed)
        if await find_group(cloud.table, owner) is None:
            await get_account(cloud.table, owner)
        origin = make(cloud)
        if arguments.check:
            with CheckOutput(lists_all=lists_all) as result:
                await origin.copy_to(Check(cloud, owner, result))
                return result.conclude()
        with _Output(lists_all=lists_all) as output:
            await output.survey(origin, cloud.space)
            try:
                await origin.copy_to(Destination(cloud, owner, output))
            except QuotaExceeded:
                output.print(f"Give {typed} more space, and run the command again for the rest.")
                raise
            except StorageFull:
                output.print(
                    "Files that were only partly copied are discarded, which can free some space."
                    " Give the cloud more disk space, and run the command again for the rest."
                )
                raise
            except TryLater, Unavailable:
                output.print("Run the command again later for the rest.")
                raise
            finally:
                output.print_counts()
            if not output.tallies:
                output.print("Nothing was found to import.")
        return FAILED if output.failures or not output.tallies else DONE

    return with_cloud(arguments, run, needs_directory=True)


class _Output(ImportProgress):
    """Shows one progress bar for all kinds of items, and the count of each kind at the end."""

    def __init__(self, *, lists_all: bool) -> None:
        super().__init__(lists_all=lists_all)
        self._expected: Mapping[Kind, Amount] = {}

    async def survey(self, origin: Origin, space: CloudSpace) -> None:
        """Count the items to import, but only on a terminal, where the progress bar needs the totals."""
        if not self._is_terminal:
            return
        self.show("Counting what there is to import")
        self._expected = await origin.survey()
        size_bytes = sum(amount.size for amount in self._expected.values())
        free_bytes = await space.free_bytes()
        if free_bytes is not None and size_bytes > free_bytes:
            self.print(
                f"The source has {size_text(size_bytes)}, and the cloud has {size_text(free_bytes)} free."
                " If what is not imported yet does not fit, the import fills the cloud and stops."
            )

    def count(self, kind: Kind, step: Tally) -> None:
        super().count(kind, step)
        tally = self.tallies[kind]
        self.show(f"{_noun(kind)}: {tally.here:,}, {size_text(tally.size)}", self._part())

    def print_counts(self) -> None:
        if self.unlisted_notes:
            self.print(f"Further notes on what is left out: {self.unlisted_notes:,}")
        for kind in filter(self.tallies.__contains__, get_args(Kind)):
            tally = self.tallies[kind]
            present = tally.present - tally.identical
            text = f"Imported {_noun(kind)}: {tally.added + tally.updated:,}"
            text += f", there already: {present:,}" if present else ""
            self.print(f"{text}, failed: {tally.failed:,}" if tally.failed else text)

    def _part(self) -> float | None:
        done = total = 0
        for kind, amount in self._expected.items():
            tally = self.tallies.get(kind, Tally())
            done += min(tally.here + tally.failed, amount.items or 0) * _ITEM_BYTES
            done += min(tally.size, amount.size)
            total += (amount.items or 0) * _ITEM_BYTES + amount.size
        return done / total if total else None


def _noun(kind: Kind) -> str:
    return "messages" if kind == "mail" else kind
