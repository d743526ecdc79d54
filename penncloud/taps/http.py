"""`twistd penncloud-http`: a web frontend, possibly with a standby mail server (`smtp_standby`)."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, cast

from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from penncloud.deploy.agents.processes import WORKER_MODULE
from penncloud.platform.children.commands import python_command
from penncloud.platform.config import Cluster, Http
from penncloud.platform.environment import Environment
from penncloud.platform.resources import worker_count
from penncloud.rpc.registration import MailStatus
from penncloud.taps._options import RoleOptions, role_options
from penncloud.taps._service import Node, RoleServer, ServerProcess

# Imported when the service is built, because Klein imports the reactor, which the options choose.
if TYPE_CHECKING:
    from penncloud.smtp.node import SmtpNode
    from penncloud.web.server import Backend

Options = role_options("http")


def create_server(options: RoleOptions) -> RoleServer:
    cluster, role = options.cluster, cast(Http, options.role)

    def build(server: RoleServer) -> list[Node]:
        from penncloud.platform.dns.lookups import DnsClient, configured_resolver
        from penncloud.taps._data_guard import DataGuard
        from penncloud.web.job_metrics import JobMetrics
        from penncloud.web.node import HttpNode, RequestServer
        from penncloud.web.server import SiteServer
        from penncloud.web.workers import WorkerPool

        environment, registry = server.environment, server.registry
        backend = connect_backend(environment, cluster, role)
        mail_server = _standby_mail_server(options, environment, registry, backend)

        def mail() -> MailStatus:
            return mail_server[0].mail_status if mail_server else ""

        proxy_token = environment.entropy(16).hex()
        count = worker_count(role.workers)
        resolver = options.other_section("smtp").resolver
        dns = DnsClient(configured_resolver(environment.reactor, resolver))
        request_server: RequestServer
        if count:
            command = python_command(WORKER_MODULE, str(os.getpid()), cluster.reactor)
            request_server = WorkerPool(
                environment.reactor,
                cluster,
                role,
                registry,
                count=count,
                command=[*command, role.id, *filter(None, [options["config"]])],
                proxy_token=proxy_token,
                resolver=resolver,
                balancer=options.balancer,
                local_servers=environment.local_servers,
            )
        else:
            request_server = SiteServer(
                environment,
                cluster,
                role,
                backend,
                registry,
                proxy_token=proxy_token,
                dns=dns,
            )
        node = HttpNode(
            environment,
            cluster,
            role,
            backend,
            request_server,
            proxy_token=proxy_token,
            mail=mail,
            dns=dns,
            may_be_private=options.is_private(),
        )
        registry.register(JobMetrics(node.cloud.job_runner, environment.now))
        guard = DataGuard(environment.reactor, node.cloud.migrations, server.fail, backend.table)
        return [node, guard, *mail_server]

    return RoleServer(options, build)


def makeService(options: RoleOptions) -> ServerProcess:
    return ServerProcess(create_server(options))


def _standby_mail_server(
    options: RoleOptions, environment: Environment, registry: CollectorRegistry, backend: Backend
) -> list[SmtpNode]:
    """Return the mail server that runs in this process, if any."""
    if not cast(Http, options.role).smtp_standby:
        return []
    from penncloud.smtp.node import SmtpNode
    from penncloud.smtp.standby import Fallback
    from penncloud.store.client.connect import connect_table
    from penncloud.taps._converted_table import converted

    table = connect_table(environment, options.cluster)
    smtp = options.other_section("smtp")
    node = SmtpNode(
        environment,
        options.cluster,
        replace(smtp, id=f"{options.role.id}-mail"),
        converted(environment, options.cluster, table),
        registry,
        fallback=Fallback(environment.reactor, backend.directory, smtp),
        may_be_private=options.is_private(),
    )
    return [node]


def connect_backend(environment: Environment, cluster: Cluster, role: Http) -> Backend:
    from penncloud.deploy.agent_client import AgentControl
    from penncloud.store.client.connect import connect_directory, connect_table
    from penncloud.taps._converted_table import converted
    from penncloud.web.server import Backend

    table = connect_table(environment, cluster)
    directory = connect_directory(environment, cluster, table)
    control = AgentControl(environment, directory, [role.agent])
    data = converted(environment, cluster, table)
    return Backend(data, table, directory, control, connections=(table, directory))
