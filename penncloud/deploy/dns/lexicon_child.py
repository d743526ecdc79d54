"""The process that answers one `Request` with dns-lexicon.

The library is made for the texts of ACME. The classes here even out how its providers treat other records.
They use its providers directly, because its client downloads a list of suffixes even if it is told the zone.
"""

from __future__ import annotations

import signal
import sys
from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import suppress
from importlib import import_module
from ipaddress import ip_address
from typing import Any, Final

import msgspec

from penncloud.deploy.dns.zones import DELEGATION, TYPES, Change, Listing, delegation_of, is_within
from penncloud.platform.dns_record import DnsRecord

# The pause after "too many requests", unless the provider names one.
RATE_LIMIT_PAUSE_S: Final = 30.0
# The process also ends if its parent was killed.
_MAX_RUN_S: Final = 600
_MAX_ERROR_CHARS: Final = 250
# These are about one zone or one record, and not about the account or the provider.
_REFUSALS: Final = (400, 403, 404, 409, 422)
_READ_TYPES: Final = (*TYPES, DELEGATION)
# Cloudflare lists this default as 1.
_AUTOMATIC_TTL_S: Final = 300


class Request(msgspec.Struct, frozen=True):
    """Asks for the zone of `find`, or in `zone` for the records of `names` or for `changes`."""

    provider: str
    options: dict[str, str]
    find: str = ""
    zone: str = ""
    names: list[str] = []
    changes: list[Change] = []


class Answer(msgspec.Struct, frozen=True):
    zone: str = ""
    records: list[tuple[DnsRecord, int]] = []
    refused: dict[str, str] = {}
    error: str = ""
    retry_after_s: float = 0.0


class _Zone:
    """A zone whose records are created and deleted one by one. `items` has them as the library lists them."""

    def __init__(self, module: str, options: dict[str, str], name: str) -> None:
        self.name = name
        self.settings: dict[str, Any] = {"provider_name": module, "domain": name, module: options}
        config = import_module("lexicon.config").ConfigResolver().with_dict(self.settings)
        self.api = import_module(f"lexicon._private.providers.{module}").Provider(config)
        self.api.authenticate()
        self.items: dict[DnsRecord, dict[str, Any]] = {}

    def read(self) -> None:
        self.items = {
            self.record_of(x): x for x in self.api.list_records() if x["type"] in _READ_TYPES
        }

    def listing(self, names: Sequence[str]) -> Listing:
        """Providers accept records below a delegation, but nobody gets them as an answer."""
        cuts = {each.name for each in self.items if each.type == DELEGATION} - {self.name}
        delegated = [name for name in names if any(is_within(name, each) for each in cuts)]
        return dict.fromkeys(map(delegation_of, delegated), 0) | {
            each: self.ttl_of(item)
            for each, item in self.items.items()
            if each.name in names and each.name not in delegated and each.type in TYPES
        }

    def ttl_of(self, item: dict[str, Any]) -> int:
        return item.get("ttl") or 0

    def record_of(self, item: dict[str, Any]) -> DnsRecord:
        kind, value = item["type"], str(item["content"])
        if kind == "TXT":
            value = value.removeprefix('"').removesuffix('"').replace('" "', "").replace('""', "")
        elif kind == "AAAA":
            with suppress(ValueError):  # Route 53 has aliases.
                value = str(ip_address(value))
        return DnsRecord(item["name"].lower().removeprefix("@.").removesuffix("."), kind, value)

    def apply(self, change: Change) -> None:
        """Add first, so that the name is never without an address. Only an alias needs an empty name."""
        self.settings["ttl"] = change.ttl_s
        has_alias = any(each.type == "CNAME" for each in (*change.add, *change.remove))
        for each in change.remove if has_alias else ():
            self.delete(each)
        for each in change.add:
            if each not in self.items:
                self.create(each)
        for each in () if has_alias else change.remove:
            self.delete(each)
        for each in change.add:
            if each in self.items:
                self.set_ttl(each)

    def create(self, record: DnsRecord) -> None:
        self.api.create_record(record.type, self.name_of(record), self.content_of(record))

    def delete(self, record: DnsRecord) -> None:
        if item := self.items.get(record):
            self.api.delete_record(None, record.type, self.name_of(record), item["content"])

    def set_ttl(self, record: DnsRecord) -> None:
        """Only some providers can do this through the library. The keeper reports the others."""

    def name_of(self, record: DnsRecord) -> str:
        return "@" if record.name == self.name else record.name

    def content_of(self, record: DnsRecord) -> str:
        return record.value


