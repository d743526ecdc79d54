"""What the pages of the admin console have in common."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

from penncloud.web.core.context import Pages
from penncloud.web.core.request import WebRequest


class AdminPages(Pages):
    # The current tab in `frame.html`. By default, it has the name of the template.
    tab = ""
    # Confirmations, by the argument `done` with which an action redirects.
    done: ClassVar[Mapping[str, str]] = {}

    def _page(self, request: WebRequest, template: str, problem: str = "", **values: Any) -> bytes:
        """Render `admin/TEMPLATE.html`."""
        common: dict[str, Any] = {
            "tab": self.tab or template,
            # PostgreSQL has no tablets that an administrator could manage.
            "has_tablets": not self._context.cluster.store.url,
            "done": self.done.get(request.query.text("done", ""), ""),
        }
        return self._context.page(request, f"admin/{template}.html", problem, **common | values)
