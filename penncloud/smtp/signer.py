"""DKIM signatures for outgoing messages, and ARC seals for forwarded ones.

A seal needs a check of the earlier seals. That runs when a message leaves, so other mail costs nothing.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from attrs import define, field, frozen
from twisted.internet.defer import Deferred, DeferredLock, TimeoutError
from twisted.logger import Logger

from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.platform.environment import Environment
from penncloud.services.formats.addresses import comparable
from penncloud.services.mail.authentication import arc
from penncloud.services.mail.authentication.dkim import (
    BodyDigest,
    Canonicalization,
    Signature,
    SignatureError,
    SigningKey,
    sign,
)
from penncloud.services.mail.authentication.dkim_keys import DkimKeys
from penncloud.services.mail.message.headers import parse_headers

# For the keys of a whole chain. The next server waits meanwhile.
LOOKUP_TIMEOUT_S: Final = 20.0

_HashBody = Callable[[Canonicalization], Awaitable[BodyDigest]]

_CHECK_INTERVAL_S: Final = 600.0
_RETRY_INTERVAL_S: Final = 60.0
_CHECK_TIMEOUT_S: Final = 10.0


@frozen
class Sealer:
    _environment: Environment
    _dns: DnsClient
    _key: SigningKey

    async def check(
        self, header: Sequence[bytes], hash_body: _HashBody, results: bytes
    ) -> arc.Arrival | None:
        """Verify the ARC chain of a stored message. Return None if the message must not be sealed."""
        run_in_thread = self._environment.run_in_thread
        chain = await run_in_thread(arc.Chain.of, header)
        if not chain.fields:
            return arc.Arrival(chain, "none", results)
        if chain.has_ended:
            return None
        try:
            signatures = await run_in_thread(chain.signatures)
            lookup = Deferred.fromCoroutine(self._keys(signatures))
            keys = await lookup.addTimeout(LOOKUP_TIMEOUT_S, self._environment.reactor)
            body = await hash_body(signatures[0].body_canonicalization)
            await run_in_thread(chain.verify, header, body, keys, self._environment.now())
        except SignatureError:
            return arc.Arrival(chain, "fail", results)
        except LookupFailed, TimeoutError:
            return None  # "fail" would end a chain that the next server may be able to verify.
        return arc.Arrival(chain, "pass", results)

    async def seal(self, arrival: arc.Arrival, header: Sequence[bytes], body: BodyDigest) -> bytes:
        """Return the ARC headers to prepend to an outgoing message with this header and body."""
        now = self._environment.now()
        return await self._environment.run_in_thread(
            arc.seal, self._key, arrival, header, body, now
        )

    async def _keys(self, signatures: Sequence[Signature]) -> dict[str, str]:
        keys = {}
        for name in dict.fromkeys(each.dns_name for each in signatures):
            records = await self._dns.texts(name)
            if not records:
                raise SignatureError("permerror", "no key")
            keys[name] = records[0]
        return keys


class Signer:
    """Signs messages with the keys of their authors' domains. The first domain signs all other messages."""

    def __init__(self, environment: Environment, keys: Sequence[DkimKeys]) -> None:
        self._environment = environment
        self._domains = {each.domain: _DomainKey(environment, each) for each in keys}

    async def sign(self, sender: str, fields: Sequence[bytes], body: BodyDigest) -> bytes:
        """Return the `DKIM-Signature` header for a message. It is empty while no key is in DNS."""
        # Receivers compare the signature's domain with From (RFC 9989, 4.4.1). Receipts have no `sender`.
        found = (parse_headers(each)[0] for each in fields if each[:4].lower() == b"from")
        authors = [each.address for headers in found for each in headers.addresses("from", 1)]
        names = (comparable(each).rpartition("@")[2] for each in (*authors[:1], sender))
        name = next((each for each in names if each in self._domains), next(iter(self._domains)))
        key = await self._domains[name].current()
        if key is None:
            return b""
        now = self._environment.now()
        return await self._environment.run_in_thread(sign, key, fields, body, now)

    async def sealer(self, forwarder: str) -> Sealer | None:
        """Return the ARC signer for the domain of `forwarder`, or else for the first domain.

        Return None if no key is in DNS.
        """
        first = next(iter(self._domains.values()))
        for domain in (self._domains.get(comparable(forwarder).rpartition("@")[2], first), first):
            if key := await domain.current():
                return Sealer(self._environment, domain.keys.dns, key)
        return None


@define(eq=False)
class _DomainKey:
    """The newest key of a domain that is in DNS, which is checked periodically."""

    _environment: Environment
    keys: DkimKeys

    _key: SigningKey | None = field(default=None, init=False)
    _is_checked: bool = field(default=False, init=False)
    _next_check_s: float = field(default=0.0, init=False)
    _lock: DeferredLock = field(factory=DeferredLock, init=False)

    log = Logger()

    async def current(self) -> SigningKey | None:
        key: SigningKey | None = await self._lock.run(self._check)
        return key

    async def _check(self) -> SigningKey | None:
        reactor = self._environment.reactor
        if reactor.seconds() >= self._next_check_s:
            checking = Deferred.fromCoroutine(self.keys.find_published())
            interval_s = _CHECK_INTERVAL_S
            try:
                self._key = await checking.addTimeout(_CHECK_TIMEOUT_S, reactor)
                self._is_checked = True
                if self._key is None:
                    self.log.warn(
                        "mail is not signed: {domain} has no DKIM record; see `penncloud mail dns`",
                        domain=self.keys.domain,
                    )
            except (LookupFailed, TimeoutError) as error:
                self.log.info("cannot check the DKIM record: {error}", error=str(error))
                interval_s = _RETRY_INTERVAL_S
                if not self._is_checked:
                    # Large providers refuse unsigned mail. A signature that cannot be verified counts
                    # as none (RFC 6376, 6.3).
                    self._key = (await self.keys.all())[-1]
            self._next_check_s = reactor.seconds() + interval_s
        return self._key
