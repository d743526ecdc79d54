"""What the pages of the admin console have in common."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any, ClassVar, Final

from attrs import frozen

from penncloud.platform.i18n import Listed, as_sentence, message_of, tr
from penncloud.services.base.causes import translate_cause
from penncloud.web.core.context import Pages
from penncloud.web.core.request import WebRequest

CSV: Final = "text/csv; charset=utf-8"
# The console does not open again with a question.
_QUESTIONS: Final = ("confirm", "delete_owner")


@frozen
class _Tab:
    key: str
    title: str

    @property
    def path(self) -> str:
        return "/admin" if self.key == "overview" else f"/admin/{self.key}"


@frozen
class _Section:
    title: str
    tabs: Sequence[_Tab]

    def has(self, key: str) -> bool:
        return any(each.key == key for each in self.tabs)


def without_backticks(error: Exception) -> str:
    """Return an error that names commands as a sentence for the reader."""
    cause = Listed.of([message_of(error)])
    return translate_cause(as_sentence(cause)).replace("`", "")


@cache
def _sections(*, has_tablets: bool) -> list[_Section]:
    tablets: dict[str, str] = {"tablets": tr("Tablets")} if has_tablets else {}
    titles: dict[str, dict[str, str]] = {
        tr("Overview"): {"overview": tr("Overview")},
        tr("People"): {
            "users": tr("Users"),
            "groups": tr("Groups"),
            "addresses": tr("Addresses"),
            "rooms": tr("Rooms"),
            "links": tr("Links"),
        },
        tr("Cloud"): {
            "servers": tr("Servers"),
            "dns": "DNS",
            "backups": tr("Backups"),
            "settings": tr("Settings"),
        },
        tr("Activity"): {
            "mail-queue": tr("Mail queue"),
            "jobs": tr("Jobs"),
            "audit": tr("Audit log"),
        },
        tr("Data"): {**tablets, "cells": tr("Raw data")},
    }
    return [
        _Section(title, [_Tab(*each) for each in tabs.items()]) for title, tabs in titles.items()
    ]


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
        # PostgreSQL has no tablets that an administrator could manage.
        has_tablets = not self._context.cluster.store.url
        done = request.query.text("done", "")
        return {
            "tab": self.tab or template,
            "has_tablets": has_tablets,
            "sections": _sections(has_tablets=has_tablets),
            "done": self.done.get(done, ""),
            # Only responses to POST show secrets.
            "is_place": request.method == b"GET" and not done and template not in _QUESTIONS,
        }
