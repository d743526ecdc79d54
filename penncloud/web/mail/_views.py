"""The lists of the starred or unread messages of all folders, and of those with a label."""

from __future__ import annotations

import re
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.mail.bulk_changes import select_view
from penncloud.services.mail.mailbox.listings import shown_overview
from penncloud.services.mail.mailbox.views import STARRED, UNREAD, Position, label_view, read_view
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.mail._changes import MESSAGES_PER_PAGE
from penncloud.web.mail._correspondents import Correspondents
from penncloud.web.mail._layout import MailPages

_POSITION: Final = re.compile(r"([0-9]{1,15})-([0-9]{1,10})-(.{1,200})")


class ViewPages(MailPages):
    async def view(self, request: WebRequest, view: str) -> bytes:
        mailbox, before = self._mailbox(request), _position(request.query.text("before", ""))
        overview = await shown_overview(mailbox)
        label = next((each for each in overview.labels if label_view(each.keyword) == view), None)
        if label is None and view not in (STARRED, UNREAD):
            raise WebError(404, tr("There is no such label."))
        page = await read_view(
            mailbox, overview.folders, view, before=before, limit=MESSAGES_PER_PAGE
        )
        return await self._panes(
            request,
            "mail/view.html",
            await self._with_labels_of(request, overview, page.messages),
            view_id=view,
            label=label,
            page=page,
            is_first_page=before is None,
            correspondents=await Correspondents.of(self._cloud, page.messages),
            selection=select_view(view, overview.folders),
        )


def _position(text: str) -> Position | None:
    match = _POSITION.fullmatch(text)
    if text and match is None:
        raise WebError(400, tr("Invalid message position."))
    return Position(int(match[1]), int(match[2]), match[3]) if match else None
