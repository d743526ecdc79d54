"""The agent's handlers for the DNS calls in `services.cluster.agent_calls`.

A frontend's certificate is enough only for challenges. All else needs the password for adding machines, or
the ticket of a preview, so that neither the password nor the key has to return to the browser.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, suppress
from typing import Final

from attrs import frozen

from penncloud.deploy.dns.admin import DnsAdmin, NotConnected
from penncloud.deploy.dns.state import Connection
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.rpc.errors import CallFailed, RpcBusy
from penncloud.services.base.edits import Base, EditConflict
from penncloud.services.cluster import agent_calls as calls
from penncloud.services.cluster.agent_calls import DnsAnswer
from penncloud.services.cluster.dns_report import DnsReport
from penncloud.store.table import Unavailable

TICKET_S: Final = 900.0
_MAX_TICKETS: Final = 8
_MAX_RUNNING: Final = 4
# A page waits this long for the provider. The change goes on afterwards.
_PATIENCE_S: Final = 15.0


@frozen
class _Preview:
    actor: str
    connection: Connection
    report: DnsReport
    expires_s: float


class DnsCalls:
    def __init__(
        self,
        environment: Environment,
        open_admin: Callable[[], AbstractAsyncContextManager[DnsAdmin]],
        check_password: Callable[[str], Awaitable[None]],
    ) -> None:
        self._environment = environment
        self._open_admin = open_admin
        self._check_password = check_password
        self._previews: dict[str, _Preview] = {}
        self._running = 0

    async def answer(self, call: calls.DnsCall) -> DnsAnswer:
        """Handle a DNS call, checking its password if it needs one. Raises PennCloudError."""
        if self._running >= _MAX_RUNNING:
            raise RpcBusy(tr("other changes of DNS are running; try again later"))
        self._running += 1
        try:
            if isinstance(call, calls.GuardedCall):
                await self._check_password(call.password)
            async with self._open_admin() as dns:
                return await self._run(dns, call)
        finally:
            self._running -= 1

    async def _run(self, dns: DnsAdmin, call: calls.DnsCall) -> DnsAnswer:
        match call:
            case calls.PreviewDns():
                return await self._preview(dns, call)
            case calls.SetDnsChallenges():
                await dns.set_challenges(call.texts)
                return DnsAnswer()
            case calls.ConnectDns():
                await self._connect(dns, call)
            case calls.ReplaceDns():
                await dns.replace(call.actor, call.ids)
            case calls.SetDnsAddresses():
                await _set_addresses(dns, call)
            case calls.DisconnectDns():
                await dns.disconnect(call.actor)
        with suppress(NotConnected, Unavailable):
            return DnsAnswer(await dns.applied(_PATIENCE_S))
        return DnsAnswer()

    async def _preview(self, dns: DnsAdmin, call: calls.PreviewDns) -> DnsAnswer:
        connection = Connection(call.provider, call.ttl_s, call.spf_includes)
        report = await dns.preview(connection)
        ticket = self._environment.entropy(16).hex()
        expires_s = self._environment.reactor.seconds() + TICKET_S
        self._previews[ticket] = _Preview(call.actor, connection, report, expires_s)
        if len(self._previews) > _MAX_TICKETS:
            del self._previews[next(iter(self._previews))]
        return DnsAnswer(report, ticket)

    async def _connect(self, dns: DnsAdmin, call: calls.ConnectDns) -> None:
        seen, now_s = self._previews.pop(call.ticket, None), self._environment.reactor.seconds()
        if seen is None or seen.actor != call.actor or now_s >= seen.expires_s:
            raise CallFailed(calls.NO_TICKET, tr("this list of changes was used or has expired"))
        if call.replace:
            present = await dns.preview(seen.connection)
            if _foreign(present, call.replace) - _foreign(seen.report, call.replace):
                raise PennCloudError(tr("the records to replace have changed; look at them again"))
        await dns.connect(call.actor, seen.connection, replace=call.replace)


async def _set_addresses(dns: DnsAdmin, call: calls.SetDnsAddresses) -> None:
    try:
        await dns.set_addresses(call.actor, call.machine, call.addresses, Base.parse(call.base))
    except EditConflict as error:
        raise CallFailed(calls.OTHER_ADDRESSES, error.fields[0].stored) from error


def _foreign(report: DnsReport, ids: list[str]) -> set[tuple[str, str]]:
    return {(each.id, text) for each in report.entries if each.id in ids for text in each.foreign}
