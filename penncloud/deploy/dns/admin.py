"""The administrator's DNS operations. They change the stored state, which the leading agent then applies."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import asynccontextmanager
from ipaddress import ip_interface
from typing import Final

from msgspec import structs
from twisted.internet.task import deferLater

from penncloud.deploy.cloud_access import CloudAccess
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.dns.machine import (
    Machine,
    agent_hosts,
    machine_names,
    open_machine,
    router_addresses,
)
from penncloud.deploy.dns.plan import Owned
from penncloud.deploy.dns.state import Connection, DnsState, read_state, update_state
from penncloud.deploy.dns.survey import Facts, Survey
from penncloud.deploy.dns.zones import ProviderFailed
from penncloud.platform.addresses import is_loopback, normal_host
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.i18n import prefixed, tr
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.cluster.dns_report import (
    MAX_TTL_S,
    PROVIDERS,
    RECORD,
    DnsReport,
    challenge_name,
    read_dns_report,
)
from penncloud.services.cluster.floating_address import Floating, read_floating
from penncloud.store.coordinator.cluster_records import update_record
from penncloud.store.table import Conflict, Unavailable

APPLY_TIMEOUT_S: Final = 120.0
MAX_KEY_CHARS: Final = 16 * 1024
MAX_ADDRESSES: Final = 4
# SPF permits ten lookups (RFC 7208, 4.6.4).
MAX_SPF_INCLUDES: Final = 8
MAX_CHALLENGES_PER_NAME: Final = 2
MAX_CHALLENGE_CHANGES_PER_HOUR: Final = 20
_CHALLENGE: Final = re.compile(r"[A-Za-z0-9_-]{43}")  # RFC 8555, 8.4
_DOMAIN: Final = re.compile(r"([A-Za-z0-9_-]{1,63}\.){1,10}[A-Za-z0-9-]{1,63}")
_POLL_S: Final = 0.25


class NotConnected(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("no provider of DNS is connected: see `penncloud dns connect`"))


class DnsAdmin:
    """The operations behind `penncloud dns`. Methods raise PennCloudError.

    `addresses` are this machine's public addresses.

    `replace` and `ids` name entries. Consent covers the foreign records that these have at that moment.
    """

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self._cloud = machine.cloud
        self._now = machine.environment.now

    async def preview(
        self, connection: Connection, addresses: Sequence[str] = (), replace: Sequence[str] = ()
    ) -> DnsReport:
        """Return the DNS changes that connecting this provider would cause, without making them."""
        state = (await self._connecting(connection, addresses))(await read_state(self._cloud))
        survey = await self._survey(state)
        state = _consent(survey, state, replace)(state)
        return survey.report(state, survey.plan(state))

    async def connect(
        self,
        actor: str,
        connection: Connection,
        addresses: Sequence[str] = (),
        replace: Sequence[str] = (),
    ) -> None:
        """Save the DNS provider's settings and API key, after checking that the provider accepts the key.

        They replace any earlier connection.
        """
        connected = await self._connecting(connection, addresses)
        state = connected(await read_state(self._cloud))
        consent = _consent(await self._survey(state), state, replace)
        target = ", ".join([repr(connection.provider), *addresses, *replace])
        await self._change(actor, "connect DNS", target, lambda x: consent(connected(x)))

    async def replace(self, actor: str, ids: Sequence[str]) -> None:
        """Consent to replacing foreign (not cloud-owned) records, or to publishing held-back records."""
        state = await read_state(self._cloud)
        consent = _consent(await self._survey(state), state, ids)
        await self._change(actor, "replace DNS records", ", ".join(ids), consent)

    @retry_on_conflict
    async def set_addresses(
        self, actor: str, machine: str, addresses: Sequence[str], base: Base = NO_BASE
    ) -> None:
        """Set the public addresses of a machine. An empty list restores the default. Raises EditConflict."""
        known, compared = agent_hosts(await self._cloud.view()), await read_state(self._cloud)
        if machine not in known and machine not in compared.addresses:
            raise PennCloudError(
                tr(
                    "there is no {machine}; the cloud has {machines}",
                    machine=machine,
                    machines=", ".join(known),
                )
            )
        _check_reachable(addresses, known.get(machine, ""))
        target = f"{machine}: {', '.join(addresses) or 'its own'}"
        floating = await read_floating(self._cloud)
        if base:
            present = await self._shown_addresses(machine, compared)
            if not base.takes_typed(machine, ", ".join(addresses), present, has_secret=False):
                return

        def change(state: DnsState) -> DnsState:
            new = _with_addresses(state, machine, addresses, floating)
            if base and state.addresses not in (compared.addresses, new.addresses):
                raise Conflict(0, None)
            return new

        await self._change(actor, "set public address", target, change)

    async def _shown_addresses(self, machine: str, state: DnsState) -> str:
        """Return a machine's public IP addresses as the admin console will show them for this DNS state."""
        own = await self._machine.addresses(await self._cloud.view(), state.addresses)
        return ", ".join(await self._machine.floating_addresses(state) or own.get(machine, []))

    async def disconnect(self, actor: str) -> None:
        """Disconnect from the provider by deleting its key. The DNS records stay as they are."""
        connection = (await read_state(self._cloud)).connection
        if connection is None:
            raise NotConnected

        def forget(state: DnsState) -> DnsState:
            return DnsState(addresses=state.addresses, owned=state.owned)

        await self._change(actor, "disconnect DNS", repr(connection.provider), forget)
        await update_record(self._cloud, RECORD, lambda _: b"")

    async def set_challenges(self, texts: Mapping[str, Sequence[str]]) -> None:
        """Replace the ACME challenge values, by host, and wait for the provider. Frontends may call this."""
        wanted = {host: sorted(set(each)) for host, each in texts.items() if each}
        owned = (await read_state(self._cloud)).owned.values()
        # The aliases, such as mta-sts, lead to the cloud anyway.
        aliases = [each.record.name for each in owned if each.kind == "CNAME"]
        certified = [*self._machine.site().certified_hosts, *aliases]
        for host, values in wanted.items():
            if host not in certified:
                raise ConfigurationError(f"{host} is not in acme_names")
            if len(values) > MAX_CHALLENGES_PER_NAME or not all(map(_CHALLENGE.fullmatch, values)):
                raise ConfigurationError(f"these are not challenges for {host}")

        def change(state: DnsState) -> DnsState:
            if state.connection is None:
                raise NotConnected
            if not (wanted or state.challenges.texts):
                return state
            times = [each for each in state.challenges.changed_at if self._now() - each < 3600]
            if wanted and len(times) >= MAX_CHALLENGE_CHANGES_PER_HOUR:
                raise PennCloudError(tr("too many challenges within an hour"))
            challenges = structs.replace(
                state.challenges, texts=wanted, changed_at=(*times, self._now())
            )
            return structs.replace(state, challenges=challenges, revision=state.revision + 1)

        await update_state(self._cloud, change)
        report = await self.applied()
        entries = {each.name: each for each in report.entries}
        for name in map(challenge_name, wanted):
            if report.error or name not in entries:
                raise ProviderFailed(
                    report.error or tr("the provider has no zone for {name}", name=name)
                )
            if (entry := entries[name]).state != "ok":
                raise ProviderFailed(
                    tr(
                        "cannot set {name}: {reason}",
                        name=name,
                        reason=entry.reason or ", ".join(entry.foreign),
                    )
                )

    async def applied(self, timeout_s: float = APPLY_TIMEOUT_S) -> DnsReport:
        """Wait until an agent has processed all DNS changes so far. Its report can contain an error."""
        clock, state = self._machine.environment.reactor, await read_state(self._cloud)
        if state.connection is None:
            raise NotConnected
        deadline = clock.seconds() + timeout_s
        while True:
            report = await read_dns_report(self._cloud)
            if report is not None and report.revision >= state.revision:
                return report
            if clock.seconds() >= deadline:
                why = report.error if report and report.error else tr("see `penncloud dns status`")
                raise Unavailable(
                    tr(
                        "the change is stored, but not in DNS after {seconds} s: {reason}",
                        seconds=f"{timeout_s:g}",
                        reason=why,
                    )
                )
            await deferLater(clock, _POLL_S)

    async def _connecting(
        self, connection: Connection, addresses: Sequence[str]
    ) -> Callable[[DnsState], DnsState]:
        check_connection(connection)
        if addresses:
            hosts = agent_hosts(await self._cloud.view())
            _check_reachable(addresses, hosts.get(self._machine.name, ""))
        floating = await read_floating(self._cloud)

        def connected(state: DnsState) -> DnsState:
            if addresses:
                state = _with_addresses(state, self._machine.name, addresses, floating)
            kept = keep_unknown(state.connection, connection)
            return structs.replace(state, connection=kept, failures=0, retry_at=0.0)

        return connected

    async def _survey(self, state: DnsState) -> Survey:
        if state.connection is None:
            raise NotConnected
        machine = self._machine
        site, zones = machine.site(), machine.zones(state.connection.provider)
        if "." not in site.domains[0]:
            raise ConfigurationError(
                tr("the cloud's domain, {domain}, is not a name in DNS", domain=site.domains[0])
            )
        view = await self._cloud.view()
        facts = Facts(
            site,
            await machine.key_records(site, {}),
            await machine.addresses(view, state.addresses),
            await machine.floating_addresses(state),
            machine_names(view),
        )
        survey = Survey(zones, facts, state, self._now())
        await survey.read(state)
        return survey

    async def _change(
        self, actor: str, action: str, target: str, change: Callable[[DnsState], DnsState]
    ) -> None:
        await update_state(
            self._cloud, lambda x: structs.replace(change(x), revision=x.revision + 1)
        )
        await self._machine.audit.record(actor, action, target)


