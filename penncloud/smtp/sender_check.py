"""Checks whether the sender of a received message is genuine, with SPF, DKIM and DMARC.

If a gateway hides the client's address, SPF proves nothing. A message then fails DMARC only if it would fail
from every address. Our own mail servers do not count, because they sign what our users write. The domain's
policy applies to such a message all the same, unless a signature proves its author.
"""

from __future__ import annotations

from collections.abc import Coroutine, Sequence
from typing import Any, Final, TypeVar

from attrs import frozen
from twisted.internet.defer import Deferred, TimeoutError

from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.platform.environment import Environment
from penncloud.services.base.concurrency import gather
from penncloud.services.formats.addresses import (
    Address,
    BadAddress,
    NamedAddress,
    ascii_domain,
    parse_address_list,
)
from penncloud.services.mail.authentication import dmarc, spf
from penncloud.services.mail.authentication.dkim import (
    DNS_NAME,
    BodyDigest,
    BodyHash,
    Canonicalization,
    Signature,
    SignatureError,
    field_name,
    parse_signature,
    verify,
)
from penncloud.services.mail.message.headers import parse_headers

# Signatures of one message that are verified.
MAX_SIGNATURES: Final = 6
# Time for each of the checks, which run concurrently. SPF needs at least this much (RFC 7208, 4.6.4).
TIMEOUT_S: Final = 20.0

# The result of a check that depends on the hidden address of the client.
_HIDDEN: Final = 'none reason="client address is hidden"'
# Whoever sends a signed message again could add these, to give it other recipients or another meaning.
_DECISIVE_FIELDS: Final = ("to", "cc", "reply-to", "subject", "date", "message-id")

_T = TypeVar("_T")


@frozen
class SenderVerdict:
    """The combined result of the SPF, DKIM and DMARC checks of a message.

    `field` is the Authentication-Results header (RFC 8601). `verified_domain` is the domain in From if the
    message passes DMARC, otherwise empty. `is_junk`: the message does not pass, and the domain requests to
    reject or quarantine such messages; or it has several authors.

    `author` is the address in From if the message passes DMARC, or would pass it if the domain had a record.
    `is_undecided`: there is none only because a lookup has failed. `imitates_us`: there is none, although
    From is in or near a local domain. `sender_spf` is the result for the envelope, or None without a sender.
    `fails_dmarc` is true also if the domain requests nothing for such messages. `needs_address`: there is no
    author, but SPF might prove one if the address of the client were not hidden.

    `proven_domains` have passed SPF or DKIM. `plausible_domain` is that of the envelope, unless it fails SPF.
    `is_signed`: the domain in From, or one above it, has a valid signature. `may_be_altered`: only
    signatures prove the author, and each leaves out a To, Cc, Reply-To or Subject (RFC 6376, 8.15).
    """

    field: bytes
    verified_domain: str = ""
    is_junk: bool = False
    author: str = ""
    is_undecided: bool = False
    imitates_us: bool = False
    sender_spf: spf.Result | None = None
    fails_dmarc: bool = False
    needs_address: bool = False
    proven_domains: Sequence[str] = ()
    plausible_domain: str = ""
    is_signed: bool = False
    may_be_altered: bool = False

    @property
    def is_unproven(self) -> bool:
        """Whether all checks were possible, and none confirms the address in From."""
        return bool(self.field) and not (self.author or self.is_undecided or self.needs_address)

    @property
    def failed_check(self) -> str:
        """The check that an unauthenticated message failed: "DMARC", "SPF", or else an empty string."""
        if self.author or self.is_undecided:
            return ""
        fails_spf = self.sender_spf in ("fail", "softfail")
        return "DMARC" if self.fails_dmarc else "SPF" if fails_spf else ""

    def comes_from(self, domain: str) -> bool:
        """Return whether a server of this domain has sent the message, as far as DNS can tell."""
        domain = _valid_domain(domain)
        is_proven = any(dmarc.is_related(domain, each) for each in self.proven_domains)
        return bool(domain) and (is_proven or domain == self.plausible_domain)

    def verifies(self, shown_sender: str) -> bool:
        """Return whether the sender address displayed to the user has the domain that passed the checks.

        It can differ from the checked one if the header section is malformed.
        """
        if not self.verified_domain:
            return False
        shown = parse_address_list(shown_sender, 1)
        return bool(shown) and _domain_of(shown[0]) == self.verified_domain


@frozen
class _SpfResult:
    """An SPF result. `domain` is the sender's or, for the null sender, that of HELO; empty if invalid."""

    result: spf.Result
    domain: str
    source: str  # "mailfrom" or "helo"
    is_hidden: bool = False
    could_pass: bool = False  # from the hidden address

    def __str__(self) -> str:
        text = f"spf={_HIDDEN if self.is_hidden else self.result}"
        return f"{text} smtp.{self.source}={self.domain}" if self.domain else text


@frozen
class _DkimResult:
    result: str
    reason: str = ""
    signature: Signature | None = None

    def __str__(self) -> str:
        text = f"dkim={self.result}"
        if self.reason:
            text += f' reason="{self.reason}"'
        if self.signature is not None:
            text += f" header.d={self.signature.domain} header.s={self.signature.selector}"
        return text


