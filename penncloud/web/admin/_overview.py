"""The first page of the admin console: people, problems, servers and graphs."""

from __future__ import annotations

import re
from functools import partial
from typing import Any, ClassVar, Final

from penncloud.platform.i18n import Listed, as_sentence, tr, translate
from penncloud.services.base.concurrency import both
from penncloud.services.health.feature import HealthFeature
from penncloud.services.health.status import Health, NoSuchWarning
from penncloud.store.table import StorageFailed, Unavailable
from penncloud.web.admin._cluster import ClusterPages
from penncloud.web.admin._graphs import Graphs, graphs_of
from penncloud.web.admin._remedies import remedy_for
from penncloud.web.core.application import see_other
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest

# Checks that take longer go on, and the next update of the page shows them.
PATIENCE_S: Final = 1.0
_CHANGE_PATIENCE_S: Final = 5.0
MAX_COUNTED: Final = 500
_NAME: Final = re.compile(r"\S*[\d_/]")  # begins a server's name, a key or a URL


def _sentence(text: str) -> str:
    """Translate a health finding and format it as a sentence. A leading name is not capitalized."""
    sentence = translate(as_sentence(Listed.of([text])))
    if _NAME.match(sentence):
        return translate(text)[:1] + sentence[1:]
    return sentence


class OverviewPages(ClusterPages):
    done: ClassVar = {
        "accept": tr("Warning dismissed."),
        "reopen": tr("Warning reopened."),
    }

    @property
    def _health(self) -> Health:
        return self._cloud.feature(HealthFeature).health

    async def show(self, request: WebRequest) -> bytes:
        state = both(self._health.worded_status(PATIENCE_S), self._known_servers(request))
        figures = both(self._count_people(request), self._graphs(request))
        (status, servers), (people, graphs) = await both(state, figures)
        now = self._cloud.environment.now()
        releases = {name: x.text(now) for name, x in self._health.checks.releases().items()}
        known = servers["overview"].servers if servers["overview"] else ()
        return self._page(
            request,
            "overview",
            status=status,
            sentence=_sentence,
            people=people,
            max_counted=MAX_COUNTED,
            graphs=graphs,
            releases=releases,
            space=self._health.checks.space(),
            remedy_for=partial(remedy_for, servers=known, user=request.login.name),
            **servers,
        )

    async def change(self, request: WebRequest, action: str) -> bytes:
        """Dismiss ("accept") a health warning, or reopen it."""
        actor, id_ = request.login.name, request.form().text("id")
        try:
            if action == "accept":
                await self._health.accept(actor, id_, _CHANGE_PATIENCE_S)
            elif action == "reopen":
                await self._health.reopen(actor, id_)
            else:
                raise WebError(404, tr("There is no page at this URL."))
        except NoSuchWarning:
            return see_other(request, "/admin")  # It has changed since the page was shown.
        return see_other(request, f"/admin?done={action}")

    async def _count_people(self, request: WebRequest) -> tuple[int, int] | None:
        """Count users and groups. Return None for a live refresh of the page, or if the store fails."""
        if request.query.text("live", ""):
            return None
        try:
            return await both(
                self._cloud.accounts.count(MAX_COUNTED + 1, PATIENCE_S),
                self._cloud.groups.count(MAX_COUNTED + 1, PATIENCE_S),
            )
        except Unavailable, StorageFailed:
            return None

    async def _graphs(self, request: WebRequest) -> Graphs | None:
        """Return the graphs, or None for an update by admin.js, which does not replace them."""
        return None if request.query.text("live", "") else await graphs_of(self._context, request)

    async def _known_servers(self, request: WebRequest) -> dict[str, Any]:
        try:
            return await self._server_values(request)
        except Unavailable:
            return {"overview": None, "machines": []}
