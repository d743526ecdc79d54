"""The download of all data of an account."""

from __future__ import annotations

from penncloud.web.core.application import Application, send_zip_file
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest


async def send_export(context: WebContext, request: WebRequest, name: str) -> None:
    pieces = context.cloud.exports.zip(name, actor=request.login.name)
    await send_zip_file(request, f"penncloud-{name}.zip", pieces)


def mount(app: Application, context: WebContext) -> None:
    @app.route("/account/export")
    async def download(request: WebRequest) -> None:
        await send_export(context, request, request.login.name)
