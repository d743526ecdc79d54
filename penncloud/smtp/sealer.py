"""ARC seals for forwarded messages.

The chain of earlier forwarders is verified when a message leaves, so mail that stays here costs nothing.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from attrs import frozen
from twisted.internet.defer import Deferred, TimeoutError

from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.platform.environment import Environment
from penncloud.services.mail.authentication import arc
from penncloud.services.mail.authentication.dkim import (
    BodyDigest,
    Canonicalization,
    Signature,
    SignatureError,
    SigningKey,
)

# For the keys of a whole chain. The next server waits meanwhile.
LOOKUP_TIMEOUT_S: Final = 20.0

_HashBody = Callable[[Canonicalization], Awaitable[BodyDigest]]


@frozen
class Sealer:
    _environment: Environment
    _dns: DnsClient
    _key: SigningKey

    async def check(
        self, header: Sequence[bytes], hash_body: _HashBody, results: bytes
    ) -> arc.Arrival | None:
        """Verify the chain of a stored message. Return None if the message is not to be sealed."""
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
        except (LookupFailed, TimeoutError):
            return None  # "fail" would end a chain that the next server may be able to verify.
        return arc.Arrival(chain, "pass", results)

    async def seal(self, arrival: arc.Arrival, header: Sequence[bytes], body: BodyDigest) -> bytes:
        """Return the fields to put in front of a message that leaves with this header and body."""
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
