"""Stops a server whose release is too old for the stored data, and reports data that is not usable yet."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from attrs import define
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.task import deferLater

from penncloud.platform.config import Role
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.migrations import DataTooNew, Migrations
from penncloud.store.table import Table
from penncloud.taps._converted_table import is_converting

_RETRY_S: Final = 1.0


@define
class DataGuard:
    """Calls `fail` to stop the server once the stored data's format is too new for this release.

    It is a `Node` that watches the data version.

    It does not delay the start, because servers also have to answer while the store is down. It keeps
    watching, because a server that was removed while it was cut off can come back.
    """

    _reactor: Any
    _migrations: Migrations
    _fail: Callable[[str], None]
    _table: Table
    _guarding: Deferred[None] | None = None

    async def start(self) -> None:
        self._guarding = Deferred.fromCoroutine(self._guard())
        self._guarding.addErrback(lambda failure: failure.trap(CancelledError))

    async def stop(self) -> None:
        guarding, self._guarding = self._guarding, None
        if guarding is not None:
            guarding.cancel()

    def readiness_error(self) -> str:
        if is_converting(self._table):
            return "the data of an earlier release is being converted"
        return ""

    def reload(self, role: Role) -> frozenset[str]:
        return frozenset()

    async def _guard(self) -> None:
        changed: Deferred[None] = Deferred()
        watch = self._migrations.watch(lambda _: None if changed.called else changed.callback(None))
        try:
            while True:
                changed = Deferred()
                try:
                    await self._migrations.check()
                except DataTooNew as error:
                    self._fail(str(error))
                    return
                except PennCloudError:
                    await deferLater(self._reactor, _RETRY_S)
                else:
                    await changed
        finally:
            watch.stop()
