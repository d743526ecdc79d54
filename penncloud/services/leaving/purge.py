"""Purges permanently deleted data now: first from the table's cells, then from the servers' files."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from msgspec import MsgspecError

from penncloud.platform.errors import PennCloudError
from penncloud.services.common import Common
from penncloud.services.leaving.deletions import Deletions


async def purge_now(
    common: Common,
    deletions: Deletions,
    purge_servers: Callable[[], Awaitable[dict[str, str]]],
    *,
    actor: str,
    empties_trash: bool = False,
) -> dict[str, str]:
    """Purge deleted data, and return what could not be purged, with the reasons (see `purge_servers`).

    What can still be restored is not deleted data: the kept data of deleted owners, and without
    `empties_trash` the contents of the Trash page. Raises Unavailable.
    """
    target = "deleted data and everybody's trash" if empties_trash else "deleted data"
    entry = await common.audit.start(actor, "purge", target)
    problems: dict[str, str] = {}

    async def attempt(name: str, work: Awaitable[object]) -> None:
        try:
            await work
        except (PennCloudError, MsgspecError) as error:
            problems[name] = str(error)

    for deletion in await deletions.all():
        await attempt(f"deletion {deletion.name}", deletions.hurry(deletion.name))
    async for name, step in common.purging.steps(empties_trash=empties_trash):
        await attempt(name, step())
    problems |= await purge_servers()
    await common.audit.finish(entry, "incomplete" if problems else "done")
    return problems
