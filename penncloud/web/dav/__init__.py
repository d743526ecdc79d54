"""WebDAV: the files of a user for file managers, office programs and sync clients, at `/dav/`.

- `_server.py`: the routes, and GET, PUT and MKCOL
- `_propfind.py`, `_proppatch.py`, `_moving.py`, `_locking.py`: the other methods
- `_call.py`, `_conditions.py`: a request, and its conditions
- `_properties.py`, `_times.py`, `_checksums.py`: properties of files and folders
- `_xml.py`, `_addresses.py`, `_errors.py`: bodies, addresses and error responses
"""

from __future__ import annotations

from typing import Final

from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.core.call import Call, Target
from penncloud.web.dav.core.errors import error_body
from penncloud.web.dav.core.properties import (
    OWNER_ID,
    OWNER_NAME,
    PROPERTIES,
    QUOTA_AVAILABLE,
    QUOTA_USED,
    Context,
    Property,
    Resource,
    Responses,
)
from penncloud.web.dav.core.server import WebDav, options
from penncloud.web.dav.core.xml import (
    CONTENT_TYPE,
    DECLARATIONS,
    HEADER,
    MultistatusStream,
    PropertyQuery,
    escape,
    parse,
    parse_propfind,
    property_names,
)
from penncloud.web.dav.files.checksums import Checksum
from penncloud.web.dav.files.times import creation_time

_URL: Final = "/dav"

__all__ = [
    "CONTENT_TYPE",
    "DECLARATIONS",
    "HEADER",
    "OWNER_ID",
    "OWNER_NAME",
    "PROPERTIES",
    "QUOTA_AVAILABLE",
    "QUOTA_USED",
    "Call",
    "Checksum",
    "Context",
    "MultistatusStream",
    "Property",
    "PropertyQuery",
    "Resource",
    "Responses",
    "Root",
    "Target",
    "WebDav",
    "creation_time",
    "error_body",
    "escape",
    "mount",
    "parse",
    "parse_propfind",
    "property_names",
]


def mount(app: Application, context: WebContext) -> None:
    WebDav(context, context.cloud.files).mount(app, _URL)
    public_url = context.config.lb_url.rstrip("/") + _URL + "/"
    # Windows first asks the root of the server, without a password.
    app.route("/", methods=["OPTIONS"], access="open")(options)

    @app.route("/account/file-apps")
    def page(request: WebRequest) -> bytes:
        return context.page(request, "account/file_apps.html", url=public_url)
