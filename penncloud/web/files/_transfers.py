"""Shows the progress of a user's large copies and moves."""

from __future__ import annotations

from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import FilePages


class TransferPages(FilePages):
    """Handles `/file/transfers`."""

    async def show(self, request: WebRequest) -> bytes:
        """Return the page, or for the script of a folder its list."""
        transfers = await self._cloud.files.transfers(request.login.name)
        if request.wants_page:
            return self._context.page(
                request, "files/transfers.html", path="/files", transfers=transfers
            )
        template = self._context.templates.get_template("files/transfer-list.html")
        is_running = any(each.is_running for each in transfers)
        html = template.render(transfers=transfers) if transfers else ""
        return json_response(request, {"html": html, "is_running": is_running})

    async def dismiss(self, request: WebRequest) -> bytes:
        """Forget the transfers that have ended."""
        await self._cloud.files.dismiss_transfers(request.login.name)
        if request.wants_page:
            return see_other(request, "/file/transfers")
        return json_response(request, {})
