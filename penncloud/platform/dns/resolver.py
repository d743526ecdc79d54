"""A DNS resolver with a cache, whose time, sockets and memory are bounded."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final, Literal

from twisted.internet.defer import Deferred, DeferredSemaphore, TimeoutError
from twisted.internet.task import deferLater
from twisted.names.error import DNSNameError, DNSServerError
from twisted.python.failure import Failure

from penncloud.platform.cache import Cache

if TYPE_CHECKING:
    from penncloud.platform.dns.name_servers import Address, Answer, NameServers

# Time for a lookup, including the wait for its turn.
LOOKUP_TIMEOUT_S: Final = 10.0
# Lookups that have sockets, and those that wait for their turn.
MAX_ACTIVE_LOOKUPS: Final = 100
MAX_WAITING_LOOKUPS: Final = 2000
MAX_CACHE_BYTES: Final = 4 * 1024 * 1024
# Longest times for which records, and the lack of records, are remembered.
MAX_TTL_S: Final = 3600
MAX_NEGATIVE_TTL_S: Final = 60

# Memory of an answer, without its records.
_ANSWER_BYTES: Final = 300

RecordType = Literal["A", "AAAA", "MX", "NS", "PTR", "SRV", "TXT"]
_Question = tuple[bytes, RecordType]


class Resolver:
    """Looks up records. Names are complete: no search domains or hosts file apply.

    Lookups fail with DNSNameError or DNSServerError. Equal lookups share their queries, and cancelling one
    does not affect the others. `find_servers` is called for each query, so the name servers can change.
    """

    def __init__(
        self,
        reactor: Any,
        find_servers: Callable[[], Coroutine[Any, Any, Sequence[Address]]],
        *,
        cache_bytes: int = MAX_CACHE_BYTES,
        max_active: int = MAX_ACTIVE_LOOKUPS,
        max_waiting: int = MAX_WAITING_LOOKUPS,
    ) -> None:
        self._reactor = reactor
        self._find_servers = find_servers
        self._cache: Cache[_Question, tuple[float, Answer]] = Cache(
            "dns_answers", cache_bytes
        )  # with the expiry
        self._max_lookups = max_active + max_waiting
        self._turns = DeferredSemaphore(max_active)
        self._waiting: dict[_Question, list[Deferred[Answer]]] = {}

    @cached_property
    def _servers(self) -> NameServers:
        # dnspython is large, and many processes never look up a name.
        from penncloud.platform.dns.name_servers import NameServers

        return NameServers(self._reactor)

    async def find(self, name: str, record_type: RecordType) -> list[Any]:
        question = name.encode().lower().removesuffix(b"."), record_type
        expiry, answer = self._cache.get(question) or (0.0, None)
        if answer is None or expiry <= self._reactor.seconds():
            answer = await self._share(question)
        if answer.values is None:
            raise DNSNameError(name)
        return list(answer.values)

    def _share(self, question: _Question) -> Deferred[Answer]:
        result: Deferred[Answer] = Deferred()
        if question in self._waiting:
            self._waiting[question].append(result)
        elif len(self._waiting) >= self._max_lookups:
            raise DNSServerError("too many lookups at once")
        else:
            self._waiting[question] = [result]
            Deferred.fromCoroutine(self._ask(question)).addBoth(self._finish, question)
        return result

    async def _ask(self, question: _Question) -> Answer:
        deadline = self._reactor.seconds() + LOOKUP_TIMEOUT_S
        # Earlier lookups have earlier deadlines, so the turn comes in time.
        await self._turns.acquire()
        try:
            finding = Deferred.fromCoroutine(self._find_servers())
            left_s = max(0, deadline - self._reactor.seconds())
            addresses = await finding.addTimeout(left_s, self._reactor)
            answer = await self._servers.ask(addresses, *question, deadline)
        except TimeoutError as error:
            raise DNSServerError("the name server has no address") from error
        finally:
            # Later, because many lookups that fail at once would otherwise nest their calls.
            await deferLater(self._reactor, 0)
            self._turns.release()
        if ttl_s := min(answer.ttl_s, MAX_TTL_S if answer.values else MAX_NEGATIVE_TTL_S):
            entry = self._reactor.seconds() + ttl_s, answer
            self._cache.put(question, entry, size_bytes=_ANSWER_BYTES + answer.size_bytes)
        return answer

    def _finish(self, outcome: Answer | Failure, question: _Question) -> None:
        for each in self._waiting.pop(question):
            if each.called:
                continue  # It was cancelled.
            if isinstance(outcome, Failure):
                each.errback(outcome)
            else:
                each.callback(outcome)
