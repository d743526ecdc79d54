"""Home page: the cards of the features, checklists and used storage."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable
from datetime import UTC, datetime
from functools import partial
from sys import getsizeof
from typing import Any, Final

from penncloud.services.base.records import RowCache
from penncloud.services.cooperation import Checklists
from penncloud.services.identity.quotas import Usage
from penncloud.web.core.application import Application
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.home_cards import Visit
from penncloud.web.core.languages import reader
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import reader_zone
from penncloud.web.guests import GuestPages

_KEPT_BYTES: Final = 16 * 1024 * 1024


class _HomePage(Pages):
    """Renders the home page. Each card is cached, and rendered again only when its own rows change."""

    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._checklists = next(context.cloud.all_offered(Checklists), None)
        self._parts: RowCache[Hashable, Any] = RowCache(
            "home_pages",
            context.table,
            _KEPT_BYTES,
            context.environment.now,
            lambda part: getsizeof(str(part)),
        )

    async def show(self, request: WebRequest) -> bytes:
        if request.login.is_guest:
            return await GuestPages(self._context).home(request)
        if not self._cloud.settings.are_known:  # They decide which cards there are.
            await self._cloud.settings.refresh()
        user, zone, csrf = request.login.name, reader_zone.get(), request.csrf
        day = datetime.fromtimestamp(self._context.environment.now(), zone).date()
        visit = Visit(user, csrf, zone, day)
        key = user, reader(), self._cloud.parts.off
        cards = self._context.home_cards.shown()
        renderers: dict[Hashable, Callable[[], Any]] = {
            (card, key, card.varies_with(visit)): partial(card.render, visit) for card in cards
        }
        renderers["account", key, csrf] = partial(self._checklists_and_usage, user, csrf)
        *rendered, (checklists, usage) = await self._parts.get_many(renderers)
        # The cloud's free space expires within seconds, and would take the cached part with it.
        usage = await self._cloud.space.added_to(usage)
        areas: dict[str, str] = defaultdict(str)
        for card, html in zip(cards, rendered, strict=True):
            areas[card.area] += str(html)
        return self._context.page(
            request,
            "home.html",
            cards=tuple(cards),
            areas=areas,
            checklists=checklists,
            is_zone_known=zone is not UTC,
            storage=self._context.macro("components.html", "storage")(usage),
        )

    async def _checklists_and_usage(self, user: str, csrf: str) -> tuple[str, Usage]:
        """Return the rendered checklists and the storage use of a user.

        They share one read of the account, so that a page without checklists costs no more.
        """
        quotas = self._cloud.quotas
        if self._checklists is not None:
            account, checklists = await self._checklists.of(user)
        else:
            account = await self._cloud.accounts.get(user)
            checklists = {}
        quota = account.quota if account else None
        usage = await quotas.usage_within(
            user, await quotas.default_quota() if quota is None else quota
        )
        if not checklists:
            return "", usage
        return self._context.part("checklists.html", checklists=checklists, csrf=csrf), usage


def mount(app: Application, context: WebContext) -> None:
    app.route("/", guests=True)(_HomePage(context).show)