class _Google(_Zone):
    def name_of(self, record: DnsRecord) -> str:
        return record.name

    def content_of(self, record: DnsRecord) -> str:
        return record.zone_value.strip('"')  # The library adds the outer quotes.


class _Cloudflare(_Zone):
    def create(self, record: DnsRecord) -> None:
        self.settings["priority"] = record.value.split()[0] if record.type == "MX" else None
        content = record.target if record.type in ("MX", "CNAME") else record.zone_value
        self.api.create_record(record.type, record.name, content.removesuffix("."))

    def delete(self, record: DnsRecord) -> None:
        if item := self.items.get(record):
            self.api.delete_record(item["id"])

    def set_ttl(self, record: DnsRecord) -> None:
        """The library would replace the whole record, with its comment and its choice of the proxy."""
        url = f"/zones/{self.api.domain_id}/dns_records/{self.items[record]['id']}"
        self.api._patch(url, {"ttl": self.settings["ttl"]})

    def ttl_of(self, item: dict[str, Any]) -> int:
        return _AUTOMATIC_TTL_S if item["ttl"] == 1 else super().ttl_of(item)


class _SetZone(_Zone, ABC):
    """A zone in which whole record sets are replaced.

    The library's own changes take several requests, keep old TTLs, and hide errors.
    """

    def apply(self, change: Change) -> None:
        changed = (*(each for each in change.remove if each in self.items), *change.add)
        sets = []
        for kind in dict.fromkeys(each.type for each in changed):
            added = [each.zone_value for each in change.add if each.type == kind]
            kept = [
                self.original(item)
                for record, item in self.items.items()
                if (record.name, record.type) == (change.name, kind) and record not in changed
            ]
            sets.append(self.new_set(f"{change.name}.", kind, [*kept, *added], change.ttl_s))
        self.replace(sets)

    def original(self, item: dict[str, Any]) -> str:
        """Return the value of an item as the API has it."""
        return f'"{item["content"]}"' if item["type"] == "TXT" else str(item["content"])

    @abstractmethod
    def new_set(self, name: str, kind: str, values: list[str], ttl_s: int) -> dict[str, Any]: ...

    @abstractmethod
    def replace(self, sets: Sequence[dict[str, Any]]) -> None: ...


class _Gandi(_SetZone):
    """The library would write the other texts of a name without their outer quotes."""

    def new_set(self, name: str, kind: str, values: list[str], ttl_s: int) -> dict[str, Any]:
        relative = name.removesuffix(f"{self.name}.").removesuffix(".") or "@"
        exists = any((f"{each.name}.", each.type) == (name, kind) for each in self.items)
        return {
            "action": "DELETE" if not values else "PUT" if exists else "POST",
            "url": f"/domains/{self.name}/records/{relative}/{kind}",
            "data": {"rrset_values": values, "rrset_ttl": ttl_s} if values else None,
        }

    def replace(self, sets: Sequence[dict[str, Any]]) -> None:
        for each in sets:
            self.api._request(**each)


class _Route53(_SetZone):
    def new_set(self, name: str, kind: str, values: list[str], ttl_s: int) -> dict[str, Any]:
        records = [{"Value": each} for each in values]
        new = {"Name": name, "Type": kind, "TTL": ttl_s, "ResourceRecords": records}
        if values:
            return {"Action": "UPSERT", "ResourceRecordSet": new}
        # A deletion must repeat the whole set.
        following = self.api.r53_client.list_resource_record_sets(
            HostedZoneId=self.api.domain_id,
            StartRecordName=name,
            StartRecordType=kind,
            MaxItems="1",
        )["ResourceRecordSets"]
        old = next((x for x in following if (x["Name"], x["Type"]) == (name, kind)), new)
        return {"Action": "DELETE", "ResourceRecordSet": old}

    def replace(self, sets: Sequence[dict[str, Any]]) -> None:
        self.api.r53_client.change_resource_record_sets(
            HostedZoneId=self.api.domain_id, ChangeBatch={"Changes": sets}
        )


