"""Admin pages: servers, tablets, cells, actions on servers, and adding a machine.

Each action has a confirmation page that describes its effect. Destructive actions require typing the
server's name. The pages work without scripts; `js/admin/servers.js` updates the diagram, and shows
the confirmation in a dialog.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from penncloud.platform import container
from penncloud.platform.i18n import message_of, tr, trn
from penncloud.services.cloud import find_row_kind
from penncloud.services.cluster.admin import (
    ACTIONS,
    Action,
    ActionFailed,
    NotConfirmed,
    Overview,
    hash_range,
)
from penncloud.services.cluster.cell_browser import (
    BadAddress,
    Cursor,
    decode_name,
    parse_prefix,
)
from penncloud.services.cluster.machine_invitations import (
    MachineInvitations,
    NewInvitation,
    NotInvited,
)
from penncloud.services.health.feature import HealthFeature
from penncloud.services.health.recent_trace import TracePage
from penncloud.store.client.directory import Worker
from penncloud.store.coordinator.machines import by_machine
from penncloud.store.table import InvalidRequest
from penncloud.store.trace import WRITE_KINDS
from penncloud.web.admin._diagram import STATES, boxes_by_role, clock_time, facts_of
from penncloud.web.admin._layout import AdminPages, without_backticks
from penncloud.web.core.application import see_other
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest

CELLS_PER_PAGE: Final = 50

_ROLES: Final = {
    "lb": tr("Load balancer"),
    "http": tr("Frontend"),
    "smtp": tr("Mail server"),
    "imap": tr("IMAP server"),
    "coordinator": tr("Coordinator"),
    "storage": tr("Storage server"),
    "agent": tr("Agent"),
}
_TABLET_TONES: Final = {"ok": "good", "degraded": "warn", "damaged": "bad", "unavailable": "bad"}


class ClusterPages(AdminPages):
    async def servers(self, request: WebRequest) -> bytes:
        values = await self._server_values(request)
        return self._page(
            request,
            "servers",
            boxes=boxes_by_role(values["overview"]),
            fallback_url=self._fallback_url(request, values["overview"]),
            **values,
        )

    async def trace(self, request: WebRequest) -> str:
        """Return the events of the trace after a cursor, as a fragment."""
        trace = self._cloud.feature(HealthFeature).trace
        page = trace.read(request.query.text("after", "")) if trace else TracePage([], "")
        return self._context.part(
            "admin/trace_events.html",
            page=page,
            write_kinds=WRITE_KINDS,
            clock_time=clock_time,
            facts_of=facts_of,
        )

    def _fallback_url(self, request: WebRequest, overview: Overview) -> str:
        """Return the URL that the page opens if this frontend fails in redirect mode, or ""."""
        own_id = self._context.config.id
        roles = {
            x.role for x in overview.servers if x.state == "live" and x.enabled and x.id != own_id
        }
        if request.is_proxied or not roles >= {"lb", "http"}:
            return ""
        return f"{self._context.config.lb_url.rstrip('/')}/admin/servers"

    async def _server_values(self, request: WebRequest) -> dict[str, Any]:
        """Return what the overview and the diagram both need."""
        overview = await self._context.administration.overview()
        return {
            "overview": overview,
            "machines": by_machine(overview.servers),
            "freshness": self._status_text(overview),
            "roles": _ROLES,
            "states": STATES,
            "workers_text": workers_text,
            "done": _done(request) or self.done.get(request.query.text("done", ""), ""),
        }

    async def tablets(self, request: WebRequest) -> bytes:
        overview = await self._context.administration.overview()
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
            raise WebError(400, message_of(error)) from error
        try:
            prefix = parse_prefix(typed)
        except BadAddress as error:
            return self._page(request, "cells", message_of(error), prefix=typed)
        servers = await self._context.administration.server_ids()
        page = await self._context.cells.page(cursor, prefix, CELLS_PER_PAGE, servers)
        return self._page(
            request,
            "cells",
            page=page,
            prefix=typed,
            limit=CELLS_PER_PAGE,
            at_start=not at,
            find_row_kind=find_row_kind,
        )

    async def value(self, request: WebRequest) -> bytes:
        """Send a cell's complete value as a download."""
        try:
            row = decode_name(request.query.text("row"))
            col = decode_name(request.query.text("col"))
            cell = await self._context.cells.read(row, col)
        except BadAddress as error:
            raise WebError(400, message_of(error)) from error
        except InvalidRequest as error:
            raise WebError(400, tr("Invalid cell address.")) from error
        if cell is None:
            raise WebError(404, tr("Cell not found."))
        request.setHeader(b"content-type", b"application/octet-stream")
        request.setHeader(b"content-disposition", b'attachment; filename="value.bin"')
        return cell.value

    async def removal(self, request: WebRequest, name: str) -> bytes:
        """Show what removing a machine or service does, and the command for it."""
        stored, _ = await self._cloud.backup_plans.read()
        backups = None if stored is None else (stored.plan.machine, stored.plan.target)
        administration = self._context.administration
        preview = await administration.preview_removal(name, backups)
        servers = (await administration.overview()).servers
        is_running = any(each.machine == name and each.state == "live" for each in servers)
        return self._page(
            request, "removal", tab="servers", name=name, preview=preview, is_running=is_running
        )

    async def ask(self, request: WebRequest, node_id: str, action: str, problem: str = "") -> bytes:
        """Return the confirmation page of an action."""
        effect = await self._context.administration.describe_effect(node_id, _action(action))
        return self._page(
            request,
            "confirm",
            problem,
            problem_status=422,
            tab="servers",
            effect=effect,
            action=action,
            server=node_id,
        )

    async def act(self, request: WebRequest, node_id: str, action: str) -> bytes:
        """Execute a confirmed action on a server."""
        wanted, confirmation = _action(action), request.form().text("confirm", "")
        back = "/admin" if request.form().text("from", "") == "overview" else "/admin/servers"
        warning = ""
        if node_id == self._context.config.id:
            warning = (await self._context.administration.describe_effect(node_id, wanted)).warning
        try:
            if await self._context.administration.request(
                request.login.name, node_id, wanted, confirmation
            ):
                return see_other(request, f"{back}?done={wanted}&server={node_id}")
        except NotConfirmed:
            return await self.ask(
                request, node_id, wanted, tr("The name does not match. Nothing was changed.")
            )
        except ActionFailed as error:
            raise WebError(502, message_of(error)) from error
        if not warning:
            # This frontend stops, so the response leads to another one.
            # The policy `form-action` forbids redirects of forms to other sites.
            request.setHeader(b"refresh", f"1; url={self._context.config.lb_url}".encode("ascii"))
        return self._page(
            request, "leaving", tab="servers", server=node_id, action=action, warning=warning
        )

    def _status_text(self, overview: Overview) -> str:
        if not overview.stale:
            running = sum(server.state == "live" for server in overview.servers)
            return trn(
                "{count} of {total} services is running.",
                "{count} of {total} services are running.",
                running,
                total=len(overview.servers),
            )
        reason = tr("no coordinator is responding")
        if self._context.cluster.store.url:
            reason = tr("the database is not responding")
        return trn(
            "Out of date: {reason}. Last update: {count} second ago.",
            "Out of date: {reason}. Last update: {count} seconds ago.",
            round(overview.age_s),
            reason=reason,
        )


