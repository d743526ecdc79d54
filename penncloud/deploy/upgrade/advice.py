"""Builds the instructions that an administrator has to follow by hand. No I/O."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Final

MACHINE_UPGRADE: Final = "run `scripts/upgrade` in a clone of the new release"
CONTAINER_UPGRADE: Final = "update the clone on the host, and run `penncloud upgrade` there"
CONTAINER_ROLLBACK: Final = (
    "run `penncloud upgrade --rollback` on the host, or start the previous image if you do not use"
    " Compose"
)
CONTAINER_RESTORE: Final = (
    "Let the previous image restore `{backup}` into an empty volume: see"
    " docs/running/container.md#downgrade-after-finalization."
)


def command_of(installation: Path) -> list[str]:
    """Return the command of an installation. Its bin/penncloud may be a link to another release."""
    return [f"{installation}/bin/python", "-Pm", "penncloud.cli"]


def numbered(steps: Iterable[str]) -> str:
    return "\n".join(f"{number}. {step}" for number, step in enumerate(steps, 1))


def restore_steps(release: str, backup: str, *, has_external_store: bool, is_alone: bool) -> str:
    """Return instructions for restoring a backup by hand with an earlier release.

    `backup` has the arguments that select the backup.
    """
    restore = f"penncloud restore {backup} --data NEW-DIRECTORY"
    steps = [
        "Stop all machines, with `systemctl disable --now` and their services, or with"
        " `penncloud down`. Keep their data.",
        f"On each, install {release} with pip, as in docs/running/upgrade-by-hand.md. Do not start it.",
    ]
    if has_external_store:
        steps.append(
            f"Run `{restore}`, and name an empty database with `--set store.url=URL`, or an empty"
            " bucket with `--set store.blobs=URL`, if the cloud had one."
        )
    else:
        steps.append(f"Run `{restore}` on one machine.")
    steps[-1] += " An unencrypted backup needs your --single, --host, --advertise and --set, too."
    steps.append(
        "For systemd, run `penncloud down --data NEW-DIRECTORY`, and then"
        " `penncloud install --data NEW-DIRECTORY --now`."
    )
    if not is_alone:
        steps.append(
            "Add each other machine with `penncloud node invite` and `penncloud join`, in an empty"
            " directory."
        )
    steps.append("If you have automatic backups, run `penncloud backup-plan resume`.")
    return numbered(steps)
