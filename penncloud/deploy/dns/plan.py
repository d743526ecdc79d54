"""Compares the wanted DNS records with the existing ones, and decides what the cloud may change.

The cloud owns single values, not names. A value that somebody else adds or edits is foreign, and stays
until the administrator gives it to the cloud.

Stolen DKIM keys are revoked at once. The records of other old keys stay for a week.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from penncloud.deploy.dns.wanted import Slot, WantedRecordInputs
from penncloud.deploy.dns.zones import ALIAS, DELEGATION, PROXY, Change, Listing
from penncloud.platform.dns.dns_record import ADDRESS_TYPES, DnsRecord
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored, keep_unknown
from penncloud.services.cluster.dns_report import Entry, EntryState
from penncloud.services.mail.authentication.dkim_keys import Revoked

# The record of a DKIM key outlasts the key, for mail that is still on its way.
OLD_KEY_KEPT_S: Final = 7 * 86_400.0
MAX_OLD_KEYS: Final = 50
# The TXT records with which a slot competes. Two of a kind are invalid (RFC 7208, 4.5; RFC 8461, 3.1).
_PREFIXES: Final = {
    "SPF": "v=spf1",
    "DMARC": "v=dmarc1",
    "MTA-STS": "v=stsv1",
    "TLSRPT": "v=tlsrptv1",
    "TXT": "path=",
}

_NO_KEY: Final = "v=DKIM1; p="  # RFC 6376, 3.6.1


class Owned(Stored, frozen=True):
    """A DNS record that the cloud owns and may therefore remove. The times are Unix times.

    kind: that of its slot.
    seen_at: when the provider first listed it, or 0.
    retired_at: since when a DKIM key is no longer wanted.
    """

    record: DnsRecord
    kind: str
    seen_at: float
    retired_at: float = 0.0

    def is_published_for(self, duration_s: float, now: float) -> bool:
        return 0 < self.seen_at <= now - duration_s


class Plan:
    """The changes that turn the provider's current DNS records into the desired ones.

    `changes` are those needed for `slots` (see `wanted.Slot`). `entries` has a status for each slot.
    Store `owned` before any change. It has both the old and the new records, so a crash loses none.
    `foreign` has the records that consent would add to it, by the id of their slot. `present` must cover
    the names of `slots` and `owned`. `refused` has the reasons for the changes that have failed, by id.
    """

    def __init__(
        self,
        wishes: WantedRecordInputs,
        slots: Sequence[Slot],
        present: Listing,
        *,
        owned: Mapping[str, Owned],
        now: float,
        consents: Collection[str] = (),
        refused: Mapping[str, str] | None = None,
    ) -> None:
        self._wishes = wishes
        self._present = present
        self._owned_before = owned
        self._now = now
        self._consents = consents
        self._refused = refused or {}
        # Ids of slots: a lost slot has no owned record, and a shared slot also has foreign records.
        self._lost: set[str] = set()
        self._shared: set[str] = set()
        self._claimed: set[DnsRecord] = set()
        self.owned: dict[str, Owned] = {}
        self.foreign: dict[str, list[Owned]] = {}
        self.changes: list[Change] = []
        self.entries: list[Entry] = []
        for slot in slots:
            self._plan_slot(slot)
        self._plan_leftovers()

    def _plan_slot(self, slot: Slot) -> None:
        rivals = [each for each in self._present if _competes(slot, each, self._owned_before)]
        self._claimed.update(rivals)
        if self._is_alias_of_host(slot, rivals):
            self._add_entry(slot)
            return
        made = [each for each in rivals if each.key in self._owned_before]
        ours = [each for each in rivals if each in made or self._counts_as_given(slot, each)]
        foreign = [each for each in rivals if each not in ours]
        # Owned records are still updated if foreign records are added beside them.
        is_blocked = bool(foreign) and not (ours and slot.kind in ("A", "MX", "SRV"))
        reason = self._reason_to_wait(slot, is_published=bool(ours))
        if is_blocked or reason:
            self._lost.add(slot.id)
            self._own(slot.kind, made)
            # A policy of ours would spoil the other one, or harm mail that goes elsewhere.
            is_harmful = slot.kind in ("SPF", "DMARC", "MTA-STS", "TLSRPT") and not any(
                each in self._refused for each in slot.needs
            )
            self._add_entry(slot, remove=made if is_harmful else (), foreign=foreign, reason=reason)
            return
        keys = {each.key for each in slot.records}
        # Addresses that were typed by hand often have a TTL of hours.
        right = {x.key for x in ours if slot.kind != "A" or self._present[x] <= slot.ttl_s}
        add = [each for each in slot.records if each.key not in right]
        # Without a known address, the last ones stay.
        remove = [each for each in ours if keys and each.key not in keys]
        if not (ours or keys) or (slot.id in self._refused and not keys & {x.key for x in ours}):
            self._lost.add(slot.id)
        elif slot.kind == "MX" and (foreign or slot.id in self._refused):
            self._shared.add(slot.id)
        self._own(slot.kind, [*ours, *add])
        if slot.name in self._wishes.machine_names and not keys:
            reason = tr("it is the name of one machine")
        elif not keys:
            reason = tr("no machine has a known address")
        self._add_entry(slot, add=add, remove=remove, foreign=foreign, reason=reason)

    def _is_alias_of_host(self, slot: Slot, rivals: Sequence[DnsRecord]) -> bool:
        """Return whether a cloud host name is a CNAME for another of its names, which is acceptable."""
        hosts = self._wishes.site.hosts
        return (
            slot.name in hosts
            and slot.kind in ("A", "SPF")
            and any(each.type == "CNAME" and each.target in hosts for each in rivals)
        )

    def _counts_as_given(self, slot: Slot, record: DnsRecord) -> bool:
        """Return whether an existing DNS record is equivalent to one that the cloud would publish."""
        if record.type in ADDRESS_TYPES:
            return record.value in self._wishes.own_addresses
        if slot.kind == "SPF":
            terms, wanted = set(record.value.split()), slot.records[0].value.split()
            return {*wanted[:2], "-all"} <= terms <= {*wanted, "-all"} or terms == set(wanted)
        if slot.kind == "DMARC" and record.value == slot.records[0].value.partition("; rua=")[0]:
            return True  # It only lacks the address for reports.
        if slot.kind == "DKIM" and record.type == "TXT":
            return True  # The cloud has invented this name, so another value is a damaged copy.
        return any(each.key == record.key for each in slot.records)

    def _reason_to_wait(self, slot: Slot, *, is_published: bool) -> str:
        if slot.kind == "MTA-STS" and (servers := self._servers_against_policy(slot)):
            return tr(
                "the policy would forbid mail to {servers}: see mta_sts_mx in [cluster]",
                servers=servers,
            )
        if slot.id in self._consents:
            return ""
        for need in slot.needs:
            # What is published ends only when the mail goes elsewhere.
            if is_published and not (need.startswith("MX:") and need in self._lost):
                continue
            if need in self._lost | self._shared:
                return tr("it could do harm until the cloud has {record}", record=need)
        return ""

    def _servers_against_policy(self, slot: Slot) -> str:
        site, domain = self._wishes.site, slot.name.partition(".")[2]
        others = [each.record.target for each in self.foreign.get(f"MX:{domain}", ())]
        excluded = [each for each in (site.mail_host, *others) if not site.policy.allows(each)]
        return ", ".join(excluded) if site.policy.mode == "enforce" else ""

    def _plan_leftovers(self) -> None:
        """Plan the removal of DNS records that the cloud owns and no longer wants."""
        slots: dict[tuple[str, str], list[DnsRecord]] = {}
        old_keys = 0
        for record in self._present:
            owned = self._owned_before.get(record.key)
            if owned is None or record in self._claimed:
                continue
            owned = self.owned[record.key] = replace(
                owned, retired_at=owned.retired_at or self._now
            )
            is_recent = owned.kind == "DKIM" and self._now < owned.retired_at + OLD_KEY_KEPT_S
            old_keys += is_recent
            # After a refusal, a record that should be gone may still lead to this one.
            is_needed = owned.kind == "A" and any(x.startswith("MX:") for x in self._refused)
            is_needed |= owned.kind == "A" and record.name in self._wishes.machine_names
            if not (is_needed or (is_recent and old_keys <= MAX_OLD_KEYS)):
                slots.setdefault((owned.kind, record.name), []).append(record)
        for (kind, name), records in slots.items():
            self._add_entry(Slot(kind, name, ()), remove=records)

    def _own(self, kind: str, records: Iterable[DnsRecord]) -> None:
        for each in records:
            before = self._owned_before.get(each.key)
            seen_at = before.seen_at if before and before.seen_at else self._now
            owned = Owned(each, kind, seen_at if each in self._present else 0.0)
            self.owned[each.key] = keep_unknown(before, owned)

    def _add_entry(
        self,
        slot: Slot,
        *,
        add: Sequence[DnsRecord] = (),
        remove: Sequence[DnsRecord] = (),
        foreign: Sequence[DnsRecord] = (),
        reason: str = "",
    ) -> None:
        state: EntryState = "foreign" if foreign else "waiting" if reason else "ok"
        if (add or remove) and slot.id in self._refused:
            state, reason = "failed", self._refused[slot.id]
        elif add or remove:
            state = "change"
            self.changes.append(Change(slot.id, slot.name, (*add,), (*remove,), self._ttl_s(slot)))
        self.foreign[slot.id] = [
            Owned(each, slot.kind, self._now) for each in foreign if each.type != DELEGATION
        ]
        self.entries.append(
            Entry(
                id=slot.id,
                name=slot.name,
                state=state,
                wanted=_texts(slot.records),
                add=_texts(add),
                remove=_texts(remove),
                foreign=_texts(foreign),
                reason=reason,
            )
        )

    def _ttl_s(self, slot: Slot) -> int:
        """Return the TTL to publish for a group of desired DNS records.

        TXT records adopt the TTL of the name's other TXT records (RFC 2181, 5.2).
        """
        if not any(each.type == "TXT" for each in slot.records):
            return slot.ttl_s
        texts = (each for each in self._present if (each.name, each.type) == (slot.name, "TXT"))
        return next((self._present[each] for each in texts), slot.ttl_s)


def _competes(slot: Slot, record: DnsRecord, owned: Collection[str]) -> bool:
    """Return whether an existing DNS record serves the same purpose as a desired one, or conflicts with it.

    For conflicts, see RFC 1034, 3.6.2.
    """
    if record.name != slot.name or record.type == PROXY:
        return False
    if slot.kind == "CNAME" or record.type in ("CNAME", DELEGATION):
        return True
    if slot.kind == "A":
        return record.type in (*ADDRESS_TYPES, ALIAS)
    if slot.kind == "ACME":  # Other programs may get certificates for the same name.
        return record.key in owned or record in slot.records
    prefix = _PREFIXES.get(slot.kind, "")
    return record.type == slot.records[0].type and record.value.lstrip().lower().startswith(prefix)


def _texts(records: Iterable[DnsRecord]) -> list[str]:
    return sorted(map(str, records))


def revocations(
    domain: str, revoked: Revoked, wanted: Sequence[DnsRecord], owned: Mapping[str, Owned]
) -> list[DnsRecord]:
    """Return the records that revoke stolen DKIM keys, including older keys that the disk may hold."""
    names = set()
    for each in owned.values():
        selector, _, its_domain = each.record.name.partition("._domainkey.")
        is_stolen = selector in revoked.selectors or 0 < each.seen_at < revoked.at
        if is_stolen and its_domain == domain and each.record.value != _NO_KEY:
            names.add(each.record.name)
    return [DnsRecord(name, "TXT", _NO_KEY) for name in sorted(names - {x.name for x in wanted})]
