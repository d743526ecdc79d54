"""An in-memory implementation of `ServerDirectory` and `CloudAccess` for tests."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec
from attrs import define, field

from penncloud.rpc.errors import CallFailed
from penncloud.rpc.registration import Identity
from penncloud.store.client.directory import CallbackList, ClusterView, NodeInfo, NoSuchNode
from penncloud.store.coordinator.state import ClusterRecord
from penncloud.store.table import Subscription, Unavailable

OLD_SERVER = NodeInfo("http", "http-old", "127.0.0.1", 1, 1, "dead", data_version=0)


class _Registration:
    def start(self) -> None: ...

    async def stop(self) -> None: ...

    def readiness_error(self) -> str:
        return ""


@define
class MemoryDirectory:
    """Returns `current`; `set` replaces its servers and notifies the subscribers."""

    current: ClusterView = field(factory=lambda: ClusterView([], [], []))
    unavailable: bool = False
    _callbacks: CallbackList = field(factory=CallbackList)
    records: dict[str, ClusterRecord] = field(factory=dict)
    _records_version: int = 0

    def start(self) -> None: ...

    async def stop(self) -> None: ...

    def set(self, *nodes: NodeInfo) -> None:
        self.current = msgspec.structs.replace(self.current, nodes=list(nodes))
        self._callbacks.call(nodes)

    def register(self, identity: Identity, **options: object) -> _Registration:
        return _Registration()

    async def view(self) -> ClusterView:
        self._require_available()
        return self.current

    async def read_records(self, prefix: str) -> dict[str, ClusterRecord]:
        self._require_available()
        return {name: one for name, one in sorted(self.records.items()) if name.startswith(prefix)}

    async def write_record(self, name: str, value: bytes, expected_version: int) -> None:
        self._require_available()
        if self.records.get(name, ClusterRecord()).version != expected_version:
            raise CallFailed("STALE", f"the record {name} was changed meanwhile")
        self._records_version += 1
        self.records[name] = ClusterRecord(value, self._records_version)
        if not value:
            del self.records[name]

    def _require_available(self) -> None:
        if self.unavailable:
            raise Unavailable("no coordinator answers")

    async def set_enabled(self, node_id: str, enabled: bool) -> None:
        if all(node.id != node_id for node in self.current.nodes):
            raise NoSuchNode(f"there is no server {node_id}")
        self.set(
            *(
                msgspec.structs.replace(node, enabled=enabled) if node.id == node_id else node
                for node in self.current.nodes
            )
        )

    async def remove_server(self, node_id: str) -> None:
        self.set(*(node for node in self.current.nodes if node.id != node_id))

    def subscribe(self, callback: Callable[[Sequence[NodeInfo]], None]) -> Subscription:
        callback(self.current.nodes)
        return self._callbacks.add(callback)