class _PowerDns(_SetZone):
    def read(self) -> None:
        """The library lists disabled records, and appends the zone to aliases of other domains."""
        items = [each for each in self._all_items() if not each["disabled"]]
        self.items = {self.record_of(each): each for each in items if each["type"] in _READ_TYPES}

    def _all_items(self) -> list[dict[str, Any]]:
        return [found | x for found in self.api.zone_data()["rrsets"] for x in found["records"]]

    def original(self, item: dict[str, Any]) -> str:
        return str(item["content"])

    def new_set(self, name: str, kind: str, values: list[str], ttl_s: int) -> dict[str, Any]:
        others = (x for x in self._all_items() if (x["name"], x["type"]) == (name, kind))
        disabled = {x["content"]: True for x in others if x["disabled"]} | dict.fromkeys(
            values, False
        )
        records = [{"content": value, "disabled": each} for value, each in disabled.items()]
        return {
            "name": name,
            "type": kind,
            "ttl": ttl_s,
            "changetype": "REPLACE",
            "records": records,
        }

    def replace(self, sets: Sequence[dict[str, Any]]) -> None:
        self.api._patch(f"/zones/{self.name}.", {"rrsets": sets})
        self.api.notify_slaves()


_ZONES: Final[dict[str, tuple[type[_Zone], str]]] = {
    "powerdns": (_PowerDns, "powerdns"),
    "route53": (_Route53, "route53"),
    "cloudflare": (_Cloudflare, "cloudflare"),
    "google": (_Google, "googleclouddns"),
    "hetzner": (_Zone, "hetzner"),
    "gandi": (_Gandi, "gandi"),
}


def answer(request: Request) -> Answer:
    try:
        if request.find:
            return _find_zone(request)
        zone = _open(request, request.zone)
        zone.read()
        records = list(zone.listing(request.names).items())
        return Answer(records=records, refused=_apply(request, zone))
    except Exception as error:  # noqa: BLE001 - the library raises plain Exception
        status, pause_s = _status(error)
        if status == 429:
            return Answer(error="too many requests", retry_after_s=pause_s or RATE_LIMIT_PAUSE_S)
        return Answer(error=_text(request, error), retry_after_s=pause_s)


def _open(request: Request, name: str) -> _Zone:
    kind, module = _ZONES[request.provider]
    return kind(module, request.options, name)


def _find_zone(request: Request) -> Answer:
    name = request.find
    while "." in name:
        try:
            return Answer(zone=_open(request, name).name)
        except Exception as error:
            status, _ = _status(error)
            # The library also raises this if the zone is not in the account's list.
            is_unlisted = not status and type(error).__name__ == "AuthenticationError"
            if not (is_unlisted or status in _REFUSALS):
                raise
        name = name.partition(".")[2]
    return Answer()


def _apply(request: Request, zone: _Zone) -> dict[str, str]:
    refused = {}
    for change in request.changes:
        try:
            zone.apply(change)
        except Exception as error:
            if _status(error)[0] not in _REFUSALS:
                raise
            refused[change.id] = _text(request, error)
    return refused


def _status(error: Exception) -> tuple[int, float]:
    """Return the HTTP status behind an error or 0, and the pause for which the provider asks."""
    response = getattr(error, "response", getattr(error.__cause__, "response", None))
    if response is None:
        return 0, 0.0
    if isinstance(response, dict):  # from boto3
        is_limit = response["Error"].get("Code") in ("Throttling", "PriorRequestNotComplete")
        return 429 if is_limit else response["ResponseMetadata"]["HTTPStatusCode"], 0.0
    pause = response.headers.get("Retry-After", "")
    return response.status_code, float(pause[:9]) if pause.isdecimal() else 0.0


def _text(request: Request, error: Exception) -> str:
    if _status(error)[0] == 401:
        return "the key is not accepted"
    if type(error).__name__.endswith("ConnectionError"):
        return "cannot connect"
    text = f"{error} {getattr(getattr(error, 'response', None), 'text', '')}"
    for name, secret in request.options.items():
        if name.startswith("auth_"):
            text = text.replace(secret, "(key)")
    return " ".join(text.split())[:_MAX_ERROR_CHARS] or type(error).__name__


if __name__ == "__main__":
    signal.alarm(_MAX_RUN_S)
    asked = msgspec.json.decode(sys.stdin.buffer.read(), type=Request)
    sys.stdout.buffer.write(msgspec.json.encode(answer(asked)))
