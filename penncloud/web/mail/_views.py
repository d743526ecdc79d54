"""Mail views across all folders: starred, unread or muted mail, and mail with a label."""

from __future__ import annotations

import re
from contextlib import suppress
from itertools import chain
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.mail.bulk_changes import select_view
from penncloud.services.mail.conversations.lists import NotGroupedYet
from penncloud.services.mail.conversations.view_lists import ViewList, ViewRows
from penncloud.services.mail.mailbox.apart import MUTED
from penncloud.services.mail.mailbox.listings import shown_overview
from penncloud.services.mail.mailbox.mailbox import Overview
from penncloud.services.mail.mailbox.views import STARRED, UNREAD, Position, label_view
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.mail._changes import MESSAGES_PER_PAGE
from penncloud.web.mail._correspondents import Correspondents
from penncloud.web.mail._layout import MailPages, known_rows
from penncloud.web.mail._template_filters import shown_messages

_POSITION: Final = re.compile(r"([0-9]{1,15})-([0-9]{1,10})-(.{1,200})")


class ViewPages(MailPages):
    async def view(self, request: WebRequest, view: str) -> bytes:
        mailbox, before = self._mailbox(request), _position(request.query.text("before", ""))
        overview = await shown_overview(mailbox)
        label = next((each for each in overview.labels if label_view(each.keyword) == view), None)
        if label is None and view not in (STARRED, UNREAD, MUTED):
            raise WebError(404, tr("There is no such label."))
        frame = await self._frame(request, overview)
        are_grouped = frame["are_conversations_on"]
        page = await self.rows(request, overview, view, before, are_grouped=are_grouped)
        if (labelled := await self._with_labels_of(request, overview, page.items)) is not overview:
            frame = await self._frame(request, labelled)
        shown = chain(*map(shown_messages, page.items))
        return self._context.page(
            request,
            "mail/view.html",
            **frame,
            has_reading_pane=frame["is_pane_on"],
            known_rows=known_rows(request),
            view_id=view,
            label=label,
            page=page,
            is_first_page=before is None,
            correspondents=await Correspondents.of(self._cloud, shown),
            selection=select_view(view, overview.folders),
        )

    async def rows(
        self,
        request: WebRequest,
        overview: Overview,
        view: str,
        before: Position | None,
        *,
        are_grouped: bool,
    ) -> ViewRows:
        """Return one page of a mail list that spans folders, as conversations or as single messages.

        It has conversations if they are requested and the messages are already grouped.
        """
        mailbox = self._mailbox(request)
        listed = ViewList(mailbox, self._cloud.mail.conversations(mailbox), overview.folders, view)
        if are_grouped:
            with suppress(NotGroupedYet):
                return await listed.conversations(before, MESSAGES_PER_PAGE)
        return await listed.messages(before, MESSAGES_PER_PAGE)


def _position(text: str) -> Position | None:
    match = _POSITION.fullmatch(text)
    if text and match is None:
        raise WebError(400, tr("Invalid message position."))
    return Position(int(match[1]), int(match[2]), match[3]) if match else None