@frozen
class _PolicyLookup:
    """Result of a DMARC lookup. Without `policy`, the domain has not published one."""

    policy: dmarc.Policy | None = None
    has_failed: bool = False
    is_assumed: bool = False  # the policy is our default


_ASSUMED: Final = _PolicyLookup(dmarc.Policy("quarantine"), is_assumed=True)
_STRICTEST: Final = _PolicyLookup(dmarc.Policy("reject", is_dkim_strict=True, is_spf_strict=True))


class SenderCheck:
    """Runs the SPF, DKIM and DMARC checks of one message. Its body is hashed while it arrives."""

    def __init__(
        self,
        environment: Environment,
        dns: DnsClient,
        hostname: str,
        local_domains: Sequence[str],
        fields: Sequence[bytes],
    ) -> None:
        """Start checking a message. `fields` are all its headers as received."""
        self._environment = environment
        self._dns = dns
        self._hostname = hostname
        self._local_domains = local_domains
        self._fields = fields
        self._signatures: list[Signature] = []
        self._invalid: list[_DkimResult] = []
        self._hashes: dict[Canonicalization, BodyHash] = {}
        signatures = [field for field in fields if field_name(field) == "dkim-signature"]
        for field in signatures[:MAX_SIGNATURES]:
            try:
                signature = parse_signature(field)
            except SignatureError as error:
                self._invalid.append(_DkimResult(error.result, str(error)))
                continue
            self._signatures.append(signature)
            canonicalization = signature.body_canonicalization
            self._hashes.setdefault(canonicalization, BodyHash(canonicalization))

    def feed(self, body: bytes) -> None:
        for body_hash in self._hashes.values():
            body_hash.feed(body)

    async def finish(self, client: str | None, sender: Address | None, helo: str) -> SenderVerdict:
        """Run all checks for a message from the IP address `client`, which is None if it is hidden.

        Failed lookups are results, too.
        """
        authors = _authors(self._fields)
        from_domain = _domain_of(authors[0]) if len(authors) == 1 else ""
        checking_spf = Deferred.fromCoroutine(self._check_spf(client, sender, helo))
        looking_up = Deferred.fromCoroutine(self._look_up_policy(from_domain))
        dkim = await self._check_dkim()
        spf_result = await checking_spf
        lookup = await looking_up
        result = await self._check_dmarc(from_domain, lookup, spf_result, dkim)
        # DMARC can verify only one author, so several are treated as junk.
        is_junk = len(authors) > 1
        if lookup.policy is not None and result in ("fail", _HIDDEN):
            is_junk = self._is_junk_by_policy(lookup.policy)
        dmarc_text = f"dmarc={result}" + (f" header.from={from_domain}" if from_domain else "")
        field = self._format_field(spf_result, *(dkim or [_DkimResult("none")]), dmarc_text)
        proof = result
        if result == "none":
            lookup = _ASSUMED
            proof = await self._check_dmarc(from_domain, lookup, spf_result, dkim)
        elif lookup.has_failed:  # A message that passes every policy does not wait for its own.
            lookup = _STRICTEST
            if await self._check_dmarc(from_domain, lookup, spf_result, dkim) == "pass":
                proof = "pass"
        complete = [x for x in dkim if x.signature and self._covers_decisive_fields(x.signature)]
        may_be_altered = (
            proof == "pass"
            and complete != dkim
            and await self._check_dmarc(from_domain, lookup, spf_result, complete) != "pass"
        )
        is_near = any(
            dmarc.is_related(from_domain, _valid_domain(each)) for each in self._local_domains
        )
        proven = [x.signature.domain for x in dkim if x.signature and x.result == "pass"]
        is_signed = any(dmarc.is_within(from_domain, each) for each in proven)
        if spf_result.result == "pass":
            proven.append(spf_result.domain)
        return SenderVerdict(
            field,
            from_domain if result == "pass" else "",
            is_junk,
            author=authors[0].address if proof == "pass" else "",
            is_undecided=proof == "temperror",
            imitates_us=is_near and proof != "pass",
            sender_spf=spf_result.result if sender else None,
            fails_dmarc=result == "fail",
            needs_address=proof == _HIDDEN,
            proven_domains=proven,
            is_signed=is_signed,
            may_be_altered=may_be_altered,
            plausible_domain="" if spf_result.result in ("fail", "softfail") else spf_result.domain,
        )

    def _covers_decisive_fields(self, signature: Signature) -> bool:
        names = list(map(field_name, self._fields))
        return all(signature.signed_fields.count(x) >= names.count(x) for x in _DECISIVE_FIELDS)

    def _format_field(self, *results: object) -> bytes:
        lines = [f"Authentication-Results: {self._hostname}", *map(str, results)]
        return ";\r\n\t".join(lines).encode() + b"\r\n"

    def _is_junk_by_policy(self, policy: dmarc.Policy) -> bool:
        """Return whether a message that fails DMARC is junk under its domain's policy.

        A policy can apply to a part of the messages. The others are quarantined if the policy is `reject`
        (RFC 7489, 6.6.4).
        """
        if policy.request == "quarantine":
            return self._environment.random.uniform(0, 100) < policy.percent
        return policy.request == "reject"

    async def _check_spf(self, client: str | None, sender: Address | None, helo: str) -> _SpfResult:
        domain = _valid_domain(helo if sender is None else sender.domain)
        source = "helo" if sender is None else "mailfrom"
        if not domain:
            return _SpfResult("none", "", source)
        if client is None:
            could_pass = await self._could_pass_spf(domain)
            return _SpfResult("none", domain, source, is_hidden=True, could_pass=could_pass)
        local = "postmaster" if sender is None else sender.local
        check = spf.check_sender(self._dns, client, f"{local}@{domain}", helo)
        try:
            return _SpfResult(await self._limit_time(check), domain, source)
        except TimeoutError:
            return _SpfResult("temperror", domain, source)

    async def _could_pass_spf(self, domain: str) -> bool:
        is_local = domain in map(_valid_domain, self._local_domains)
        if not is_local and domain == _valid_domain(self._hostname):
            return False  # The record of this name permits our own server.
        try:
            return await self._limit_time(spf.permits_any(self._dns, domain, besides_mx=is_local))
        except TimeoutError:
            return True

    async def _look_up_policy(self, domain: str) -> _PolicyLookup:
        if not domain:
            return _PolicyLookup()
        try:
            policy = await self._limit_time(dmarc.find_policy(self._dns, domain))
        except LookupFailed, TimeoutError:
            return _PolicyLookup(has_failed=True)
        if policy is None and domain in map(_valid_domain, self._local_domains):
            # Without a policy of its own, a local domain is protected against forged mail, too.
            return _ASSUMED
        return _PolicyLookup(policy)

    async def _check_dmarc(
        self, domain: str, lookup: _PolicyLookup, sender: _SpfResult, dkim: Sequence[_DkimResult]
    ) -> str:
        """Return the result for Authentication-Results (RFC 9989, 5.3.5).

        Only errors of aligned domains leave it open. A forger can cause errors with any other domain.
        """
        if not domain:
            return "permerror"
        if lookup.has_failed:
            return "temperror"
        policy = lookup.policy
        if policy is None:
            return "none"
        identifiers: list[tuple[str, str, bool]] = [
            (_HIDDEN if sender.could_pass else sender.result, sender.domain, policy.is_spf_strict),
            *((e.result, e.signature.domain, policy.is_dkim_strict) for e in dkim if e.signature),
        ]

        async def align(result: str, other: str, is_strict: bool) -> str:
            if result not in ("pass", "temperror", _HIDDEN):
                return "fail"
            if lookup.is_assumed:  # Without records, DNS tells no organizational domain.
                return result if dmarc.is_related(domain, other) else "fail"
            aligning = dmarc.is_aligned(self._dns, domain, other, is_strict=is_strict)
            try:
                return result if await self._limit_time(aligning) else "fail"
            except LookupFailed, TimeoutError:
                return "temperror"

        results = await gather(align(*each) for each in identifiers)
        return next((each for each in ("pass", "temperror", _HIDDEN) if each in results), "fail")

    async def _check_dkim(self) -> list[_DkimResult]:
        digests = {name: body_hash.finish() for name, body_hash in self._hashes.items()}
        return self._invalid + await gather(
            self._verify(signature, digests[signature.body_canonicalization])
            for signature in self._signatures
        )

    async def _verify(self, signature: Signature, body: BodyDigest) -> _DkimResult:
        try:
            records = await self._limit_time(self._dns.texts(signature.dns_name))
            if not records:
                return _DkimResult("permerror", "no key", signature)
            await self._environment.run_in_thread(
                verify, signature, self._fields, body, records[0], self._environment.now()
            )
        except LookupFailed, TimeoutError:
            return _DkimResult("temperror", "cannot look up the key", signature)
        except SignatureError as error:
            return _DkimResult(error.result, str(error), signature)
        return _DkimResult("pass", "", signature)

    async def _limit_time(self, check: Coroutine[Any, Any, _T]) -> _T:
        """Await a check for at most `TIMEOUT_S`. Raises TimeoutError."""
        return await Deferred.fromCoroutine(check).addTimeout(TIMEOUT_S, self._environment.reactor)


def _authors(fields: Sequence[bytes]) -> list[NamedAddress]:
    """Return the first authors in each From header."""
    found = (parse_headers(field)[0] for field in fields if field_name(field) == "from")
    return [author for headers in found for author in headers.addresses("from", 2)]


def _domain_of(author: NamedAddress) -> str:
    return _valid_domain(author.address.rpartition("@")[2])


def _valid_domain(text: str) -> str:
    """Return the domain as it is used in DNS, or "" if it is not valid."""
    try:
        domain = ascii_domain(text).lower().removesuffix(".")
    except BadAddress:
        return ""
    return domain if DNS_NAME.fullmatch(domain) else ""
