"""`twistd penncloud-imap`: the IMAP server."""

from __future__ import annotations

from typing import cast

from penncloud.platform.config import Imap
from penncloud.taps._options import RoleOptions, role_options
from penncloud.taps._service import Node, RoleServer, ServerProcess

Options = role_options("imap")


def create_server(options: RoleOptions) -> RoleServer:
    def build(server: RoleServer) -> list[Node]:
        from penncloud.imap.node import ImapNode
        from penncloud.store.client.connect import connect_directory, connect_table
        from penncloud.taps._converted_table import converted
        from penncloud.taps._data_guard import DataGuard

        cluster, environment = options.cluster, server.environment
        table = connect_table(environment, cluster)
        directory = connect_directory(environment, cluster, table)
        role = cast(Imap, options.role)
        data = converted(environment, cluster, table)
        node = ImapNode(environment, cluster, role, data, server.registry, directory=directory)
        node.cloud.authenticator.is_private = options.is_private()
        return [node, DataGuard(environment.reactor, node.cloud.migrations, server.fail, data)]

    return RoleServer(options, build)


def makeService(options: RoleOptions) -> ServerProcess:
    return ServerProcess(create_server(options))
