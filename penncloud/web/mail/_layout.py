"""Pages with messages. On wide screens, they show a list and one of its messages."""

from __future__ import annotations

from typing import Any

from penncloud.services.base.natural_order import natural_key
from penncloud.services.mail.folders import SEPARATOR
from penncloud.services.mail.mailbox_reader import FolderStatus, Overview
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest


def mail_page(
    context: WebContext, request: WebRequest, template: str, overview: Overview, **values: Any
) -> bytes:
    """Render a page with a list or a message."""
    common = {"folders": sorted_folders(overview), "has_reading_pane": overview.has_reading_pane}
    return context.page(request, template, **common | values)


def sorted_folders(overview: Overview) -> list[FolderStatus]:
    """Return the folders that every mailbox has, and then the others by name, each before its subfolders."""
    own = [each for each in overview.folders if not each.folder.role]
    own.sort(key=lambda each: list(map(natural_key, each.folder.name.split(SEPARATOR))))
    return [*(each for each in overview.folders if each.folder.role), *own]
