"""Reads and changes a DNS zone through each provider's API. This blocks, and runs in `lexicon_child`.

dns-lexicon logs in, finds the zone and sends the requests. Its own record methods are made for ACME
challenges: they keep old TTLs, miss pages, drop fields and hide errors.
"""

from __future__ import annotations

import re
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from ipaddress import ip_address
from itertools import count
from typing import Any, ClassVar, Final

import msgspec

from penncloud.deploy.dns.lexicon_internals import Api
from penncloud.deploy.dns.zones import (
    ALIAS,
    DELEGATION,
    TYPES,
    Change,
    Listing,
    delegation_of,
    is_within,
    proxy_of,
)
from penncloud.platform.dns.dns_record import DnsRecord
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr

_PER_PAGE: Final = 100
_GANDI_PER_PAGE: Final = 500
_ACTION_POLL_S: Final = 1.0
# Cloudflare lists this default as 1.
_AUTOMATIC_TTL_S: Final = 300
_STRING: Final = r'"((?:[^"\\]|\\.)*)"'
_Json = dict[str, Any]


class ChangeRefused(PennCloudError):
    """The provider refused one change. The other changes can still succeed."""


class _Item(msgspec.Struct, frozen=True):
    """A DNS record as listed by a provider's API.

    `value` is as the API spells it. `source` is the API's object for the record or for its record set.
    """

    record: DnsRecord
    value: str
    ttl_s: int
    source: _Json


class _SetChange(msgspec.Struct, frozen=True):
    """A change of the records with one name and type, which have one TTL (RFC 2181, 5.2).

    renewed: the kept records that are wanted with this TTL.
    """

    name: str
    type: str
    kept: list[_Item]
    removed: list[_Item]
    added: list[DnsRecord]
    renewed: list[_Item]
    ttl_s: int

    @property
    def old(self) -> list[_Item]:
        return [*self.kept, *self.removed]

    @property
    def values(self) -> list[str]:
        """The record values after the change. Kept records retain the provider's spelling."""
        return [*(each.value for each in self.kept), *(each.zone_value for each in self.added)]


class Zone(ABC):
    """A DNS zone in a provider account. The process's time limit bounds all paging and polling loops."""

    module: ClassVar[str]
    # Whether a target without a final dot is relative to the zone, as in a zone file.
    has_relative_targets: ClassVar[bool] = False

    def __init__(self, options: dict[str, str], name: str) -> None:
        self.name = name
        self._api = Api(self.module, options, name)
        self._items: list[_Item] = []
        self._changed_names: set[str] = set()

    @abstractmethod
    def _list(self) -> Iterator[_Item]: ...

    @abstractmethod
    def _write(self, sets: Sequence[_SetChange]) -> None: ...

    def read(self) -> None:
        self._items = list(self._list())
        self._changed_names.clear()

    def listing(self, names: Sequence[str]) -> Listing:
        """Return the records of these names, with their TTLs.

        A name below a delegation gets only a delegation marker: providers accept records there, but no
        resolver sees them.
        """
        ttls = {each.record: each.ttl_s for each in self._items}
        cuts = {each.name for each in ttls if each.type == DELEGATION} - {self.name}
        delegated = [name for name in names if any(is_within(name, each) for each in cuts)]
        return dict.fromkeys(map(delegation_of, delegated), 0) | {
            each: ttl_s
            for each, ttl_s in ttls.items()
            if each.name in names and each.name not in delegated and each.type in TYPES
        }

    def apply(self, change: Change) -> None:
        """Apply a change, adding before removing so that the name always has an address.

        A CNAME or alias needs an empty name, so there the removals come first.
        """
        if change.name in self._changed_names:
            self.read()
        self._changed_names.add(change.name)
        kinds = dict.fromkeys(each.type for each in (*change.add, *change.remove))
        sets = [each for kind in kinds if (each := self._set_change(change, kind))]
        if "CNAME" in kinds or ALIAS in kinds:
            sets.sort(key=lambda each: bool(each.values))
        if sets:
            self._write(sets)

    def _set_change(self, change: Change, kind: str) -> _SetChange | None:
        old = [x for x in self._items if (x.record.name, x.record.type) == (change.name, kind)]
        wanted = [each for each in change.add if each.type == kind]
        removed = [each for each in old if each.record in change.remove]
        if not (wanted or removed):
            return None
        kept = [each for each in old if each not in removed]
        added = [each for each in wanted if all(each.key != x.record.key for x in kept)]
        renewed = [each for each in kept if each.record in wanted]
        ttl_s = change.ttl_s if wanted else old[0].ttl_s
        return _SetChange(
            name=change.name,
            type=kind,
            kept=kept,
            removed=removed,
            added=added,
            renewed=renewed,
            ttl_s=ttl_s,
        )

    def _item(self, name: str, kind: str, value: str, ttl_s: int, source: _Json) -> _Item:
        plain = value
        if kind == "TXT":
            plain = _unquote(value)
        elif kind == "AAAA":
            with suppress(ValueError):  # Route 53 has aliases.
                plain = str(ip_address(value))
        elif kind in ("CNAME", "MX", "SRV") and self.has_relative_targets:
            numbers, space, target = value.rpartition(" ")
            plain = f"{numbers}{space}{self._absolute(target)}"
        return _Item(DnsRecord(name.lower().removesuffix("."), kind, plain), value, ttl_s, source)

    def _absolute(self, name: str) -> str:
        return name if name.endswith(".") else f"{name}.{self.name}.".removeprefix("@.")

    def _relative(self, name: str) -> str:
        return name.removesuffix(self.name).removesuffix(".") or "@"


