"""The export of an account: a zip file with a folder for each feature that has data of it."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

from twisted.internet.task import deferLater

from penncloud.services.base.zip_format import Member, zip_pieces
from penncloud.services.common import Common
from penncloud.services.identity.accounts import NoSuchAccount, check_not_foreign
from penncloud.services.leaving.deletions import find_deletion

# After working for so long, an export lets the other requests of its process go first.
_TURN_S: Final = 0.01


class Exports:
    """Exports accounts."""

    def __init__(self, common: Common) -> None:
        self._common = common

    async def zip(self, name: str, *, actor: str) -> AsyncGenerator[bytes, None]:
        """Yield the zip file in pieces. Data that changes meanwhile is exported as it is found.

        Raises NoSuchAccount before the first piece, and errors of the store at any time. Then the file lacks
        its directory.
        """
        audit, reactor = self._common.audit, self._common.environment.reactor
        check_not_foreign(name, NoSuchAccount)
        await self._check_exists(name)
        entry, outcome = await audit.start(actor, "export account", name), "failed"
        try:
            turn_ends_s = reactor.seconds() + _TURN_S
            async with (
                aclosing(self._members(name)) as members,
                aclosing(zip_pieces(members)) as pieces,
            ):
                async for piece in pieces:
                    yield piece
                    if reactor.seconds() >= turn_ends_s:
                        await deferLater(reactor, 0)
                        turn_ends_s = reactor.seconds() + _TURN_S
            outcome = "done"
        finally:
            await audit.finish(entry, outcome)

    async def _members(self, name: str) -> AsyncGenerator[Member, None]:
        now = self._common.environment.now()
        for feature in self._common.features:
            async for file in feature.export(name):
                modified = now if file.modified is None else file.modified
                yield Member(f"{feature.name}/{file.path}", file.content, modified, file.size)
        # A deletion that has begun meanwhile may have taken data before it was read.
        await self._check_exists(name)

    async def _check_exists(self, name: str) -> None:
        if not await self._common.accounts.exists(name):
            raise NoSuchAccount(f"There is no account {name}.")
        deletion = await find_deletion(self._common.table, name)
        if deletion is not None and not deletion.can_cancel:
            raise NoSuchAccount(f"The account {name} is being deleted.")
