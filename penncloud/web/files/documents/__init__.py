"""The collaborative document editor: its page, and the routes below `/file/document/ID/`."""

from __future__ import annotations

from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.files.documents._cells import mount_cells
from penncloud.web.files.documents._comments import CommentRoutes
from penncloud.web.files.documents._encoding import mount_encoding
from penncloud.web.files.documents._history import DocumentHistory
from penncloud.web.files.documents._neighbours import DocumentAssetRoutes
from penncloud.web.files.documents._page import (
    DOCUMENT_URL,
    confirm_login,
    guest_editor,
    open_document,
    user_editor,
    visitor_of,
)
from penncloud.web.files.documents._socket import DocumentSockets

__all__ = [
    "DOCUMENT_URL",
    "confirm_login",
    "guest_editor",
    "mount_documents",
    "open_document",
    "user_editor",
    "visitor_of",
]


def mount_documents(app: Application, context: WebContext) -> None:
    DocumentSockets(context).mount(app)
    DocumentHistory(context).mount(app)
    DocumentAssetRoutes(context).mount(app)
    CommentRoutes(context).mount(app)
    mount_encoding(app, context)
    with context.gates.of("spreadsheets"):
        mount_cells(app, context)