def _unquote(value: str) -> str:
    """Join the quoted strings of a TXT value (RFC 1035, 5.1). Some providers omit the quotes."""
    if not re.fullmatch(rf"(?:{_STRING}\s*)+", value):
        return value
    return re.sub(r"\\(\D)", r"\1", "".join(re.findall(_STRING, value)))


class _Cloudflare(Zone):
    """A zone at Cloudflare, whose records are created and deleted one by one."""

    module = "cloudflare"

    @property
    def _url(self) -> str:
        return f"/zones/{self._api.zone_id}/dns_records"

    def _list(self) -> Iterator[_Item]:
        for page in count(1):
            found = self._api.get(self._url, {"page": page, "per_page": _PER_PAGE})
            for each in found["result"]:
                ttl_s = _AUTOMATIC_TTL_S if each["ttl"] == 1 else each["ttl"]
                # No resolver sees the value of a proxied record, and its TTL cannot be changed.
                ttl_s = 0 if each.get("proxied") else ttl_s
                yield self._item(each["name"], each["type"], each["content"], ttl_s, each)
            if page >= found["result_info"]["total_pages"]:
                return

    def listing(self, names: Sequence[str]) -> Listing:
        found = super().listing(names)
        proxied = [each.record for each in self._items if each.source.get("proxied")]
        return found | {proxy_of(each): 0 for each in proxied if each in found}

    def _write(self, sets: Sequence[_SetChange]) -> None:
        for change in sets:
            is_alias = change.type == "CNAME"  # A name can have only one.
            for item in change.removed if is_alias else ():
                self._delete(item)
            for record in change.added:
                self._create(record, change)
            for item in () if is_alias else change.removed:
                self._delete(item)
            for item in change.renewed:
                self._set_ttl(item, change.ttl_s)

    def _create(self, record: DnsRecord, change: _SetChange) -> None:
        body: _Json = {"type": record.type, "name": record.name, "ttl": change.ttl_s}
        if record.type == "SRV":
            priority, weight, port = map(int, record.value.split()[:3])
            numbers = {"priority": priority, "weight": weight, "port": port}
            body["data"] = {**numbers, "target": record.target}
        elif record.type == "MX":
            body |= {"priority": int(record.value.split()[0]), "content": record.target}
        else:
            body["content"] = record.target if record.type == "CNAME" else record.zone_value
        # Otherwise the name would lose its proxy once each machine has been out of DNS.
        if any(each.source.get("proxied") for each in change.kept):
            body |= {"proxied": True, "ttl": 1}
        self._api.post(self._url, body)

    def _delete(self, item: _Item) -> None:
        self._api.delete(f"{self._url}/{item.source['id']}")

    def _set_ttl(self, item: _Item, ttl_s: int) -> None:
        self._api.patch(f"{self._url}/{item.source['id']}", {"ttl": ttl_s})


