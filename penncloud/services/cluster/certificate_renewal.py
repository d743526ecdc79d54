"""Orders the public certificate, and renews it before it expires.

A job checks it periodically. `penncloud setup` does so without the job's lease, so
the one that changes `RenewalState` first orders the certificate.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Final

import msgspec
from cryptography import x509
from twisted.internet.defer import Deferred
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from penncloud.platform.config import Cluster
from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr
from penncloud.platform.scheduling.wall_clock import is_pending
from penncloud.platform.stored import keep_unknown
from penncloud.services.cluster.agent_calls import DnsCallFailed
from penncloud.services.cluster.certificate_schedule import is_due, update_schedule
from penncloud.services.cluster.certificates import (
    ACCOUNT,
    CERTIFICATE_ROW,
    CHALLENGES,
    CURRENT,
    RENEWAL,
    PublicCertificate,
    RenewalState,
    public_names,
    read_certificate,
)
from penncloud.services.cluster.dns_challenges import DnsChallenges
from penncloud.services.mail.authentication.host_names import app_hosts, policy_host
from penncloud.services.mail.authentication.sts_policies import leads_to
from penncloud.store.table import Conflict, Table

# Time after which another server orders a certificate if the first one has died.
_ORDER_S: Final = 600.0
_EXTEND_EVERY_S: Final = 120.0
# Exponential backoff after failures. Let's Encrypt allows five failures per hour.
_MIN_PAUSE_S: Final = 900.0
_MAX_PAUSE_S: Final = 12 * 3600.0
# The backoff is at most this fraction of the lifetime, so a short-lived certificate gets enough attempts.
_MAX_PAUSE_PART: Final = 1 / 48
# Upper limit for a backoff that the authority asks for.
_MAX_RETRY_AFTER_S: Final = 86400.0
# Minimum time between two certificates, in case that servers are configured differently.
_SUCCESS_PAUSE_S: Final = 3600.0
# If a name for mail clients may have failed an order, it is retried at once without them, for this long.
_APP_HOSTS_PAUSE_S: Final = 86400.0
# Another kind of challenge, or an order with fewer names, does not help against these.
_ERRORS_OF_AUTHORITY: Final = ("rateLimited", "serverInternal", "unavailable")


def _pause_s(failures: int, certificate: PublicCertificate | None) -> float:
    """Return the backoff in seconds after a number of failed orders."""
    longest_s = _MAX_PAUSE_S
    if certificate is not None:
        longest_s = min(longest_s, certificate.lifetime_s * _MAX_PAUSE_PART)
    return max(_MIN_PAUSE_S, min(_MIN_PAUSE_S * 2.0 ** min(failures - 1, 10), longest_s))


def _may_be_caused_by_name(error: PennCloudError) -> bool:
    """Return whether an order has failed for a reason that an order with fewer names may not have."""
    from penncloud.services.cluster.certificate_orders import OrderFailed

    if not isinstance(error, OrderFailed):
        return False
    return not error.retry_after_s and error.error_type not in _ERRORS_OF_AUTHORITY


def _omits_optional_names(before: RenewalState) -> bool:
    """Return whether a renewal leaves out the optional names, so that they cannot prevent it.

    Every other attempt does. A single error of the authority is no reason, but a lasting one may be a rate
    limit on those names.
    """
    if before.failures == 1 and before.error_type in _ERRORS_OF_AUTHORITY:
        return False
    return before.failures % 2 == 1


class CertificateRenewal:
    """Orders and renews the cloud's public TLS certificate with ACME.

    With `dns`, it adds the names for MTA-STS and for mail clients that resolve to the cloud. With
    `challenges`, it proves the names that the cloud keeps at a provider with DNS, or else with HTTP.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        table: Table,
        cluster: Cluster,
        dns: DnsClient | None = None,
        challenges: DnsChallenges | None = None,
    ) -> None:
        self._environment = environment
        self._table = table
        self._cluster = cluster
        self._row = CERTIFICATE_ROW.open(table)
        self._dns = dns
        self._challenges = challenges

    async def renew(self, *, ignore_pause: bool = False) -> bool:
        """Order a certificate if it is due. Return whether the certificate in use is up to date.

        It is not if another server is ordering one, or during the backoff after a failure, unless
        `ignore_pause` is true. Raises OrderFailed, Unavailable.
        """
        environment, table = self._environment, self._table
        present, schedule = await read_certificate(table), None
        if present is not None and present.authority == self._cluster.acme_url:
            schedule = await update_schedule(environment, table, present)
        is_needed = is_due(present, self._cluster, environment.now(), schedule)
        known = present.names if present and not is_needed else []
        domains = self._cluster.domains
        policy_hosts = await self._leading_here(map(policy_host, domains), known)
        new_app_hosts = await self._leading_here(app_hosts(domains), known)
        if not (is_needed or policy_hosts or new_app_hosts):
            return True
        stored = await self._row.read(RENEWAL)
        before = stored.value_or(RenewalState())
        now = environment.now()
        with_app_hosts = not is_pending(before.app_hosts_at, now, _APP_HOSTS_PAUSE_S)
        if not (is_needed or policy_hosts or with_app_hosts):
            return True
        by_dns = await self._challenges.hosts() if self._challenges else set()
        # Connecting a provider is a remedy, so it ends the backoff.
        has_new_provider = by_dns and before.failures and not before.tried_dns
        if has_new_provider:
            ignore_pause |= before.error_type not in _ERRORS_OF_AUTHORITY
        optional: list[str] = []
        for_apps: list[str] = []
        if has_new_provider or not (is_needed and _omits_optional_names(before)):
            optional = await self._leading_here(map(policy_host, domains))
            for_apps = await self._leading_here(app_hosts(domains)) if with_app_hosts else []
        # Skip the backoff if the order only adds names. The number of names limits such orders.
        if known and not before.failures:
            ignore_pause |= set(known) < {*public_names(self._cluster), *optional, *for_apps}
        longest_s = _ORDER_S if before.is_ordering else _MAX_RETRY_AFTER_S
        if is_pending(before.next_at, now, longest_s) and (before.is_ordering or not ignore_pause):
            return False
        started = msgspec.structs.replace(before, next_at=now + _ORDER_S, is_ordering=True)
        try:
            await self._row.put_if_version(RENEWAL, stored.version, started)
        except Conflict:
            return False
        try:
            with self._keeping_turn():
                certificate = await self._order_either_way(present, optional + for_apps, by_dns)
        except PennCloudError as error:
            if for_apps and _may_be_caused_by_name(error):
                self.log.warn(
                    "no certificate for {names}: {error}",
                    names=", ".join(for_apps),
                    error=str(error),
                )
                await self._finish(
                    msgspec.structs.replace(before, app_hosts_at=now + _APP_HOSTS_PAUSE_S)
                )
                return await self.renew(ignore_pause=ignore_pause)
            failures = before.failures + 1
            # Only OrderFailed has these attributes.
            error_type = getattr(error, "error_type", "")
            retry_after_s = min(getattr(error, "retry_after_s", 0.0), _MAX_RETRY_AFTER_S)
            next_at = environment.now() + max(_pause_s(failures, present), retry_after_s)
            await self._finish(
                RenewalState(
                    next_at=next_at,
                    is_ordering=False,
                    failures=failures,
                    error=message_of(error),
                    error_type=error_type,
                    app_hosts_at=before.app_hosts_at,
                    tried_dns=bool(by_dns),
                )
            )
            raise
        await self._row.put(CURRENT, certificate)
        await self._finish(
            RenewalState(environment.now() + _SUCCESS_PAUSE_S, app_hosts_at=before.app_hosts_at)
        )
        self.log.info("got a certificate for {names}", names=", ".join(certificate.names))
        return True

    @contextmanager
    def _keeping_turn(self) -> Iterator[None]:
        """Keep renewing this server's claim on an order, or another server would replace its challenges."""
        timer = LoopingCall(lambda: Deferred.fromCoroutine(self._extend_turn()))
        timer.clock = self._environment.reactor
        timer.start(_EXTEND_EVERY_S, now=False)
        try:
            yield
        finally:
            timer.stop()

    async def _extend_turn(self) -> None:
        with suppress(PennCloudError):
            stored = await self._row.read(RENEWAL)
            if (state := stored.value_or(RenewalState())).is_ordering:
                state = msgspec.structs.replace(state, next_at=self._environment.now() + _ORDER_S)
                await self._row.put_if_version(RENEWAL, stored.version, state)

    async def _leading_here(self, hosts: Iterable[str], known: Sequence[str] = ()) -> list[str]:
        """Return the `hosts` that resolve to the cloud, except the configured and the `known` names."""
        names, found = public_names(self._cluster), []
        for name in hosts:
            if self._dns is not None and name not in (*names, *known):
                with suppress(LookupFailed):
                    if await leads_to(self._dns, name, names[0]):
                        found.append(name)
        return found

    async def _order_either_way(
        self, present: PublicCertificate | None, optional: Sequence[str], by_dns: Collection[str]
    ) -> PublicCertificate:
        """Order a certificate with DNS challenges if possible, falling back to HTTP challenges.

        The DNS provider may be down, or serve only a private network, while port 80 still works.
        """
        from penncloud.services.cluster.certificate_orders import OrderFailed

        if self._challenges is None or not by_dns:
            return await self._order(present, optional)
        try:
            return await self._order(present, optional, by_dns)
        except DnsCallFailed as error:
            reason = message_of(error)
        except OrderFailed as error:
            if not _may_be_caused_by_name(error):
                raise
            reason = message_of(error)
        finally:
            await self._challenges.remove()
        self.log.warn("no certificate with DNS, trying HTTP: {reason}", reason=reason)
        try:
            return await self._order(present, optional)
        except OrderFailed as error:
            text = tr("with DNS: {dns}; with HTTP: {http}", dns=reason, http=error)
            raise OrderFailed(text, error.error_type, error.retry_after_s) from error

    async def _order(
        self,
        present: PublicCertificate | None,
        optional: Sequence[str],
        by_dns: Collection[str] = (),
    ) -> PublicCertificate:
        # Other servers and most frontends never need this code.
        from penncloud.services.cluster.certificate_orders import generate_key, order_certificate

        cluster, key = self._cluster, generate_key()
        names = [*public_names(cluster), *optional]
        replaced_chain = ""
        # RFC 9773, 5: a certificate replaces one with which it has a name in common.
        if present and present.authority == cluster.acme_url and set(names) & set(present.names):
            replaced_chain = present.chain
        chain = await order_certificate(
            self._environment,
            authority=cluster.acme_url,
            account_key=await self._account_key(generate_key()),
            email=cluster.acme_email,
            key=key,
            names=names,
            publish=self._publish,
            by_dns=by_dns,
            replaced_chain=replaced_chain,
        )
        certificate = x509.load_pem_x509_certificate(chain.encode())
        return PublicCertificate(
            authority=cluster.acme_url,
            names=names,
            issued_at=certificate.not_valid_before_utc.timestamp(),
            expires_at=certificate.not_valid_after_utc.timestamp(),
            chain=chain,
            key=key,
        )

    async def _account_key(self, new_key: str) -> str:
        """Return the stored key of the account. If there is none, store and return `new_key`."""
        if (key := await self._row.get(ACCOUNT)) is not None:
            return key
        await self._row.put(ACCOUNT, new_key)
        return new_key

    async def _publish(self, for_http: Mapping[str, str], for_dns: Mapping[str, str]) -> None:
        await self._row.put(CHALLENGES, dict(for_http))
        if self._challenges is not None and for_dns:
            await self._challenges.publish(for_dns)

    async def _finish(self, state: RenewalState) -> None:
        await self._row.update(RENEWAL, lambda old: keep_unknown(old, state))
