"""Sends a message to the mail servers of a domain until each recipient has a final reply."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any, NamedTuple

from attrs import evolve
from twisted.internet.endpoints import TCP4ClientEndpoint, TCP6ClientEndpoint, wrapClientTLS
from twisted.internet.error import ConnectError, TimeoutError
from twisted.internet.protocol import Factory
from twisted.internet.ssl import optionsForClientTLS
from twisted.logger import Logger

from penncloud.platform.config import Smtp, parse_address
from penncloud.platform.dns.lookups import DnsClient, LookupFailed, host_addresses
from penncloud.platform.environment import Environment
from penncloud.platform.http.outside_http import Outside
from penncloud.platform.tls import UnverifiedTls
from penncloud.services.mail.authentication.sts_policies import Policy
from penncloud.services.mail.trace.redaction import redact_reply
from penncloud.smtp.client import ClientSession, Outcome, Reply, Timeouts, Transaction
from penncloud.smtp.idle_sessions import IdleSessions, OpenSession
from penncloud.smtp.mta_sts import PolicyFinder
from penncloud.smtp.mx import MailRouter, NoRoute, dns_name
from penncloud.store.table import Table

# Sessions for one message in one attempt, whatever the domain's DNS records say.
MAX_SESSIONS = 12

# Connections to this port begin with TLS (RFC 8314).
_SUBMISSIONS_PORT = 465
_TIMEOUTS = Timeouts()
# A client of ours waits for the result.
_PROBE_TIMEOUTS = Timeouts(connect=10, greeting=20, command=20)


class _Route(NamedTuple):
    """Messages with the same route can share a connection. `domain` is empty with a smart host."""

    domain: str
    config: Smtp


class _Server(NamedTuple):
    route: _Route
    host: str
    address: str
    port: int


class Relay:
    log = Logger()

    def __init__(
        self,
        environment: Environment,
        config: Smtp,
        dns: DnsClient,
        table: Table,
        outside: Outside | None = None,
        *,
        idle: IdleSessions | None = None,
    ) -> None:
        """Create the relay. `config` must have a hostname. Raises ConfigurationError.

        With `idle`, which the caller closes, a connection can send several messages.
        """
        self._idle = idle
        self._environment = environment
        self._policies = PolicyFinder(environment, table, dns)
        self._dns = dns
        self._outside = outside or Outside(environment.reactor, dns)
        self.configure(config)

    def configure(self, config: Smtp) -> None:
        self._router = MailRouter(self._environment, config, self._dns)
        self._config = config
        self.http = self._outside.http(config.private_mx_networks, "private_mx_networks")

    async def send(self, domain: str, transaction: Transaction) -> dict[str, Reply]:
        """Send a message to a domain; return each recipient's last reply (code 0 for network errors).

        An idle connection is tried first, and then the hosts in order of preference. A recipient that one
        of them accepts or permanently rejects is not sent to the next. Raises Unavailable.
        """
        route = _Route("" if self._config.smart_host else domain, self._config)
        replies = await self._send_in_idle_session(route, transaction)
        if pending := [each for each in transaction.recipients if each not in replies]:
            replies |= await self._send_to_hosts(route, evolve(transaction, recipients=pending))
        return replies

    async def _send_in_idle_session(
        self, route: _Route, transaction: Transaction
    ) -> dict[str, Reply]:
        """Return the final replies that an open connection gives, if there is one.

        Servers limit the time and the messages of a session, and say so in many ways. So neither a temporary
        failure nor a refusal of MAIL counts.
        """
        used = self._idle.take(route) if self._idle else None
        if used is None:
            return {}
        outcome = await self._transact(used, transaction)
        replies = {
            recipient: evolve(reply, host=used.host)
            for recipient, reply in outcome.replies.items()
            if reply.is_success or (reply.is_permanent and reply.step != "MAIL")
        }
        for recipient, reply in replies.items():
            self._log_reply(recipient, reply, transaction.subject)
        return replies

    async def _send_to_hosts(self, route: _Route, transaction: Transaction) -> dict[str, Reply]:
        domain, config = route
        replies: dict[str, Reply] = {}
        pending = list(transaction.recipients)
        routing_errors: list[NoRoute] = []
        sessions = 0
        smart_host, port = "", config.relay_port
        if config.smart_host:
            smart_host, port = parse_address(config.smart_host)
        try:
            hosts, requires_tls = (
                ([dns_name(smart_host)], False) if smart_host else await self._allowed_hosts(domain)
            )
        except NoRoute as error:
            return dict.fromkeys(pending, _routing_reply([error], is_smart_host=bool(smart_host)))
        send_to = self._send_verified if requires_tls else self._send_to
        for host in hosts:
            if not pending:
                break
            async with aclosing(self._addresses_to_try(host, routing_errors)) as addresses:
                async for address in addresses:
                    if sessions == MAX_SESSIONS:
                        break
                    sessions += 1
                    server = _Server(route, host, address, port)
                    outcome = await send_to(server, evolve(transaction, recipients=pending))
                    for recipient, reply in outcome.replies.items():
                        replies[recipient] = evolve(reply, host=host)
                        self._log_reply(recipient, replies[recipient], transaction.subject)
                    if not outcome.is_connected:
                        self._router.markBad(host)  # RFC 5321, 4.5.4.1
                        continue
                    self._router.markGood(host)
                    if not outcome.host_failed:
                        pending = [
                            each
                            for each in pending
                            if not (replies[each].is_success or replies[each].is_permanent)
                        ]
                        break  # the host's other addresses would give the same replies
        if routing_errors and len(routing_errors) == len(hosts):
            return dict.fromkeys(
                pending, _routing_reply(routing_errors, is_smart_host=bool(smart_host))
            )
        not_tried = Reply(450, "4.4.0", "No server could be contacted")
        return {
            recipient: replies.get(recipient, not_tried) for recipient in transaction.recipients
        }

    async def _addresses_to_try(self, host: str, errors: list[NoRoute]) -> AsyncGenerator[str]:
        """Yield the `addresses` of a host, or add why it has none to `errors`.

        Usually the first one works, and saves the lookup of IPv6 addresses.
        """
        first: list[str] = []
        try:
            if not self._config.smart_host:
                first = await self._router.first_addresses(host)
            for address in first:
                yield address
            for address in await self.addresses(host):
                if address not in first:
                    yield address
        except NoRoute as error:
            if not first:
                errors.append(error)

    async def addresses(self, host: str) -> list[str]:
        """Return the IP addresses of a mail server. Raises NoRoute.

        The smart host may have a private address, because the administrator has chosen it.
        """
        if not self._config.smart_host:
            return await self._router.addresses(host)
        try:
            return await host_addresses(self._environment.reactor, host)
        except LookupFailed as error:
            if not self._config.resolver:
                raise NoRoute("4.4.3", str(error)) from error
        return await self._router.addresses(host, allow_private=True)

    async def _allowed_hosts(self, domain: str) -> tuple[list[str], bool]:
        """Return the mail servers that a domain's policy allows, and whether it has one. Raises NoRoute."""
        hosts = await self._router.hosts(domain)
        policy = await self._enforced_policy(domain)
        if policy is None:
            return hosts, False
        if allowed := [host for host in hosts if policy.allows(host)]:
            return allowed, True
        # RFC 8461, 5.1: the mail waits, because the domain may correct its policy.
        raise NoRoute("4.7.5", f"The MTA-STS policy of {domain} allows none of its mail servers")

    async def _enforced_policy(self, domain: str) -> Policy | None:
        if self._config.relay_tls == "off" or domain.startswith("["):
            return None
        name = dns_name(domain).lower().removesuffix(".")
        if {domain.lower(), name} & {each.lower() for each in self._config.mta_sts_ignored}:
            return None
        policy = await self._policies.find(name, self.http)
        return policy if policy is not None and policy.mode == "enforce" else None

    async def _send_verified(self, server: _Server, transaction: Transaction) -> Outcome:
        """Send only with TLS and a valid certificate of the host (RFC 8461, 4.2)."""
        tls = self.http.verified_tls(server.host)
        outcome = await self._connect_and_send(server, transaction, tls, requires_tls=True)
        replies = {
            recipient: evolve(reply, text=f"MTA-STS: {reply.text}")
            if (reply.code, reply.status) == (0, "4.7.5")
            else reply
            for recipient, reply in outcome.replies.items()
        }
        return evolve(outcome, replies=replies)

    async def _send_to(self, server: _Server, transaction: Transaction) -> Outcome:
        """Send with opportunistic TLS (RFC 7435): without encryption if the server does not support it."""
        config, host = server.route.config, server.host
        if config.smart_host_user:
            return await self._connect_and_send(server, transaction, optionsForClientTLS(host))
        if server.port == _SUBMISSIONS_PORT:
            return await self._connect_and_send(server, transaction, UnverifiedTls(host))
        tls = None if config.relay_tls == "off" else UnverifiedTls(host)
        outcome = await self._connect_and_send(server, transaction, tls)
        if outcome.ehlo_failed:
            return await self._connect_and_send(server, transaction, None, uses_ehlo=False)
        if outcome.tls_failed:
            self.log.info(
                "{host} ({address}): STARTTLS failed, sending without encryption",
                host=host,
                address=server.address,
            )
            plain = await self._connect_and_send(server, transaction, None)
            # If the server requires TLS (RFC 3207, 4), the next attempt may succeed.
            if all(reply.code != 530 for reply in plain.replies.values()):
                return plain
        return outcome

    async def _connect_and_send(
        self,
        server: _Server,
        transaction: Transaction,
        tls: Any,
        *,
        uses_ehlo: bool = True,
        requires_tls: bool = False,
    ) -> Outcome:
        config, address, port = server.route.config, server.address, server.port
        timeouts = _PROBE_TIMEOUTS if transaction.is_probe else _TIMEOUTS
        kind = TCP6ClientEndpoint if ":" in address else TCP4ClientEndpoint
        endpoint: Any = kind(self._environment.reactor, address, port, timeout=timeouts.connect)
        login = None
        if config.smart_host_user:
            login = config.smart_host_user, config.smart_host_password
        if port == _SUBMISSIONS_PORT:
            endpoint = wrapClientTLS(tls, endpoint)
        session = ClientSession(
            self._environment,
            config.hostname,
            timeouts,
            tls,
            login=login,
            uses_ehlo=uses_ehlo,
            requires_tls=requires_tls,
        )
        factory = Factory.forProtocol(lambda: session)
        factory.noisy = False
        try:
            await endpoint.connect(factory)
        except (ConnectError, TimeoutError, OSError) as error:
            reply = Reply(0, "4.4.1", f"Cannot connect to {address}: {error}")
            replies = dict.fromkeys(transaction.recipients, reply)
            return Outcome(replies, host_failed=True, is_connected=False)
        return await self._transact(OpenSession(server.route, server.host, session), transaction)

    async def _transact(self, used: OpenSession, transaction: Transaction) -> Outcome:
        if self._idle is None:
            return await used.session.send(transaction)
        try:
            return await used.session.transact(transaction)
        finally:
            self._idle.keep(used)

    def _log_reply(self, recipient: str, reply: Reply, subject: str) -> None:
        self.log.info(
            "{host}: <{recipient}>: {code} {status} {text}",
            host=reply.host,
            recipient=recipient,
            code=reply.code,
            status=reply.status,
            text=redact_reply(reply.text, subject),
        )


def _routing_reply(errors: list[NoRoute], *, is_smart_host: bool) -> Reply:
    """Return the reply if no host could be contacted. It is temporary if one of the errors is."""
    error = min(errors, key=lambda each: each.is_permanent)
    if is_smart_host:  # The mail waits until the administrator has corrected the name.
        return Reply(450, "4.4.3", f"Smart host: {error}")
    return Reply(550 if error.is_permanent else 450, error.status, str(error))
