"""Endpoints for running the cloud: its problems, servers, outgoing mail, jobs, and all public links."""

from __future__ import annotations

from datetime import datetime
from typing import Final

import msgspec

from penncloud.services.base.jobs.administration import JobInfo
from penncloud.services.base.jobs.queue import NoSuchJob
from penncloud.services.cluster.admin import Action, ActionFailed, NotApplicable, NotConfirmed
from penncloud.services.cluster.feature import ClusterFeature
from penncloud.services.cluster.history import DEFAULT_RANGE, RangeName, Series
from penncloud.services.formats.times import utc_time
from penncloud.services.health.feature import HealthFeature
from penncloud.services.health.status import NoSuchWarning, Status
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.identity.links.administration import UnknownLink
from penncloud.services.identity.links.sources import LinkInfo
from penncloud.services.identity.logins.api_tokens import ADMIN_SCOPE
from penncloud.services.mail.administration import NotQueued, QueueAction
from penncloud.services.mail.domain_reports.summary import DomainSummary
from penncloud.services.mail.queue.items import Item, NotChanged, queue_position
from penncloud.store.client.directory import NoSuchNode
from penncloud.store.coordinator.machines import machine_of
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal

links_api = Endpoints(ADMIN_SCOPE)

api = Endpoints(ADMIN_SCOPE)

_PATIENCE_S: Final = 5.0
_NO_SUCH_WARNING: Final = Refusal(404, "no_such_warning", NoSuchWarning)
_NOT_QUEUED: Final = Refusal(404, "no_such_message", NotQueued)


class Server(msgspec.Struct):
    """A server, and the `actions` that are possible now.

    `state` is live, suspected, dead, drained or stopped. If `stale` is true, the coordinators do not answer
    and this is the last known state. A frontend gets new clients only if it is `enabled`.
    """

    id: str
    role: str
    address: str
    state: str
    stale: bool
    enabled: bool
    actions: tuple[Action, ...]
    machine: str


class QueuedRecipient(msgspec.Struct):
    """A recipient of queued mail, with the last attempt's enhanced status code and reply (or "")."""

    address: str
    status: str
    reply: str


class QueuedMessage(msgspec.Struct):
    """A message that waits for the mail server of one domain."""

    id: str
    sender: str
    domain: str
    recipients: list[QueuedRecipient]
    created: datetime
    attempts: int
    on_hold: bool
    next_attempt: datetime | None


class JobName(Body, frozen=True):
    kind: Name
    key: str = ""


class WarningName(Body, frozen=True):
    """Identifies a health warning. `id` is the id or the subject of a finding."""

    id: str


@api.route("GET", "/overview")
async def get_overview(call: Call) -> Status:
    """Return the cloud's overall health, with the findings of all health checks."""
    return await call.cloud.feature(HealthFeature).health.status(_PATIENCE_S)


@api.route("POST", "/overview/accept", _NO_SUCH_WARNING)
async def accept_warning(call: Call, body: WarningName) -> None:
    """Dismiss a health warning. It no longer counts as a problem, until it clears or becomes serious."""
    await call.cloud.feature(HealthFeature).health.accept(call.user, body.id, _PATIENCE_S)


@api.route("POST", "/overview/reopen", _NO_SUCH_WARNING)
async def reopen_warning(call: Call, body: WarningName) -> None:
    """Reopen a dismissed health warning, so that it counts as a problem again."""
    await call.cloud.feature(HealthFeature).health.reopen(call.user, body.id)


@api.route("GET", "/servers")
async def list_servers(call: Call, paging: Paging) -> Page[Server]:
    """List the servers in the order of their ids."""
    overview = await call.context.administration.overview()
    servers = (
        Server(
            id=one.id,
            role=one.role,
            address=one.address,
            state=one.state,
            stale=overview.stale,
            enabled=one.enabled,
            actions=one.actions,
            machine=machine_of(one),
        )
        for one in overview.servers
    )
    return paging.cut(servers, lambda each: each.id)