class _Hetzner(Zone):
    """A zone at Hetzner.

    A record set without a TTL has the zone's TTL. Each change is an asynchronous action, which can fail
    later.
    """

    module = "hetzner"
    has_relative_targets = True

    @cached_property
    def _default_ttl_s(self) -> int:
        return int(self._api.hetzner_zone(self.name)["ttl"])

    def _list(self) -> Iterator[_Item]:
        page = 1
        while page:
            query = {"page": page, "per_page": _PER_PAGE}
            found = self._api.get(f"/{self._api.zone_id}/rrsets", query)
            for each in found["rrsets"]:
                name, ttl_s = self._absolute(each["name"]), each.get("ttl") or self._default_ttl_s
                for record in each["records"]:
                    yield self._item(name, each["type"], record["value"], ttl_s, each)
            page = found["meta"]["pagination"].get("next_page")

    def _write(self, sets: Sequence[_SetChange]) -> None:
        for change in sets:
            added = [{"value": each.zone_value} for each in change.added]
            removed = [{"value": each.value} for each in change.removed]
            if added and removed and not change.kept:
                self._act(change, "set_records", records=added)
            else:
                if added:
                    # Another TTL than that of the set is refused.
                    ttl_s = change.old[0].source.get("ttl") if change.old else change.ttl_s
                    self._act(change, "add_records", records=added, ttl=ttl_s)
                if removed:
                    self._act(change, "remove_records", records=removed)
            if change.old and change.old[0].ttl_s != change.ttl_s:
                self._act(change, "change_ttl", ttl=change.ttl_s)

    def _act(self, change: _SetChange, verb: str, **body: object) -> None:
        url = f"/{self._api.zone_id}/rrsets/{self._relative(change.name)}/{change.type}"
        action = self._api.post(f"{url}/actions/{verb}", body)["action"]
        pause_s = 0.0
        while action["status"] == "running":
            time.sleep(pause_s)  # noqa: TID251 - this process has no reactor
            action, pause_s = self._api.hetzner_action(action["id"]), _ACTION_POLL_S
        if action["status"] != "success":
            raise ChangeRefused(action["error"]["message"])


class _Google(Zone):
    module = "googleclouddns"

    def _list(self) -> Iterator[_Item]:
        for each in self._api.google_sets():
            for value in each.get("rrdatas") or ["(routing policy)"]:
                yield self._item(each["name"], each["type"], value, each.get("ttl", 0), each)

    def _write(self, sets: Sequence[_SetChange]) -> None:
        """Write the record sets in one atomic change. A deletion must list the whole set."""
        additions = [
            {"name": f"{each.name}.", "type": each.type, "ttl": each.ttl_s, "rrdatas": each.values}
            for each in sets
            if each.values
        ]
        _check_plain([item for each in sets for item in each.kept], "routingPolicy")
        body = {"additions": additions, "deletions": [x.old[0].source for x in sets if x.old]}
        self._api.post(f"/managedZones/{self._api.zone_id}/changes", body)