@asynccontextmanager
async def open_dns_admin(
    environment: Environment, layout: Layout, cloud: CloudAccess
) -> AsyncIterator[DnsAdmin]:
    """Connect to the store, and yield the object that implements the `penncloud dns` commands.

    Raises ConfigurationError.
    """
    async with open_machine(environment, layout, cloud) as machine:
        yield DnsAdmin(machine)


def check_connection(connection: Connection) -> None:
    provider = connection.provider
    kind = PROVIDERS.get(provider.name)
    if kind is None:
        raise ConfigurationError(f"the provider must be one of {', '.join(PROVIDERS)}")
    if not provider.key.strip() or len(provider.key) > MAX_KEY_CHARS:
        raise ConfigurationError(tr("the key must be {problem}", problem=kind.key_help))
    if kind.needs_server and not provider.server:
        raise ConfigurationError(prefixed(tr("the server is missing"), kind.server_help))
    if provider.server and not kind.server_help:
        raise ConfigurationError(tr("{provider} takes no server", provider=kind.title))
    if not 1 <= connection.ttl_s <= MAX_TTL_S:
        raise ConfigurationError(
            tr("the TTL must be between 1 and {limit} seconds", limit=MAX_TTL_S)
        )
    for each in connection.spf_includes:
        if not _DOMAIN.fullmatch(each):
            raise ConfigurationError(
                tr("“{text}” is not a domain for SPF, such as _spf.example.net", text=each)
            )
    if len(connection.spf_includes) > MAX_SPF_INCLUDES:
        raise ConfigurationError(
            tr("SPF can include up to {limit} domains", limit=MAX_SPF_INCLUDES)
        )


