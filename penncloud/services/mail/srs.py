"""The Sender Rewriting Scheme (SRS): return addresses in our domain for forwarded mail.

SPF does not allow us to send with the address of another domain. So `ann@x.org` becomes
`SRS0=HASH=DAY=x.org=ann@DOMAIN`, from which a bounce finds its way to her. An address that another
forwarder has made becomes `SRS1=HASH=ITS-DOMAIN==...@DOMAIN`, which leads to that forwarder and does not
grow with further ones. HASH ends with the names that have forwarded the message here: the first and the last.

The hash is made with a secret key and covers the day, so others cannot make addresses, and ours expire. It
ignores case, which some servers change.
"""

from __future__ import annotations

import hmac
import re
from base64 import b32encode
from collections.abc import Callable, Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.services.base.addresses import Address, BadAddress, ascii_domain, parse_address
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.declarations import RowKind
from penncloud.services.base.idempotency import day_of
from penncloud.store.table import Table

SRS_ROW: Final = RowKind(
    "mail-srs",
    "The secret with which the return addresses of forwarded mail are made.",
    {"key": "32 random bytes"},
)
# Longer than our queue and those of the next servers keep a message.
VALID_DAYS: Final = 21
_KEY: Final = b"key"
_HASH_CHARS: Final = 8
_DAY_DIGITS: Final = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
_NAME: Final = re.compile(r"[a-z0-9._-]{1,32}")
# Other forwarders may use any of three separators after the prefix.
_FOREIGN_FIRST: Final = re.compile(r"(?i:srs0)([=+-].+)")
_FOREIGN_LATER: Final = re.compile(r"(?i:srs1)[=+-][^=]+=([^=]+=[=+-].+)")
_OUR_FIRST: Final = re.compile(r"(?i:srs0)=([^=]+)=([^=]{2}=([^=]+)=(.+))")
_OUR_LATER: Final = re.compile(r"(?i:srs1)=([^=]+)=(([^=]+)=([=+-].+))")


def is_rewritten(local: str) -> bool:
    """Return whether a local part begins like those that `Rewriting` makes."""
    return local[:5].lower() in ("srs0=", "srs1=")


def forwarders_in(local: str) -> list[str]:
    """Return the names in a return address that `Rewriting.original` accepts. There may be none."""
    names = local.split("=")[1][_HASH_CHARS:].lower()
    return names.split("+") if names else []


@frozen
class Rewriting:
    """Makes and reads the return addresses in `domain`. No I/O. `now` returns Unix seconds."""

    _key: bytes
    _domain: str
    _now: Callable[[], float]

    def rewrite(self, sender: Address, via: Sequence[str] = ()) -> Address:
        """Return the address in our domain that leads to the sender. Raises BadAddress.

        `via` has the local addresses that forward the message.
        """
        day, domain = day_of(self._now()), ascii_domain(sender.domain)
        if found := _FOREIGN_FIRST.fullmatch(sender.local):
            prefix, rest = "SRS1", f"{domain}={found[1]}"
        elif found := _FOREIGN_LATER.fullmatch(sender.local):
            prefix, rest = "SRS1", found[1]
        else:
            stamp = _DAY_DIGITS[day // 32 % 32] + _DAY_DIGITS[day % 32]
            prefix, rest = "SRS0", f"{stamp}={domain}={sender.local}"
        ends = [each.rpartition("@")[0].partition("+")[0] for each in (*via[:1], *via[-1:])]
        names = "+".join(dict.fromkeys(ends)) if all(map(_NAME.fullmatch, ends)) else ""
        digest = self._hash(prefix + names, rest, day)
        return Address(f"{prefix}={digest}{names}={rest}", self._domain)

    def original(self, local: str) -> Address | None:
        """Return the address to which a local part leads, or None if it is forged or has expired."""
        if found := _OUR_FIRST.fullmatch(local):
            prefix, address = "SRS0", Address(found[4], found[3])
        elif found := _OUR_LATER.fullmatch(local):
            prefix, address = "SRS1", Address(f"SRS0{found[4]}", found[3])
        else:
            return None
        names = forwarders_in(local)
        if not all(map(_NAME.fullmatch, names)):
            return None
        prefix += "+".join(names)
        given, today = found[1][:_HASH_CHARS].lower().encode(), day_of(self._now())
        # Tomorrow is included because the clock of another server may be ahead.
        days = range(today - VALID_DAYS, today + 2)
        hashes = (self._hash(prefix, found[2], day).encode() for day in days)
        if not any(hmac.compare_digest(given, each) for each in hashes):
            return None
        try:
            return parse_address(str(address))
        except BadAddress:  # The sender has made up an address of another forwarder.
            return None

    def _hash(self, prefix: str, rest: str, day: int) -> str:
        # Only ASCII letters are folded: other characters could stand for those of another domain.
        text = f"{day} {prefix} {rest}".encode().lower()
        return b32encode(hmac.digest(self._key, text, "sha256"))[:_HASH_CHARS].decode().lower()


class ReturnAddresses:
    """Provides the `Rewriting` that all servers share. Its key is created when it is first needed."""

    def __init__(self, table: Table, environment: Environment, domain: str) -> None:
        self._table = table
        self._environment = environment
        self._domain = domain
        self._rewriting: Rewriting | None = None

    async def rewriting(self) -> Rewriting:
        """Raises Unavailable."""
        if self._rewriting is None:
            domain = ascii_domain(self._domain).lower()
            self._rewriting = Rewriting(await self._key(), domain, self._environment.now)
        return self._rewriting

    @retry_on_conflict
    async def _key(self) -> bytes:
        row = SRS_ROW.pattern.encode()
        if (cell := await self._table.get(row, _KEY)) is not None:
            return cell.value
        key = self._environment.entropy(32)
        await self._table.put_if_version(row, _KEY, 0, key)
        return key
