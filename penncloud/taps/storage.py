"""`twistd penncloud-storage`: a storage server."""

from __future__ import annotations

from pathlib import Path
from typing import cast

from penncloud.platform.config import Storage
from penncloud.taps._options import RoleOptions, role_options
from penncloud.taps._service import Node, RoleServer, ServerProcess

Options = role_options("storage")


def create_server(options: RoleOptions) -> RoleServer:
    role = cast(Storage, options.role)

    def build(server: RoleServer) -> list[Node]:
        from penncloud.store.lsm.content_move import open_contents
        from penncloud.store.lsm.merge_process import ProcessMerger
        from penncloud.store.server.node import StorageNode

        environment = server.environment
        disk = server.open_disk(role.data_dir)
        contents = open_contents(
            Path(role.data_dir), role.id, role.content_dir, environment.entropy
        )
        content_disk = None if contents is None else server.open_disk(str(contents))
        merger = ProcessMerger(environment.reactor, role.data_dir)
        return [
            StorageNode(
                environment,
                options.cluster,
                role,
                server.registry,
                disk,
                merger=merger,
                content_disk=content_disk,
            )
        ]

    return RoleServer(options, build)


def makeService(options: RoleOptions) -> ServerProcess:
    return ServerProcess(create_server(options))