def _with_addresses(
    state: DnsState, machine: str, texts: Sequence[str], floating: Floating | None
) -> DnsState:
    """Return the state with a machine's public addresses set to `texts`.

    All machines with a floating address share one router, so its old address is removed from all of them.
    """
    addresses = parse_addresses(texts)
    router = router_addresses(floating, state.addresses)
    given = {name: [x for x in its if x not in router] for name, its in state.addresses.items()}
    given[machine] = addresses
    return structs.replace(state, addresses={name: each for name, each in given.items() if each})


def parse_addresses(texts: Sequence[str]) -> list[str]:
    """Return the public addresses of one machine. Raises ConfigurationError."""
    addresses = sorted(
        {_parse_address(x) for text in texts for x in text.replace(",", " ").split() or [text]}
    )
    if len(addresses) > MAX_ADDRESSES:
        raise ConfigurationError(
            tr("a machine can have up to {limit} addresses", limit=MAX_ADDRESSES)
        )
    return addresses


def _check_reachable(texts: Sequence[str], host: str) -> None:
    """Raise ConfigurationError for a loopback address, unless this is a test cloud on a loopback `host`."""
    for each in parse_addresses(texts):
        if is_loopback(each) and not is_loopback(host):
            raise ConfigurationError(tr("users cannot reach a machine at {address}", address=each))


def _parse_address(text: str) -> str:
    try:
        address = ip_interface(normal_host(text).strip("[]")).ip
    except ValueError:
        raise ConfigurationError(tr("“{text}” is not an IP address", text=text)) from None
    if address.is_unspecified or address.is_multicast or address.is_link_local or "%" in text:
        raise ConfigurationError(tr("users cannot reach a machine at {address}", address=address))
    return str(address)


def _consent(survey: Survey, state: DnsState, ids: Sequence[str]) -> Callable[[DnsState], DnsState]:
    """Return a state update that lets the cloud take over the chosen DNS records that others created."""
    plan = survey.plan(state)
    known = {each.id.lower(): each.id for each in plan.entries}
    try:
        chosen = {known[each.lower().rstrip(".,")] for each in ids}
    except KeyError as error:
        others = ", ".join(each.id for each in plan.entries if each.needs_consent) or "none"
        raise ConfigurationError(
            tr(
                "there is no record {record}; these need consent: {records}",
                record=error,
                records=others,
            )
        ) from None
    given: dict[str, Owned] = {x.record.key: x for each in chosen for x in plan.foreign[each]}
    _check_mail_arrives(survey, state, chosen, given)
    after = survey.plan(structs.replace(state, owned=state.owned | given))
    waiting = {each.id for each in after.entries if each.id in chosen and each.reason}
    return lambda present: structs.replace(
        present, owned=present.owned | given, consents=tuple(sorted({*present.consents, *waiting}))
    )


def _check_mail_arrives(
    survey: Survey, state: DnsState, chosen: Collection[str], given: Mapping[str, Owned]
) -> None:
    """Raise ConfigurationError if our MX record would replace a foreign MX but not lead to the cloud."""
    addresses = {key: each for key, each in given.items() if each.kind == "A"}
    for entry in survey.plan(structs.replace(state, owned=state.owned | addresses)).entries:
        if entry.id in chosen and entry.id.startswith("MX:") and entry.foreign and entry.reason:
            raise ConfigurationError(
                tr(
                    "{record} is not replaced, because {reason}. Replace that too, give the machine that"
                    " address, or choose another hostname in [smtp]",
                    record=entry.id,
                    reason=entry.reason,
                )
            )
