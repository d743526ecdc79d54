"""Reconciles the DNS provider's records with the wanted records, and reports the result."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.logger import Logger

from penncloud.deploy.dns.lease import Lease, Superseded
from penncloud.deploy.dns.machine import Machine
from penncloud.deploy.dns.plan import Plan
from penncloud.deploy.dns.state import Connection, DnsState, update_state
from penncloud.deploy.dns.survey import Facts, Survey
from penncloud.deploy.dns.zones import Change, ProviderFailed
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, shortened_cause, tr
from penncloud.platform.i18n.encoding import encode_worded
from penncloud.services.cluster.dns_report import PROVIDERS, RECORD, DnsReport, decode_dns_report
from penncloud.store.coordinator.cluster_records import update_record

FIRST_PAUSE_S: Final = 2.0
MAX_PAUSE_S: Final = 60.0
MAX_RETRY_AFTER_S: Final = 3600.0
_MAX_ERROR_CHARS: Final = 300
_AUDIT_TIMEOUT_S: Final = 2.0
# The other records depend on these, and are planned again when the outcome is known.
_FIRST_STAGES: Final = ("A:", "MX:")


class Keeper:
    """Keeps the records at a DNS provider as the cloud wants them, while this agent is the DNS leader.

    `failures` counts this keeper's consecutive failures.
    """

    log = Logger()

    def __init__(self, machine: Machine, lease: Lease, connection: Connection) -> None:
        self._machine = machine
        self._lease = lease
        self._connection = connection
        self._clock = machine.environment.reactor
        self._now = machine.environment.now
        self._zones = machine.zones(connection.provider)
        self._known_zones: dict[str, str] = {}
        # The inputs of the latest passes over the addresses, and over all records.
        self._done_for_addresses: object = None
        self._done: object = None
        self._due = 0.0
        self.failures = 0

    async def keep(self, state: DnsState, facts: Facts) -> None:
        """Reconcile the records if an input has changed or a check is due. Raises PennCloudError."""
        if 0 < state.retry_at - self._now() <= MAX_RETRY_AFTER_S:
            return
        wishes = facts.wishes(state, self._now())
        for_addresses = (wishes.addresses, state.rotation)
        for_all = (facts, wishes.challenges, state.revision)
        try:
            # Addresses wait neither for the store, which has the keys, nor for other zones.
            if for_addresses != self._done_for_addresses:
                state = await self._pass(state, facts, only_addresses=True)
                self._done_for_addresses = for_addresses
            is_due = for_all != self._done or self._clock.seconds() >= self._due or state.failures
            if is_due and facts.keys:
                self._known_zones = {name: x for name, x in self._known_zones.items() if x}
                state = await self._pass(state, facts, only_addresses=False)
                interval_s = PROVIDERS[self._connection.provider.name].check_every_s
                self._done, self._due = for_all, self._clock.seconds() + interval_s
                self.failures = 0
                if state.failures:
                    await self._store(state, lambda each: replace(each, failures=0))
        except ProviderFailed as error:
            await self._back_off(state, error)

    async def _pass(self, state: DnsState, facts: Facts, *, only_addresses: bool) -> DnsState:
        survey = Survey(
            self._zones,
            facts,
            state,
            self._now(),
            known_zones=self._known_zones,
            only_addresses=only_addresses,
        )
        await survey.read(state)
        tried: list[Change] = []
        refused: dict[str, str] = {}
        for stage in (*_FIRST_STAGES, ""):
            plan = survey.plan(state, refused)
            if changes := [x for x in plan.changes if x.id.startswith(stage) and x not in tried]:
                state = await self._store_owned(state, survey, plan)
                refused |= await survey.apply(changes)
                tried += changes
        if tried:
            await survey.read(state)
            for each in survey.plan(state, refused).changes:
                refused[each.id] = tr("the provider has not made the change, or keeps another TTL")
            plan = survey.plan(state, refused)
        state = await self._store_owned(state, survey, plan)
        report = survey.report(state, plan)
        await self._report(lambda old: _with_addresses(old, report) if only_addresses else report)
        await self._audit([each for each in tried if each.id not in refused])
        return state

    async def _store_owned(self, state: DnsState, survey: Survey, plan: Plan) -> DnsState:
        others = {key: each for key, each in state.owned.items() if not survey.covers(each)}
        return await self._store(state, lambda each: replace(each, owned=others | plan.owned))

    async def _store(self, planned: DnsState, change: Callable[[DnsState], DnsState]) -> DnsState:
        """Update the stored DNS state, if this agent is still the leader and its plan is not outdated.

        Raises Superseded.
        """

        def checked(state: DnsState) -> DnsState:
            if (state.revision, state.owned) != (planned.revision, planned.owned):
                raise Superseded(tr("the plan is outdated"))
            return change(state)

        await self._lease.confirm()
        await update_state(self._machine.cloud, checked)
        return change(planned)

    async def _back_off(self, state: DnsState, error: ProviderFailed) -> None:
        self.failures += 1
        self._known_zones = {}
        pause_s = min(MAX_PAUSE_S, FIRST_PAUSE_S * 2.0 ** min(state.failures, 10))
        pause_s = min(MAX_RETRY_AFTER_S, max(pause_s, error.retry_after_s))
        text = shortened_cause(message_of(error), _MAX_ERROR_CHARS)
        retry_at = self._now() + pause_s
        self.log.warn("DNS: {why}; trying again in {pause_s:g} s", why=text, pause_s=pause_s)

        def paused(present: DnsState) -> DnsState:
            if present.connection != self._connection:
                raise Superseded(tr("the provider was changed"))
            return replace(present, failures=state.failures + 1, retry_at=retry_at)

        await self._lease.confirm()
        await update_state(self._machine.cloud, paused)
        await self._report(lambda old: replace(old, error=text, revision=state.revision))

    async def _report(self, change: Callable[[DnsReport], DnsReport]) -> None:
        empty = DnsReport(repr(self._connection.provider), self._connection.permitted_ttl_s)
        await update_record(
            self._machine.cloud,
            RECORD,
            lambda data: encode_worded(change(decode_dns_report(data) or empty)),
        )

    async def _audit(self, changes: Sequence[Change]) -> None:
        texts = [_describe(each) for each in changes]
        for text in texts:
            self.log.info("DNS: {change}", change=text)
        # Addresses must move without the store, too.
        with suppress(PennCloudError, DeferredTimeout):
            for text in texts:
                entry = self._machine.audit.record(
                    f"{self._machine.name} (agent)", "change DNS", text
                )
                await Deferred.fromCoroutine(entry).addTimeout(_AUDIT_TIMEOUT_S, self._clock)


def _describe(change: Change) -> str:
    """Describe a record well enough to undo its change. A long DKIM key is identified by its name."""
    shown = [*(f"-{each}" for each in change.remove), *(f"+{each}" for each in change.add)]
    is_key = change.id.startswith("DKIM:")
    return " ".join([change.id, *(each.partition(";")[0] if is_key else each for each in shown)])


def _with_addresses(old: DnsReport, addresses: DnsReport) -> DnsReport:
    entries = {each.id: each for each in (*old.entries, *addresses.entries)}
    return replace(
        old, entries=list(entries.values()), machines=addresses.machines, ttl_s=addresses.ttl_s
    )
