"""The download of all data of an account."""

from __future__ import annotations

from contextlib import aclosing

from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest


async def send_export(context: WebContext, request: WebRequest, name: str) -> None:
    """Send the export of an account. If it fails later, the connection is aborted."""
    async with aclosing(context.cloud.exports.zip(name, actor=request.login.name)) as pieces:
        # Before the headers, so that an early failure is shown as a page.
        first = await anext(pieces)
        request.setHeader("content-type", "application/zip")
        request.setHeader("content-disposition", f'attachment; filename="penncloud-{name}.zip"')
        await request.send(first)
        async for piece in pieces:
            await request.send(piece)
    request.finish()


def mount(app: Application, context: WebContext) -> None:
    @app.route("/account/export")
    async def download(request: WebRequest) -> None:
        await send_export(context, request, request.login.name)
