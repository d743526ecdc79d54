"""Status endpoints for Nextcloud clients: the server's version and capabilities, and the user's quota."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import quote

from penncloud.services.base.concurrency import both
from penncloud.services.files.tree.entries import NoSuchEntry
from penncloud.web.core.application import Application, json_response, see_other
from penncloud.web.core.context import Pages
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files import url_of
from penncloud.web.nextcloud._bulk import can_upload_in_bulk
from penncloud.web.nextcloud._ids import find_number
from penncloud.web.nextcloud._ocs import error_body, json_error, ocs_route
from penncloud.web.nextcloud._push import push_capability

# Clients refuse to connect to versions that are too old for them, and expect the protocol of this one.
_VERSION: Final = (33, 0, 0)
_VERSION_TEXT: Final = ".".join(map(str, _VERSION))
_UNLIMITED: Final = -3
# Fields of the user's profile that PennCloud does not have.
_PROFILE: Final = ("phone", "address", "website", "twitter", "organisation", "role")
# Clients choose the size of chunks by the speed of the connection.
_MAX_CHUNK_BYTES: Final = 100 * 1024 * 1024


class ServerInfo(Pages):
    def mount(self, app: Application) -> None:
        app.route("/status.php", access="open")(self.status)
        app.route("/index.php/204", access="open")(self.no_content)
        app.route(
            "/index.php/core/wipe/check", methods=["POST"], access="open", error_body=json_error
        )(self.wipe)
        ocs_route(app, "/cloud/capabilities", access="open")(self.capabilities)
        ocs_route(app, "/config", access="open")(self.config)
        ocs_route(app, "/cloud/user")(self.user)
        ocs_route(app, "/cloud/users/<name>")(self.user)
        app.route("/index.php/f/<number>", errors={NoSuchEntry: 404})(self.open_file)
        ocs_route(app, "/core/navigation/apps")(self.navigation)
        for version in ("v1", "v2"):
            app.route(
                f"/ocs/{version}.php/<path:path>",
                methods=["GET", "POST", "PUT", "DELETE"],
                access="open",
                error_body=error_body,
            )(self.unknown)

    def status(self, request: WebRequest) -> bytes:
        """Respond with the status document that identifies this server as Nextcloud-compatible."""
        status = {
            "installed": True,
            "maintenance": False,
            "needsDbUpgrade": False,
            "version": f"{_VERSION_TEXT}.0",
            "versionstring": _VERSION_TEXT,
            "edition": "",
            "productname": "PennCloud",
            "extendedSupport": False,
        }
        return json_response(request, status)

    def no_content(self, request: WebRequest) -> bytes:
        """Respond to the connectivity check with which phones detect a captive portal."""
        request.setResponseCode(204)
        return b""

    def wipe(self, request: WebRequest) -> bytes:
        """Tell a client whose password is no longer valid that it should not delete its files."""
        raise WebError(404, "This device should not delete its files.")

    async def open_file(self, request: WebRequest, number: str) -> bytes:
        """Open the folder that contains a file. Clients open this URL in the browser."""
        folder, entry = await find_number(self._cloud.files, request.login.name, number)
        names = (*folder.names, entry.name) if entry.is_folder else folder.names
        return see_other(request, url_of(names))

    def unknown(self, request: WebRequest, path: str) -> bytes:
        raise WebError(404, "PennCloud does not have this function.")

    def capabilities(self, request: WebRequest) -> dict[str, Any]:
        major, minor, micro = _VERSION
        bulk = {"bulkupload": "1.0"} if can_upload_in_bulk(request) else {}
        return {
            "version": {
                "major": major,
                "minor": minor,
                "micro": micro,
                "string": _VERSION_TEXT,
                "edition": "",
                "extendedSupport": False,
            },
            "capabilities": {
                "core": {"pollinterval": 60, "webdav-root": "remote.php/webdav"},
                "dav": {"chunking": "1.0", **bulk},
                "files": {
                    "bigfilechunking": True,
                    "chunked_upload": {"max_size": _MAX_CHUNK_BYTES, "max_parallel_count": 5},
                    "undelete": True,
                    "versioning": True,
                    "version_deletion": True,
                    "version_labeling": False,
                    "windows_compatible_filenames": False,
                },
                "checksums": {
                    "supportedTypes": ["SHA1", "SHA256", "MD5"],
                    "preferredUploadType": "SHA1",
                },
                # All devices get both versions of a file that was changed on two at the same time.
                "uploadConflictFiles": True,
                "files_sharing": self._sharing(request),
                "notify_push": push_capability(request),
                "theming": self._theming(request),
            },
        }

    def _sharing(self, request: WebRequest) -> dict[str, Any]:
        is_desktop = "mirall/" in (request.getHeader("user-agent") or "")
        return {
            "api_enabled": True,
            # The phone apps propose these for a new link. For the desktop app, they are the maximum.
            "default_permissions": 15 if is_desktop else 1,
            "resharing": False,
            "group_sharing": True,
            "group": {"enabled": True, "expire_date": {"enabled": False}},
            "public": {
                "enabled": True,
                "password": {"enforced": False, "askForOptionalPassword": False},
                "expire_date": {"enabled": False, "enforced": False},
                "expire_date_internal": {"enabled": False},
                "multiple_links": True,
                "send_mail": False,
                # Visitors of a link cannot change the files in a folder.
                "upload": False,
                "upload_files_drop": True,
            },
            "user": {"send_mail": False, "expire_date": {"enabled": False}},
            "federation": {"outgoing": False, "incoming": False},
            "sharee": {"query_lookup_default": False, "always_show_unique": True},
        }

    def _theming(self, request: WebRequest) -> dict[str, Any]:
        """Return name, colour and logo, which clients show instead of their own."""
        url = request.base_url
        appearance = self._context.cloud.settings.appearance
        colour, own_logo = appearance.fill, f"/icons/192.png?id={appearance.logo_id}"
        logo = url + (own_logo if appearance.logo_id else self._context.static_url("img/logo.svg"))
        return {
            "name": appearance.name,
            "url": url,
            "slogan": "",
            "color": colour,
            "color-text": "#ffffff",
            "color-element": colour,
            "color-element-bright": colour,
            "color-element-dark": colour,
            "logo": logo,
            "logoheader": logo,
            "favicon": logo,
            "background": colour,
            "background-plain": True,
            "background-default": False,
        }

    def config(self, request: WebRequest) -> dict[str, Any]:
        return {
            "version": "1.7",
            "website": "PennCloud",
            "host": request.base_url.partition("://")[2],
            "contact": "",
            "ssl": request.is_encrypted,
        }

    async def user(self, request: WebRequest, name: str = "") -> dict[str, Any]:
        """Return the user who sends the request, with the used space."""
        user = request.login.name
        if self._context.cloud.renamed.key(name) not in ("", user):
            raise WebError(404, "You can only see your own account.")
        usage, person = await both(self._cloud.quotas.usage(user), self._cloud.people.get(user))
        available = (await self._cloud.space.added_to(usage)).available
        total = usage.quota if available == usage.free else usage.total + (available or 0)
        quota = {
            "free": _UNLIMITED if available is None else available,
            "used": usage.total,
            "total": total,
            "relative": round(100 * usage.total / total, 2) if total else 0,
            "quota": usage.quota or _UNLIMITED,
        }
        return {
            "id": user,
            "enabled": True,
            "display-name": person.label,
            "displayname": person.label,
            "email": self._context.cloud.renamed.address(user),
            "quota": quota,
            "groups": [],
            "subadmin": [],
            "backend": "PennCloud",
            "lastLogin": int(self._context.environment.now() * 1000),
            "language": "en",
            "timezone": person.time_zone,
            "locale": "",
            **dict.fromkeys(_PROFILE, ""),
        }

    def navigation(self, request: WebRequest) -> list[dict[str, Any]]:
        """Return the apps of the web page, which the desktop client shows in its menu."""
        url = request.base_url
        icon = f"{url}{self._context.static_url('img/logo.svg')}"
        return [
            {
                "id": quote(entry.label.lower()),
                "order": order,
                "href": f"{url}{entry.path}",
                "icon": icon,
                "type": "link",
                "name": entry.label,
                "active": False,
                "classes": "",
                "unread": 0,
            }
            for order, entry in enumerate(
                self._context.navigation.visible(request.login.is_admin), 1
            )
        ]
