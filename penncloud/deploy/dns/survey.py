"""Reads the provider's DNS records for the cloud's names, in all zones, and builds the report."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final
from urllib.parse import urlsplit

from attrs import frozen
from msgspec.structs import replace

from penncloud.deploy.dns.plan import Owned, Plan
from penncloud.deploy.dns.state import DnsState
from penncloud.deploy.dns.wanted import Site, Slot, WantedRecordInputs, wanted_slots
from penncloud.deploy.dns.zones import PROXY, Change, Listing, ProviderFailed, Zones, is_within
from penncloud.platform.dns.dns_record import ADDRESS_TYPES, DnsRecord
from penncloud.platform.i18n import tr
from penncloud.services.cluster.dns_report import DnsReport, MachineEntry

CHALLENGES_KEPT_S: Final = 1800.0


@frozen
class Facts:
    """The current host names, DKIM keys and machine addresses from which DNS changes are planned.

    `DnsState` has the other inputs. `machines` maps names to public addresses.
    """

    site: Site
    keys: Sequence[DnsRecord]
    machines: Mapping[str, list[str]]
    floating: Sequence[str]
    machine_names: Sequence[str]

    def members(self, state: DnsState) -> list[str]:
        """Return the machines whose IP addresses should be published in DNS."""
        chosen = [each for each in state.rotation.members if self.machines.get(each)]
        return [] if self.floating else chosen or list(self.machines)

    def wishes(self, state: DnsState, now: float) -> WantedRecordInputs:
        assert state.connection is not None
        challenges = state.challenges
        is_recent = now < max(challenges.changed_at, default=0) + CHALLENGES_KEPT_S
        return WantedRecordInputs(
            site=self.site,
            addresses=self._addresses(self.members(state)),
            own_addresses=self._addresses(self.machines),
            ttl_s=state.connection.permitted_ttl_s,
            keys=self.keys,
            spf_includes=state.connection.spf_includes,
            challenges=challenges.texts if is_recent else {},
            machine_names=self.machine_names,
        )

    def _addresses(self, names: Iterable[str]) -> list[str]:
        return sorted({*self.floating, *(each for name in names for each in self.machines[name])})


class Survey:
    """Reads the cloud's current DNS records from the provider, and plans and applies changes to them.

    The records are known after `read`. Methods raise ProviderFailed.
    known_zones: a cache of zones by name. only_addresses: leave out the other records, to be quick.
    """

    def __init__(
        self,
        zones: Zones,
        facts: Facts,
        state: DnsState,
        now: float,
        *,
        known_zones: dict[str, str] | None = None,
        only_addresses: bool = False,
    ) -> None:
        self._zones = zones
        self._facts = facts
        self._now = now
        self._known_zones = {} if known_zones is None else known_zones
        self._only_addresses = only_addresses
        self._wishes = facts.wishes(state, now)
        self._slots: list[Slot] = []
        self._zone_by_name: dict[str, str] = {}
        self._present: Listing = {}

    async def read(self, state: DnsState) -> None:
        site = self._facts.site
        slots = [x for x in wanted_slots(self._wishes) if x.kind == "A" or not self._only_addresses]
        names = {each.name for each in slots}
        if not self._only_addresses:
            names |= {each.record.name for each in state.owned.values()}
        self._zone_by_name = {x: zone for x in sorted(names) if (zone := await self._zone_of(x))}
        if not (self._zone_by_name or self._only_addresses):
            raise ProviderFailed(
                tr(
                    "the provider has no zone for {name}, or the key may not read it",
                    name=site.domains[0],
                )
            )
        self._slots = [each for each in slots if each.name in self._zone_by_name]
        self._present = {}
        for zone in sorted(set(self._zone_by_name.values())):
            within = [name for name, its in self._zone_by_name.items() if its == zone]
            self._present |= await self._zones.read(zone, within)

    async def _zone_of(self, name: str) -> str:
        site = self._facts.site
        bases = [each for each in (*site.hosts, *site.domains) if is_within(name, each)]
        base = max(bases, key=len, default=name)
        if base not in self._known_zones:
            self._known_zones[base] = await self._zones.find_zone(base)
        return self._known_zones[base]

    def covers(self, owned: Owned) -> bool:
        """Return whether a DNS record is in scope: its name was looked up and its type is included."""
        is_read = owned.record.name in self._zone_by_name
        return is_read and (owned.kind == "A" or not self._only_addresses)

    def plan(self, state: DnsState, refused: Mapping[str, str] | None = None) -> Plan:
        return Plan(
            self._wishes,
            self._slots,
            self._present,
            owned={key: each for key, each in state.owned.items() if self.covers(each)},
            now=self._now,
            consents=state.consents,
            refused=refused,
        )

    async def apply(self, changes: Sequence[Change]) -> dict[str, str]:
        """Apply the changes zone by zone. Return the reasons for refusals, by id."""
        refused: dict[str, str] = {}
        for zone in dict.fromkeys(self._zone_by_name[each.name] for each in changes):
            within = [each for each in changes if self._zone_by_name[each.name] == zone]
            refused |= await self._zones.apply(zone, within)
        return refused

    def report(self, state: DnsState, plan: Plan) -> DnsReport:
        assert state.connection is not None
        ttls = {
            record: ttl_s
            for record, ttl_s in self._present.items()
            if record.type in ADDRESS_TYPES and record.key in plan.owned
        }
        published = {each.value for each in ttls}
        proxied = {f"A:{name}" for name in self._proxied_mail_hosts(plan)}
        # Not "failed": commands would end with an error, and the proxy is the administrator's choice.
        entries = [
            replace(each, state="waiting", reason=tr("Cloudflare's proxy passes no mail"))
            if each.id in proxied and each.state == "ok"
            else each
            for each in plan.entries
        ]
        return DnsReport(
            repr(state.connection.provider),
            max([self._wishes.ttl_s, *ttls.values()]),
            state.revision,
            entries,
            {name: self._machine(name, state, published) for name in self._facts.machines},
            notes=self._notes(plan),
            floating=list(self._facts.floating),
        )

    def _machine(self, name: str, state: DnsState, published: set[str]) -> MachineEntry:
        addresses = self._facts.machines[name]
        if name not in self._facts.members(state):
            published = published - set(self._wishes.addresses)  # Machines can share a router.
        standing = state.rotation.machines.get(name)
        problem = standing.problem if standing else ""
        if not (addresses or self._facts.floating):
            problem = tr(
                "its public address is unknown: use `penncloud dns address {name} ADDRESS`",
                name=name,
            )
        is_planned = standing is not None and standing.is_planned
        return MachineEntry(addresses, not published.isdisjoint(addresses), problem, is_planned)

    def _proxied_mail_hosts(self, plan: Plan) -> list[str]:
        """Return the mail host names, and their CNAME targets, that the DNS provider would still proxy."""
        site = self._facts.site
        removed = {(each.name, text) for each in plan.entries for text in each.remove}
        names = {site.mail_host, *(urlsplit(each).hostname for each in site.service_urls)}
        names |= {x.target for x in self._present if x.type == "CNAME" and x.name in names}
        marks = {(each.name, each.value) for each in self._present if each.type == PROXY}
        return sorted({name for name, _ in marks - removed if name in names})

    def _notes(self, plan: Plan) -> list[str]:
        site = self._facts.site
        notes: list[str] = [
            tr("the provider has no zone for {name}, so keep its records by hand", name=name)
            for name in dict.fromkeys([*site.hosts, *site.domains])
            if name not in self._zone_by_name
        ]
        notes += [
            tr(
                "{name} cannot follow the machines, because they reach one of them by this name:"
                " give that one another `--advertise`",
                name=name,
            )
            for name in site.hosts
            if name in self._facts.machine_names
        ]
        notes += [
            tr(
                "mail cannot reach {name} through Cloudflare's proxy: set its records to “DNS only”"
                " there",
                name=name,
            )
            for name in self._proxied_mail_hosts(plan)
        ]
        if not site.has_web_name:
            notes.append(
                tr(
                    "the pages do not accept the name {name}: add it to acme_names in [cluster], or to"
                    " host_names in [http]",
                    name=site.hosts[0],
                )
            )
        has_spf = any(each.kind == "SPF" for each in plan.owned.values())
        if site.smart_host and has_spf and not self._wishes.spf_includes:
            notes.append(
                tr(
                    "SPF does not name {server}: repeat `penncloud dns connect` with --spf-include",
                    server=site.smart_host,
                )
            )
        return notes
