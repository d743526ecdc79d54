"""What the pages of the admin console have in common."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar, Final

from penncloud.web.core.context import Pages
from penncloud.web.core.request import WebRequest

CSV: Final = "text/csv; charset=utf-8"


class AdminPages(Pages):
    # The current tab in `frame.html`. By default, it has the name of the template.
    tab = ""
    # Confirmations, by the argument `done` with which an action redirects.
    done: ClassVar[Mapping[str, str]] = {}

    def _page(self, request: WebRequest, template: str, problem: str = "", **values: Any) -> bytes:
        """Render `admin/TEMPLATE.html`."""
        values = self._common_values(request, template) | values
        return self._context.page(request, f"admin/{template}.html", problem, **values)

    async def _long_page(self, request: WebRequest, template: str, **values: Any) -> bytes:
        values = self._common_values(request, template) | values
        return await self._context.long_page(request, f"admin/{template}.html", **values)

    def _common_values(self, request: WebRequest, template: str) -> dict[str, Any]:
        return {
            "tab": self.tab or template,
            # PostgreSQL has no tablets that an administrator could manage.
            "has_tablets": not self._context.cluster.store.url,
            "done": self.done.get(request.query.text("done", ""), ""),
        }
