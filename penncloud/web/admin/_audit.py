"""Admin page "Audit log"."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.audit.log import AUDIT_KINDS, AuditKind
from penncloud.web.admin._layout import CSV, AdminPages
from penncloud.web.core.application import send_download
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest

ENTRIES_PER_PAGE: Final = 50


class AuditPages(AdminPages):
    async def show(self, request: WebRequest) -> bytes:
        older, kind = request.query.text("older", ""), _kind(request)
        if not older.isascii() or len(older) > 100:
            raise WebError(400, tr("Invalid page address."))
        page = await self._cloud.audit.page(older, ENTRIES_PER_PAGE, kind)
        return self._page(request, "audit", page=page, kind=kind, pending=self._cloud.audit.pending)

    async def download(self, request: WebRequest) -> None:
        await send_download(request, "audit-log.csv", CSV, self._cloud.audit.as_csv(_kind(request)))


def _kind(request: WebRequest) -> AuditKind:
    return next((each for each in AUDIT_KINDS if each == request.query.text("kind", "")), "all")
