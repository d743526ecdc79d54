"""Batches the messages that arrive for one mailbox at the same time, to store them in one write.

While a batch is stored, others for the mailbox wait, and are then stored together. So a busy mailbox needs
fewer writes, and a single message does not wait for others. The batches of several mailboxes begin together,
so that they share one message to the store, and its write to the disk.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from attrs import define, field
from twisted.internet.defer import Deferred

from penncloud.platform.environment import Environment

# Mailboxes whose batches begin before other work gets its turn.
_MAX_TOGETHER: Final = 16


@define(eq=False)
class _Waiting[T, R]:
    token: str
    item: T
    result: Deferred[R]


@define
class Batches[T, R]:
    """Batches concurrent deliveries to the same mailbox, so that each batch is stored with one call.

    `store` gets an owner and up to `max_items` items, and returns a result or an error for each item.
    """

    _environment: Environment
    _max_items: int
    _store: Callable[[str, Sequence[T]], Awaitable[Sequence[R | Exception]]]
    _waiting: dict[str, list[_Waiting[T, R]]] = field(factory=dict, init=False)
    _starting: list[Deferred[None]] = field(factory=list, init=False)

    def join(self, owner: str, token: str, item: T) -> Deferred[R]:
        """Queue an item for a batched write to a mailbox, and return a Deferred of its result.

        It joins the owner's next batch that has no item with this token.
        """
        waiting: _Waiting[T, R] = _Waiting(token, item, Deferred())
        if owner in self._waiting:
            self._waiting[owner].append(waiting)
        else:
            self._waiting[owner] = [waiting]
            Deferred.fromCoroutine(self._store_waiting(owner))
        return waiting.result

    async def _store_waiting(self, owner: str) -> None:
        while self._waiting[owner]:
            batch: list[_Waiting[T, R]] = []
            try:
                # The store confirms several bodies at once. Let all of their messages join the batch.
                await self._next_start()
                batch = self._take(owner)
                results = await self._store(owner, [each.item for each in batch])
            except Exception as error:  # noqa: BLE001 - the senders handle it
                batch = batch or self._take(owner)
                results = [error] * len(batch)
            for each, result in zip(batch, results, strict=True):
                if each.result.called:
                    continue  # It was cancelled.
                if isinstance(result, Exception):
                    each.result.errback(result)
                else:
                    each.result.callback(result)
        del self._waiting[owner]

    def _next_start(self) -> Deferred[None]:
        """Yield to the reactor, and resume together with the other mailboxes that have messages."""
        start: Deferred[None] = Deferred()
        if 0 < len(self._starting) < _MAX_TOGETHER:
            self._starting.append(start)
        else:
            self._starting = [start]
            Deferred.fromCoroutine(self._start_later(self._starting))
        return start

    async def _start_later(self, together: list[Deferred[None]]) -> None:
        await self._environment.give_way()
        if self._starting is together:
            self._starting = []
        for each in together:
            each.callback(None)

    def _take(self, owner: str) -> list[_Waiting[T, R]]:
        waiting = self._waiting[owner]
        first: dict[str, _Waiting[T, R]] = {}
        for each in waiting[: self._max_items]:
            first.setdefault(each.token, each)
        batch = list(first.values())
        self._waiting[owner] = [each for each in waiting if each not in batch]
        return batch