def _action(text: str) -> Action:
    if text not in ACTIONS:
        raise WebError(404, tr("There is no page at this URL."))
    return text


def workers_text(workers: Sequence[Worker]) -> str:
    """Describe the worker processes of a frontend."""
    texts = (
        f"{one.number}: {one.pid or '-'}{'' if one.state == 'serving' else f' {one.state}'}"
        for one in workers
    )
    return ", ".join(texts)


def _done(request: WebRequest) -> str:
    """Return the success message of the action that redirected here, or ""."""
    server = request.query.text("server", "")[:64]
    return {
        "start": tr("Started {server}.", server=server),
        "stop": tr("Stopped {server}.", server=server),
        "restart": tr("Restarted {server}.", server=server),
        "enable": tr("Enabled {server}.", server=server),
        "disable": tr("Disabled {server}.", server=server),
    }.get(request.query.text("done", ""), "")


class AddMachinePages(AdminPages):
    """Pages that create an invitation for a new machine, and show the command to run on it."""

    tab = "servers"
    done = {"revoke": tr("Invitation revoked.")}

    @property
    def _invitations(self) -> MachineInvitations:
        context = self._context
        return MachineInvitations(context.environment, context.directory, self._cloud.audit)

    async def show(
        self, request: WebRequest, problem: str = "", made: NewInvitation | None = None
    ) -> bytes:
        try:
            found, obstacle = await self._invitations.list(), ""
        except NotInvited as error:
            found, obstacle = None, without_backticks(error)
        return self._page(
            request,
            "add_machine",
            problem,
            problem_status=409,
            found=found,
            obstacle=obstacle,
            made=made,
            is_container=container.is_inside(),
        )

    async def invite(self, request: WebRequest) -> bytes:
        password = request.form().text("password", "")
        try:
            made = await self._invitations.create(request.login.name, password=password)
        except NotInvited as error:
            return await self.show(request, without_backticks(error))
        return await self.show(request, made=made)

    async def revoke(self, request: WebRequest) -> bytes:
        try:
            await self._invitations.revoke(request.login.name, request.form().text("id"))
        except NotInvited as error:
            return await self.show(request, without_backticks(error))
        return see_other(request, "/admin/add-machine?done=revoke")