@api.route(
    "POST",
    "/servers/{id}/{action}",
    Refusal(404, "no_such_server", NoSuchNode),
    Refusal(409, "not_confirmed", NotConfirmed),
    Refusal(409, "not_applicable", NotApplicable),
    Refusal(502, "action_failed", ActionFailed),
)
async def change_server(call: Call, id: Name, action: Action, confirm: str = "") -> None:
    """Start, stop or restart a server, or enable or disable a frontend, and wait for that.

    If users can notice the action, `confirm` has to be the id of the server. Otherwise the error describes
    the effect. A frontend that stops or restarts itself responds first.
    """
    await call.context.administration.request(call.user, id, action, confirm)


@api.route("GET", "/history")
async def get_history(call: Call, range: RangeName = DEFAULT_RANGE) -> Series:
    """Get the requests, response times, errors, mail and storage of the last hours or days."""
    return await call.cloud.feature(ClusterFeature).history.series(range)


@api.route("GET", "/queue", items="messages")
async def list_queue(call: Call, paging: Paging) -> Page[QueuedMessage]:
    """List the outgoing mail that waits for other mail servers, the oldest first."""
    items = await call.cloud.mail.queue_list.following(paging.after, paging.limit + 1)
    page = paging.page(items, queue_position)
    return Page([_describe(each) for each in page.items], page.after)


@api.route("POST", "/queue/{id}/{action}", _NOT_QUEUED, Refusal(409, "not_applicable", NotChanged))
async def change_queued(call: Call, id: Name, action: QueueAction, notify: bool = True) -> None:
    """Send a queued mail now, put it on hold, release it, or delete it.

    The author is told about a deletion, unless `notify` is false.
    """
    await call.cloud.mail.admin.change_queued(call.user, id, action, notify=notify)


@api.route("GET", "/mail-reports", items="domains")
async def list_mail_reports(call: Call, paging: Paging) -> Page[DomainSummary]:
    """List the mail domains with the totals of their DMARC and TLS reports of the last 30 days."""
    reports = call.cloud.mail.reports
    page = paging.cut(reports.domains, str)
    return Page([await reports.summary(each) for each in page.items], page.after)


@api.route("GET", "/jobs")
async def list_jobs(call: Call, paging: Paging) -> Page[JobInfo]:
    """List the background jobs: failing jobs first, then by scheduled time."""
    return Page(*await call.cloud.job_admin.page(paging.after, paging.limit))


@api.route("POST", "/jobs/retry", Refusal(404, "no_such_job", NoSuchJob))
async def retry_job(call: Call, body: JobName) -> None:
    """Run a background job now, even during its backoff after a failure."""
    await call.cloud.job_admin.retry(call.user, body.kind, body.key)


@links_api.route("GET", "/all-links", Refusal(404, "no_such_owner", NoSuchAccount), items="links")
async def list_all_links(call: Call, paging: Paging, owner: str = "") -> Page[LinkInfo]:
    """List the public links of all users and groups, or of one `owner`."""
    links = await call.cloud.link_admin.following(paging.after, paging.limit + 1, call.name(owner))
    return paging.page(links, lambda each: each.position)


@links_api.route("DELETE", "/all-links/{id}", Refusal(404, "no_such_link", UnknownLink))
async def revoke_link(call: Call, id: Name) -> None:
    """Delete a public link of any owner."""
    await call.cloud.link_admin.revoke(call.user, id)


def _describe(item: Item) -> QueuedMessage:
    return QueuedMessage(
        id=item.id,
        sender=item.sender,
        domain=item.domain,
        recipients=[
            QueuedRecipient(each.address, each.status, each.reply) for each in item.recipients
        ],
        created=utc_time(item.created),
        attempts=item.attempts,
        on_hold=item.is_held,
        next_attempt=None if item.is_held else utc_time(item.due),
    )
