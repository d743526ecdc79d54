"""Admin pages: servers, tablets, cells, the audit log, and actions on servers.

Each action has a confirmation page that describes its effect. Destructive actions require to type the
server's name. The pages work without scripts; `js/admin.js` updates the table of servers.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, Final

from attrs import define

from penncloud.services.cloud import find_row_kind
from penncloud.services.cluster.admin import (
    ACTIONS,
    Action,
    ActionFailed,
    Administration,
    NotApplicable,
    NotConfirmed,
    Overview,
    hash_range,
)
from penncloud.services.cluster.cell_browser import (
    BadAddress,
    CellBrowser,
    Cursor,
    decode_name,
    parse_prefix,
)
from penncloud.store.client.directory import NoSuchNode, Worker
from penncloud.store.table import InvalidRequest
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest

CELLS_PER_PAGE: Final = 50
ENTRIES_PER_PAGE: Final = 50

_ROLES: Final = {
    "lb": "Load balancer",
    "http": "Frontend",
    "smtp": "Mail server",
    "imap": "IMAP server",
    "coordinator": "Coordinator",
    "storage": "Storage server",
    "agent": "Agent",
}
# Colour and text.
_STATES: Final = {
    "live": ("good", "Running"),
    "suspected": ("warn", "Not responding"),
    "dead": ("bad", "Offline"),
    "drained": ("off", "Drained"),
    "stopped": ("off", "Stopped"),
}
_TABLET_TONES: Final = {"ok": "good", "degraded": "warn", "damaged": "bad", "unavailable": "bad"}
_DONE: Final = {
    "start": "Started",
    "stop": "Stopped",
    "restart": "Restarted",
    "enable": "Enabled",
    "disable": "Disabled",
}


def mount(app: Application, context: WebContext) -> None:
    """Add the routes and the navigation entry."""
    browser = CellBrowser(context.raw, context.table, context.environment.reactor)
    pages = AdminPages(context, context.administration, browser)
    context.navigation.add("Admin", "/admin", icon="admin", admin_only=True)
    app.route("/admin", access="admin")(pages.servers)
    path, errors = "/admin/servers/<node_id>/<action>", {NoSuchNode: 404, NotApplicable: 409}
    app.route(path, access="admin", errors=errors)(pages.ask)
    app.route(path, methods=["POST"], access="admin", errors=errors)(pages.act)
    app.route("/admin/tablets", access="admin")(pages.tablets)
    app.route("/admin/cells", access="admin")(pages.cells)
    app.route("/admin/cells/value", access="admin")(pages.value)
    app.route("/admin/audit", access="admin")(pages.audit_log)


@define
class AdminPages:
    """Routes below /admin."""

    context: WebContext
    administration: Administration
    browser: CellBrowser

    async def servers(self, request: WebRequest) -> bytes:
        overview = await self.administration.overview()
        return self._page(
            request,
            "servers",
            overview=overview,
            freshness=self._status_text(overview),
            roles=_ROLES,
            states=_STATES,
            workers_text=workers_text,
            done=_done(request),
        )

    async def tablets(self, request: WebRequest) -> bytes:
        overview = await self.administration.overview()
        return self._page(
            request,
            "tablets",
            overview=overview,
            freshness=self._status_text(overview),
            hash_range=hash_range,
            tones=_TABLET_TONES,
        )

    async def cells(self, request: WebRequest) -> bytes:
        typed, at = request.query.text("prefix", ""), request.query.text("at", "")
        try:
            cursor = Cursor.parse(at)
        except BadAddress as error:
            raise WebError(400, str(error)) from error
        try:
            prefix = parse_prefix(typed)
        except BadAddress as error:
            request.setResponseCode(400)
            return self._page(request, "cells", prefix=typed, problem=str(error))
        servers = await self.administration.server_ids()
        page = await self.browser.page(cursor, prefix, CELLS_PER_PAGE, servers)
        return self._page(
            request,
            "cells",
            page=page,
            prefix=typed,
            problem="",
            limit=CELLS_PER_PAGE,
            at_start=not at,
            find_row_kind=find_row_kind,
        )

    async def value(self, request: WebRequest) -> bytes:
        """Return a whole value as a download."""
        try:
            row = decode_name(request.query.text("row"))
            col = decode_name(request.query.text("col"))
            cell = await self.browser.cell(row, col)
        except BadAddress as error:
            raise WebError(400, str(error)) from error
        except InvalidRequest as error:
            raise WebError(400, "Invalid cell address.") from error
        if cell is None:
            raise WebError(404, "Cell not found.")
        request.setHeader(b"content-type", b"application/octet-stream")
        request.setHeader(b"content-disposition", b'attachment; filename="value.bin"')
        return cell.value

    async def audit_log(self, request: WebRequest) -> bytes:
        older = request.query.text("older", "")
        if not older.isascii() or len(older) > 100:
            raise WebError(400, "Invalid page address.")
        page = await self.context.cloud.audit.page(older, ENTRIES_PER_PAGE)
        return self._page(
            request,
            "audit",
            page=page,
            pending=self.context.cloud.audit.pending,
            time_text=_time_text,
        )

    async def ask(self, request: WebRequest, node_id: str, action: str) -> bytes:
        """Return the confirmation page of an action."""
        return await self._confirmation(request, node_id, _action(action))

    async def act(self, request: WebRequest, node_id: str, action: str) -> bytes:
        """Execute an action that was confirmed."""
        wanted, confirmation = _action(action), request.form().text("confirm", "")
        try:
            if await self.administration.request(request.login.name, node_id, wanted, confirmation):
                return see_other(request, f"/admin?done={wanted}&server={node_id}")
        except NotConfirmed:
            request.setResponseCode(422)
            return await self._confirmation(
                request, node_id, wanted, "The name does not match. Nothing was changed."
            )
        except ActionFailed as error:
            raise WebError(502, str(error)) from error
        # This frontend stops, so the response leads to another one.
        # The policy `form-action` forbids redirects of forms to other sites.
        request.setHeader(b"refresh", f"1; url={self.context.config.lb_url}".encode("ascii"))
        return self._page(request, "leaving", tab="servers", server=node_id, action=action)

    async def _confirmation(
        self, request: WebRequest, node_id: str, action: Action, problem: str = ""
    ) -> bytes:
        effect = await self.administration.describe_effect(node_id, action)
        return self._page(
            request,
            "confirm",
            tab="servers",
            effect=effect,
            action=action,
            server=node_id,
            problem=problem,
        )

    def _status_text(self, overview: Overview) -> str:
        if not overview.stale:
            running = sum(server.state == "live" for server in overview.servers)
            return f"{running} of {len(overview.servers)} servers are running."
        reason = "no coordinator responds"
        if self.context.cluster.store.url:
            reason = "the database does not respond"
        return f"Stale: {reason}. Last update: {overview.age_s:.0f} seconds ago."

    def _page(self, request: WebRequest, name: str, **values: Any) -> bytes:
        values.setdefault("tab", name)
        # PostgreSQL has no tablets that an administrator could manage.
        values.setdefault("has_tablets", not self.context.cluster.store.url)
        return self.context.page(request, f"admin/{name}.html", **values)


def _action(text: str) -> Action:
    if text not in ACTIONS:
        raise WebError(404, "There is no page at this address.")
    return text


def workers_text(workers: Sequence[Worker]) -> str:
    """Describe the worker processes of a frontend."""
    texts = (
        f"{one.number}: {one.pid or '-'}{'' if one.state == 'serving' else f' {one.state}'}"
        for one in workers
    )
    return ", ".join(texts)


def _done(request: WebRequest) -> str:
    """Return the confirmation of the action that redirected here, or an empty text."""
    done = _DONE.get(request.query.text("done", ""))
    return f"{done} {request.query.text('server', '')[:64]}." if done else ""


def _time_text(unix_s: float) -> str:
    return datetime.fromtimestamp(unix_s, UTC).strftime("%Y-%m-%d %H:%M:%S")