class _Gandi(Zone):
    module = "gandi"
    has_relative_targets = True

    def _list(self) -> Iterator[_Item]:
        for page in count(1):
            query = {"page": page, "per_page": _GANDI_PER_PAGE}
            found = self._api.get(f"/domains/{self.name}/records", query)
            for each in found:
                name = self._absolute(each["rrset_name"])
                for value in each["rrset_values"]:
                    yield self._item(name, each["rrset_type"], value, each["rrset_ttl"], each)
            if len(found) != _GANDI_PER_PAGE:
                return

    def _write(self, sets: Sequence[_SetChange]) -> None:
        for each in sets:
            url = f"/domains/{self.name}/records/{self._relative(each.name)}/{each.type}"
            if each.values:
                body = {"rrset_values": each.values, "rrset_ttl": each.ttl_s}
                send = self._api.put if each.old else self._api.post
                send(url, body)
            else:
                self._api.delete(url)


class _Route53(Zone):
    module = "route53"

    def _list(self) -> Iterator[_Item]:
        pages = self._api.route53_client.get_paginator("list_resource_record_sets")
        for each in pages.paginate(HostedZoneId=self._api.zone_id).search("ResourceRecordSets"):
            values = [record["Value"] for record in each.get("ResourceRecords", ())]
            for value in [each["AliasTarget"]["DNSName"]] if "AliasTarget" in each else values:
                yield self._item(each["Name"], each["Type"], value, each.get("TTL", 0), each)

    def _write(self, sets: Sequence[_SetChange]) -> None:
        """Write the record sets in one atomic batch. A deletion must list the whole set."""
        _check_plain([item for each in sets if each.values for item in each.old], "SetIdentifier")
        gone = [item.source for each in sets if not each.values for item in each.old]
        old = {(each["Type"], each.get("SetIdentifier")): each for each in gone}
        changes = [{"Action": "DELETE", "ResourceRecordSet": each} for each in old.values()]
        for each in sets:
            if records := [{"Value": value} for value in each.values]:
                new = {"Name": f"{each.name}.", "Type": each.type, "TTL": each.ttl_s}
                new["ResourceRecords"] = records
                changes.append({"Action": "UPSERT", "ResourceRecordSet": new})
        self._api.route53_client.change_resource_record_sets(
            HostedZoneId=self._api.zone_id, ChangeBatch={"Changes": changes}
        )


def _check_plain(items: Sequence[_Item], policy_field: str) -> None:
    if any(policy_field in each.source for each in items):
        raise ChangeRefused(tr("the records have a routing policy: remove it at the provider"))


class _PowerDns(Zone):
    """A zone in PowerDNS. Disabled records are not listed, and stay in their record sets."""

    module = "powerdns"

    def read(self) -> None:
        if self._changed_names:
            self._api.forget_powerdns_sets()
        super().read()

    def _records(self, *, disabled: bool) -> list[_Json]:
        sets = self._api.powerdns_sets()
        return [each | x for each in sets for x in each["records"] if x["disabled"] == disabled]

    def _list(self) -> Iterator[_Item]:
        for each in self._records(disabled=False):
            yield self._item(each["name"], each["type"], each["content"], each["ttl"], each)

    def _write(self, sets: Sequence[_SetChange]) -> None:
        self._api.patch(f"/zones/{self.name}.", {"rrsets": [self._new_set(x) for x in sets]})
        self._api.notify_powerdns_secondaries()

    def _new_set(self, change: _SetChange) -> _Json:
        name, kind = f"{change.name}.", change.type
        others = (x for x in self._records(disabled=True) if (x["name"], x["type"]) == (name, kind))
        disabled = {each["content"]: True for each in others} | dict.fromkeys(change.values, False)
        return {
            "name": name,
            "type": kind,
            "ttl": change.ttl_s,
            "changetype": "REPLACE",
            "records": [{"content": value, "disabled": each} for value, each in disabled.items()],
        }


_ZONES: Final[dict[str, type[Zone]]] = {
    "powerdns": _PowerDns,
    "route53": _Route53,
    "cloudflare": _Cloudflare,
    "google": _Google,
    "hetzner": _Hetzner,
    "gandi": _Gandi,
}


def open_zone(provider: str, options: dict[str, str], name: str) -> Zone:
    return _ZONES[provider](options, name)
