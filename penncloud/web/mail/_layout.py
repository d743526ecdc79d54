"""What the pages of mail have in common."""

from __future__ import annotations

from typing import Any

from penncloud.services.base.natural_order import natural_key
from penncloud.services.mail.folders import INBOX, SEPARATOR
from penncloud.services.mail.mailbox import Mailbox
from penncloud.services.mail.mailbox_reader import FolderStatus, Overview
from penncloud.web.core.context import Pages
from penncloud.web.core.request import WebRequest


class MailPages(Pages):
    def _mailbox(self, request: WebRequest) -> Mailbox:
        return self._cloud.mail.mailbox(request.login.name)

    def _panes(
        self, request: WebRequest, template: str, overview: Overview, **values: Any
    ) -> bytes:
        """Render a page with a list or a message. On wide screens, it shows both."""
        common: dict[str, Any] = {
            "folders": sorted_folders(overview),
            "has_reading_pane": overview.has_reading_pane,
        }
        return self._context.page(request, template, **common | values)


def folder_path(folder_id: str) -> str:
    return "/mail" if folder_id == INBOX else f"/mail/{folder_id}"


def sorted_folders(overview: Overview) -> list[FolderStatus]:
    """Return the folders that every mailbox has, and then the others by name, each before its subfolders."""
    own = [each for each in overview.folders if not each.folder.role]
    own.sort(key=lambda each: list(map(natural_key, each.folder.name.split(SEPARATOR))))
    return [*(each for each in overview.folders if each.folder.role), *own]
