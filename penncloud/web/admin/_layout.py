"""What the pages of the admin console have in common."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Final

from attrs import frozen

from penncloud.platform.i18n import Listed, as_sentence, message_of, tr
from penncloud.services.base.causes import translate_cause
from penncloud.web.core.context import Pages
from penncloud.web.core.request import WebRequest
from penncloud.web.core.sections import Section, current_section

CSV: Final = "text/csv; charset=utf-8"
# The console does not open again with a question.
_QUESTIONS: Final = ("confirm", "delete_owner")


@frozen
class _Tab:
    key: str
    title: str
    icon: str
    part: str = ""  # without which it is hidden

    @property
    def path(self) -> str:
        return "/admin" if self.key == "overview" else f"/admin/{self.key}"


def without_backticks(error: Exception) -> str:
    """Return an error that names commands as a sentence for the reader."""
    cause = Listed.of([message_of(error)])
    return translate_cause(as_sentence(cause)).replace("`", "")


def sidebar_groups(*, has_tablets: bool) -> dict[str, list[_Tab]]:
    """Return the links of the sidebar by their heading."""
    tablets = [_Tab("tablets", tr("Tablets"), "grid")] if has_tablets else []
    return {
        "": [_Tab("overview", tr("Overview"), "chart")],
        tr("People"): [
            _Tab("users", tr("Users"), "account"),
            _Tab("groups", tr("Groups"), "people"),
            _Tab("guests", tr("Guests"), "globe"),
            _Tab("addresses", tr("Addresses"), "mail"),
            _Tab("rooms", tr("Rooms"), "calendar", part="calendars"),
            _Tab("links", tr("Links"), "link"),
            _Tab("moves", tr("Move in"), "download"),
        ],
        tr("Cloud"): [
            _Tab("settings", tr("Settings"), "settings"),
            _Tab("appearance", tr("Appearance"), "picture"),
            _Tab("backups", tr("Backups"), "archive"),
            _Tab("dns", "DNS", "globe"),
        ],
        tr("Activity"): [
            _Tab("mail-queue", tr("Mail queue"), "send"),
            _Tab("mail-reports", tr("Mail reports"), "chart"),
            _Tab("jobs", tr("Jobs"), "clock"),
            _Tab("audit", tr("Audit log"), "history"),
        ],
        tr("System"): [
            _Tab("servers", tr("Servers"), "server"),
            *tablets,
            _Tab("cells", tr("Raw data"), "table"),
        ],
    }


class AdminPages(Pages):
    # The current tab in `frame.html`. By default, it has the name of the template.
    tab = ""
    # Confirmations, by the argument `done` with which an action redirects.
    done: ClassVar[Mapping[str, str]] = {}
    # The sections of the long page among them.
    sections: ClassVar[Sequence[Section]] = ()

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
            "sections": self.sections,
            "section": current_section(request, self.sections) if self.sections else None,
            "done": self.done.get(done, ""),
            # Only responses to POST show secrets.
            "is_place": request.method == b"GET" and not done and template not in _QUESTIONS,
        }
