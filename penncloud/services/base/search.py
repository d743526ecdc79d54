"""Searches all features concurrently, without waiting for a slow one."""

from __future__ import annotations

from collections.abc import Collection, Coroutine, Sequence
from datetime import datetime
from typing import Any, Final

import msgspec
from attrs import evolve, frozen
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import gather
from penncloud.services.base.declarations import Feature
from penncloud.services.base.parts import Parts
from penncloud.services.base.search_results import Found, ResultKind
from penncloud.services.base.text_index.query import BadQuery, SearchQuery
from penncloud.services.formats.times import utc_time

MAX_RESULTS: Final = 100
WAIT_S: Final = 4.0

_log: Final = Logger()


@frozen
class Section:
    """The search results of one kind. If the search `has_failed`, the note of `found` says so."""

    kind: ResultKind
    found: Found
    has_failed: bool = False
    is_refused: bool = False  # the note says what the feature does not accept in the query


class Match(msgspec.Struct):
    """A search result as the API shows it. `url` is the path of its page; missing strings are empty."""

    kind: str
    title: str
    url: str
    snippet: str
    place: str
    time: datetime | None


class SearchedKind(msgspec.Struct):
    """The status of a search in one category, such as files: paging, failure and a note for the user.

    `note` tells why some results may be missing.
    """

    kind: str
    has_more: bool
    next_cursor: str | None
    has_failed: bool
    note: str


class Report(msgspec.Struct):
    """The output of a search for the API and the command line: the matches, and each category's status."""

    results: list[Match]
    kinds: list[SearchedKind]


def report(sections: Sequence[Section]) -> Report:
    """Convert search results to the `Report` that the API and the command show."""
    results = [
        Match(
            kind=x.kind,
            title=str(x.title),
            url=x.url,
            snippet=str(x.snippet),
            place=str(x.place),
            time=None if x.time is None else utc_time(x.time),
        )
        for section in sections
        for x in section.found.results
    ]
    kinds = [
        SearchedKind(
            x.kind.name, x.found.has_more, x.found.next or None, x.has_failed, str(x.found.note)
        )
        for x in sections
    ]
    return Report(results, kinds)


class Search:
    def __init__(
        self, environment: Environment, features: Sequence[Feature], parts: Parts, audit: AuditLog
    ) -> None:
        self._audit = audit
        self._reactor = environment.reactor
        self._features = features
        self._parts = parts

    def kinds(self, scopes: Collection[str] | None = None) -> dict[ResultKind, Feature]:
        """Return the result kinds, each with its feature. `scopes` limits them to what a token may read."""
        return {
            kind: feature
            for feature in self._features
            if self._parts.is_on(feature.name)
            for kind in feature.result_kinds
            if scopes is None or (kind.scope or feature.name) in scopes
        }

    async def find(
        self,
        user: str,
        query: SearchQuery,
        limit: int,
        *,
        kind: str = "",
        after: str = "",
        scopes: Collection[str] | None = None,
        among: Collection[str] = (),
    ) -> list[Section]:
        """Return up to `limit` results of each kind, or only of `kind`. `after` is a `Found.next`.

        `among` restricts the search to some kinds. Raises BadQuery if there is no such kind.
        """
        if kind not in (names := ["", *(each.name for each in self.kinds())]):
            raise BadQuery(tr("The result types are {kinds}.", kinds=", ".join(names[1:])))
        if not query.phrases and not query.filters:
            return []
        limit, query = min(limit, MAX_RESULTS), evolve(query, shared={})
        sections = await gather(
            self._wait(each, feature.search(user, query, limit, each, after if kind else ""))
            for each, feature in self.kinds(scopes).items()
            if kind in ("", each.name) and (not among or each.name in among)
        )
        if not any(each.found.results for each in sections):
            return sections
        # The query is right for another feature: `in:lab` can be a channel instead of a folder.
        return [Section(x.kind, Found()) if x.is_refused else x for x in sections]

    async def find_as(
        self, actor: str, user: str, query: SearchQuery, limit: int, *, kind: str, after: str
    ) -> list[Section]:
        """Like `find`, for an administrator. The audit log records the search, without its words."""
        await self._audit.record(actor, "search as user", user)
        return await self.find(user, query, limit, kind=kind, after=after)

    async def _wait(self, kind: ResultKind, search: Coroutine[Any, Any, Found]) -> Section:
        searching = Deferred.fromCoroutine(search)
        # Not `addTimeout`, which waits until the search has noticed that it is cancelled.
        answer: Deferred[Found] = Deferred()
        searching.addBoth(lambda outcome: None if answer.called else answer.callback(outcome))
        timeout = self._reactor.callLater(WAIT_S, answer.errback, TimeoutError())
        try:
            return Section(kind, await answer)
        except BadQuery as error:
            return Section(kind, Found(note=message_of(error)), is_refused=True)
        except TimeoutError:
            note = tr(
                "The search in {kind} took too long. Please try again.", kind=kind.label_in_sentence
            )
        except PennCloudError:
            note = tr(
                "The search in {kind} is not available at the moment. Please try again.",
                kind=kind.label_in_sentence,
            )
        except Exception:  # noqa: BLE001  The other features still answer.
            _log.failure("The search for {kind} has failed", kind=kind.name)
            note = tr(
                "The search in {kind} has failed. Please try again.", kind=kind.label_in_sentence
            )
        finally:
            if timeout.active():
                timeout.cancel()
            searching.cancel()
        return Section(kind, Found(note=note), has_failed=True)
