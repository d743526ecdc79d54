"""`twistd penncloud-smtp`: the mail server."""

from __future__ import annotations

from typing import cast

from penncloud.platform.config import Smtp
from penncloud.taps._options import RoleOptions, role_options
from penncloud.taps._service import Node, RoleServer, ServerProcess

Options = role_options("smtp")


def create_server(options: RoleOptions) -> RoleServer:
    def build(server: RoleServer) -> list[Node]:
        from penncloud.smtp.node import SmtpNode
        from penncloud.store.client.connect import connect_directory, connect_table
        from penncloud.taps._converted_table import converted
        from penncloud.taps._data_guard import DataGuard

        cluster, environment = options.cluster, server.environment
        table = connect_table(environment, cluster)
        data = converted(environment, cluster, table)
        node = SmtpNode(
            environment,
            cluster,
            cast(Smtp, options.role),
            data,
            server.registry,
            directory=connect_directory(environment, cluster, table),
            waits_for_port=options.other_section("http").smtp_standby,
            may_be_private=options.is_private(),
        )
        return [node, DataGuard(environment.reactor, node.cloud.migrations, server.fail, data)]

    return RoleServer(options, build)


def makeService(options: RoleOptions) -> ServerProcess:
    return ServerProcess(create_server(options))
