"""The mail server as a process: receives mail and sends the outgoing queue.

Two processes of a host can share the SMTP port, see `standby`. Both send the outgoing queue.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

import msgspec
from prometheus_client import CollectorRegistry, Info
from twisted.internet.defer import maybeDeferred
from twisted.internet.interfaces import IListeningPort

from penncloud.platform.config import Cluster, Role, Smtp
from penncloud.platform.connections.floating_ports import FloatingPorts
from penncloud.platform.connections.listening import port_of
from penncloud.platform.connections.proxy_protocol import listen_for_balancers
from penncloud.platform.dns.lookups import configured_resolver
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls import over_tls
from penncloud.rpc.registration import MailStatus, identity
from penncloud.services.base.jobs.queue import Jobs
from penncloud.services.base.jobs.runner import JobRunner
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.certificates import (
    CertificateUpdates,
    create_server_certificate,
    read_certificate,
)
from penncloud.services.formats.addresses import BadAddress, ascii_domain
from penncloud.services.mail.mailbox.marks import TRAINING_JOB
from penncloud.services.mail.other_accounts.feature import OtherAccountsFeature
from penncloud.smtp.client import Reply, Transaction
from penncloud.smtp.idle_sessions import IdleSessions
from penncloud.smtp.inbound_delivery import InboundDelivery
from penncloud.smtp.old_server import OldServer
from penncloud.smtp.other_servers import AccountClient, send_through_account
from penncloud.smtp.queue_runner import QueueRunner
from penncloud.smtp.rspamd import Rspamd, SpamTrainer
from penncloud.smtp.server import SmtpServer, SubmissionServer
from penncloud.smtp.signer import Signer
from penncloud.smtp.smart_host import OutgoingRelay
from penncloud.smtp.standby import Fallback, StandbyPort
from penncloud.smtp.submission import SubmissionService
from penncloud.smtp.watched_dns import WatchedDns
from penncloud.store.client.connect import StoreTable
from penncloud.store.client.directory import ServerDirectory, ServerRegistration

# Keys of [smtp] that need a restart.
_FIXED_KEYS: Final = {
    *Role.__struct_fields__,
    "port",
    "extra_port",
    "submission_port",
    "submissions_port",
    "proxy_port",
    "tls_cert",
    "tls_key",
    "hostname",
    "max_recipients_per_day",
    "rspamd",
    "rspamd_controller",
}


class SmtpNode:
    def __init__(
        self,
        environment: Environment,
        cluster: Cluster,
        role: Smtp,
        table: StoreTable,
        registry: CollectorRegistry,
        *,
        directory: ServerDirectory | None = None,
        waits_for_port: bool = False,
        fallback: Fallback | None = None,
        may_be_private: bool = True,
    ) -> None:
        """Create the server.

        directory: the directory in which it registers as a server of its own, if any.
        waits_for_port: start although another process uses the port, and take it over when it is free.
        fallback: in a frontend, decides when this server has the ports.
        may_be_private: False if the configuration of the web servers shows that others can reach the cloud.
        """
        self._environment = environment
        self._cluster = cluster
        self._role = role
        self._table = table
        config = self._with_hostname(role)
        self._dns = WatchedDns(configured_resolver(environment.reactor, config.resolver), registry)
        self.cloud = cloud = Cloud(table, environment, cluster, role)
        cloud.authenticator.is_private &= may_be_private
        mail = cloud.mail
        local_delivery, outbox = mail.delivery, mail.outbox
        rspamd = Rspamd(environment, config.rspamd, config.rspamd_controller)
        scanner = rspamd if config.rspamd else None
        # Frontends run all other jobs.
        jobs = Jobs(table, environment, lambda: [{TRAINING_JOB: SpamTrainer(rspamd, mail).train}])
        self._training = JobRunner(jobs, table, environment, role.id, cloud.incarnation)
        self._old_server = OldServer(environment, config, self._dns, table, mail.old_system)
        inbound = InboundDelivery(
            environment,
            local_delivery,
            outbox,
            config.hostname,
            self._dns,
            rspamd=scanner,
            virus_scanner=cloud.virus_scanner,
            old_server=self._old_server,
            reports=mail.report_intake(self._dns, config.hostname),
            is_private=cloud.authenticator.is_private,
        )
        self._server = SmtpServer(environment, inbound, registry, config, cluster.max_message_bytes)
        self._submission = SubmissionService(
            environment=environment,
            authenticator=cloud.authenticator,
            local_delivery=local_delivery,
            outbox=outbox,
            hostname=config.hostname,
            rspamd=scanner,
        )
        self._other_ports: list[StandbyPort] = []
        self._proxy_port: IListeningPort | None = None
        self._idle_sessions = IdleSessions()
        self._relay = OutgoingRelay(
            environment, config, self._dns, table, cluster.domain, idle=self._idle_sessions
        )
        self._runner = QueueRunner(
            environment=environment,
            queue=mail.queue,
            bodies=mail.bodies,
            outbox=outbox,
            delayed=mail.delayed,
            signer=Signer(
                environment, [mail.dkim_keys(self._dns, each) for each in cluster.domains]
            ),
            relay=self._relay,
            notifier=inbound.notifier,
            registry=registry,
            retention=cloud.jobs.retention,
            config=config,
            old_server=self._old_server,
            send_through_account=self._send_through_account,
        )
        self._settings_metric = SettingsMetric(registry, config)
        if cloud.virus_scanner is not None:
            registry.register(cloud.virus_scanner)
        self._waits_for_port = waits_for_port
        self._fallback = fallback
        self._port = StandbyPort(environment.reactor, role.host, role.port, self._server)
        self._floating_ports = FloatingPorts(
            environment.reactor,
            cluster.tls_dir,
            role.host,
            lambda: [each.listening for each in self._ports],
        )
        self._directory = directory
        self._registration: ServerRegistration | None = None
        self._certificate_updates: CertificateUpdates | None = None

    async def _send_through_account(
        self, user: str, item_id: str, transaction: Transaction
    ) -> dict[str, Reply]:
        client = AccountClient(self._environment, self._relay.http, self._runner.config.hostname)
        accounts = self.cloud.feature(OtherAccountsFeature)
        return await send_through_account(accounts, client, user, item_id, transaction)

    def _with_hostname(self, role: Smtp) -> Smtp:
        name = role.hostname or self._cluster.domain
        try:
            return msgspec.structs.replace(role, hostname=ascii_domain(name))  # RFC 6531, 3.7.1
        except BadAddress as error:
            raise ConfigurationError(f"[smtp]: hostname {name}: {error}") from error

    @property
    def port(self) -> int:
        """TCP port, once the server listens."""
        return port_of(self._port.listening)

    @property
    def mail_status(self) -> MailStatus:
        """Status that a frontend on standby reports to the coordinators."""
        return "stands by for mail" if self._port.listening is None else "serves mail"

    @property
    def _ports(self) -> list[StandbyPort]:
        return [*self._other_ports, self._port]

    def _waiting_status(self) -> MailStatus:
        """Return the status by which a mail server asks the frontends to give its ports back."""
        return "" if all(each.listening for each in self._ports) else "stands by for mail"

    def readiness_error(self) -> str:
        if self._directory is None:
            return ""
        return "not started" if self._registration is None else self._registration.readiness_error()

    def reload(self, role: Role) -> frozenset[str]:
        assert isinstance(role, Smtp)
        config = self._with_hostname(role)
        self._dns.resolver = configured_resolver(self._environment.reactor, config.resolver)
        self._relay.configure(config)
        self._old_server.configure(config)
        self._settings_metric.configure(config)
        self._server.configure(config)
        self._runner.config = config
        return frozenset(role.__struct_fields__) - _FIXED_KEYS

    async def start(self) -> None:
        """Start the server. Raises ConfigurationError."""
        role = self._role
        environment, table = self._environment, self._table
        certificate = create_server_certificate(environment, self._cluster, role, "[smtp]")
        self._server.certificate = certificate
        services = self._submission_servers()
        if role.submissions_port and "submissions" not in services:
            raise ConfigurationError("[smtp]: submissions_port needs tls_cert and tls_key")
        if role.extra_port and role.extra_port == role.port:
            raise ConfigurationError("[smtp]: extra_port must differ from port")
        for port, factory in (
            (role.extra_port, self._server),
            (role.submission_port, services["submission"]),
            (role.submissions_port, services.get("submissions")),
        ):
            if port:
                standby = StandbyPort(environment.reactor, role.host, port, factory)
                self._other_ports.append(standby)
        if self._fallback is not None:
            self._fallback.start(self._ports)
        else:
            for standby in self._ports:
                await standby.open(wait=self._waits_for_port)
        self._floating_ports.start()
        table.start()
        self.cloud.settings.follow()
        if self._directory is not None:
            self._registration = await self._register(self._directory, services)
            self._registration.start()
        self._certificate_updates = CertificateUpdates(
            environment, certificate, lambda: read_certificate(table)
        )
        ports = [each.listening for each in self._ports]
        self._certificate_updates.start([port for port in (*ports, self._proxy_port) if port])
        self._old_server.start()
        self.cloud.mail.trace.start(role.id)
        self._runner.start()
        self._training.start()

    def _submission_servers(self) -> dict[str, Any]:
        """Return the factories for connections of mail clients, by the name of the service."""
        certificate = self._server.certificate
        services: dict[str, Any] = {
            "submission": SubmissionServer(self._server, self._submission, is_encrypted=False)
        }
        if certificate is not None:
            server = SubmissionServer(self._server, self._submission, is_encrypted=True)
            services["submissions"] = over_tls(self._environment.reactor, certificate, server)
        return services

    async def _register(
        self, directory: ServerDirectory, services: Mapping[str, Any]
    ) -> ServerRegistration:
        """Accept mail clients from load balancers, and return the registration of this server."""
        role, environment = self._role, self._environment
        token = environment.entropy(16).hex()
        self._proxy_port = await listen_for_balancers(environment, role, token, services)
        return directory.register(
            identity(
                "smtp",
                role,
                role.port,
                environment.pid,
                proxy_token=token,
                proxy_port=port_of(self._proxy_port),
                data_version=self.cloud.migrations.latest,
            ),
            incarnation=self.cloud.incarnation,
            on_coordinators=self._table.use_coordinators,
            mail=self._waiting_status,
        )

    async def stop(self) -> None:
        """Complete running deliveries within a time limit, and close all connections."""
        self._old_server.stop()
        await self._training.stop()
        if self._certificate_updates is not None:
            self._certificate_updates.stop()
        await self._floating_ports.stop()
        if self._fallback is not None:
            await self._fallback.stop()
        for port in self._ports:
            await port.close()
        if self._proxy_port is not None:
            await maybeDeferred(self._proxy_port.stopListening)
        self._idle_sessions.close()
        await self._server.stop()
        await self._runner.stop()
        if self._registration is not None:
            await self._registration.stop()
        await self.cloud.stop()
        await maybeDeferred(self._table.stop)


class SettingsMetric:
    """A metric that publishes this server's settings to the mail health checks on other servers."""

    def __init__(self, registry: CollectorRegistry, config: Smtp) -> None:
        self._info = Info("penncloud_smtp_settings", "Keys of [smtp].", registry=registry)
        self.configure(config)

    def configure(self, config: Smtp) -> None:
        self._info.info(
            {
                "hostname": config.hostname,
                "resolver": config.resolver,
                "smart_host": config.smart_host,
                "relay_tls": config.relay_tls,
                "rspamd": re.sub(r"//.*@|\?.*", _without_secret, config.rspamd),
                "old_server": config.old_server,
            }
        )


def _without_secret(match: re.Match[str]) -> str:
    """Return the replacement for a URL's user info or query, either of which can hold a password."""
    return "//" if match[0].startswith("/") else ""
