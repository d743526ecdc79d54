"""WebDAV: the protocol in `core`, and the files of a user in `files`, at `/dav/`."""

from __future__ import annotations

from typing import Final

from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.server import WebDav, options
from penncloud.web.dav.files.tree import DavFiles

_URL: Final = "/dav"


def mount(app: Application, context: WebContext) -> None:
    WebDav(app, context, DavFiles).mount(_URL)
    public_url = context.config.lb_url.rstrip("/") + _URL + "/"
    # Windows first asks the root of the server, without a password.
    app.route("/", methods=["OPTIONS"], access="open")(options)

    @app.route("/account/file-apps")
    def page(request: WebRequest) -> bytes:
        return context.page(request, "account/file_apps.html", url=public_url)
