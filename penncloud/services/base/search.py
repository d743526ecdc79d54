"""The search in all features. It asks them at the same time, and does not wait for a slow one."""

from __future__ import annotations

from collections.abc import Collection, Coroutine, Sequence
from typing import Any, Final

from attrs import frozen
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.concurrency import gather
from penncloud.services.base.declarations import Feature
from penncloud.services.base.search_results import Found, ResultKind
from penncloud.services.base.text_index.query import BadQuery, SearchQuery

MAX_RESULTS: Final = 100
WAIT_S: Final = 4.0

_log: Final = Logger()


@frozen
class Section:
    """The answer for one kind of results. If it `has_failed`, the note of `found` says so."""

    kind: ResultKind
    found: Found
    has_failed: bool = False


class Search:
    def __init__(self, environment: Environment, features: Sequence[Feature]) -> None:
        self._reactor = environment.reactor
        self._features = features

    def kinds(self, scopes: Collection[str] | None = None) -> dict[ResultKind, Feature]:
        """Return the kinds of results with their features. With `scopes`, only those for such a token."""
        return {
            kind: feature
            for feature in self._features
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
    ) -> list[Section]:
        """Return up to `limit` results of each kind, or only of `kind`. `after` is a `Found.next`."""
        if not query.phrases and not query.filters:
            return []
        limit = min(limit, MAX_RESULTS)
        return await gather(
            self._wait(each, feature.search(user, query, limit, each, after if kind else ""))
            for each, feature in self.kinds(scopes).items()
            if kind in ("", each.name)
        )

    async def _wait(self, kind: ResultKind, search: Coroutine[Any, Any, Found]) -> Section:
        searching = Deferred.fromCoroutine(search)
        # Not `addTimeout`, which waits until the search has noticed that it is cancelled.
        answer: Deferred[Found] = Deferred()
        searching.addBoth(lambda outcome: None if answer.called else answer.callback(outcome))
        timeout = self._reactor.callLater(WAIT_S, answer.errback, TimeoutError())
        try:
            return Section(kind, await answer)
        except BadQuery as error:
            return Section(kind, Found(note=str(error)))
        except TimeoutError:
            problem = "took too long"
        except PennCloudError:
            problem = "is not available at the moment"
        except Exception:  # noqa: BLE001  The other features still answer.
            _log.failure("The search for {kind} has failed", kind=kind.name)
            problem = "has failed"
        finally:
            if timeout.active():
                timeout.cancel()
            searching.cancel()
        note = f"The search in {kind.label.lower()} {problem}. Please try again."
        return Section(kind, Found(note=note), has_failed=True)
