"""Connections to other storage servers, for the messages between replicas.

A server sends its messages over the connections that it has made itself, and receives those of the others
over theirs. So each direction has its own order. Messages are collected until `flush`, and sent together.

Messages to a server that cannot be reached, or does not read, are dropped; the replicas notice the gap.
After a new connection is made, the replicas are told that messages may be lost. Messages are only accepted
from the newest connection of a sender, so that late ones of an older connection are ignored.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Final, Protocol

import msgspec
from attrs import define, field
from twisted.internet.defer import Deferred, DeferredList
from twisted.logger import Logger

from penncloud.platform.config import parse_address
from penncloud.platform.environment import Environment
from penncloud.rpc.client import RpcClient
from penncloud.rpc.errors import Disconnected, MessageTooLarge, RpcBusy
from penncloud.rpc.protocol import Calls, Hooks, RpcProtocol
from penncloud.store.replication.messages import Message
from penncloud.store.server.peer_messages import (
    Batch,
    PeerHello,
    ServerHeartbeat,
    decode,
    encode,
)

# Messages that are sent in one frame, unless a single one is larger.
FRAME_BYTES: Final = 1024 * 1024
# Roles whose certificates permit messages of replicas.
SENDER_ROLES: Final = ("storage",)
# Leases depend on the connection, so attempts to reconnect are frequent.
MAX_RECONNECT_DELAY_S: Final = 0.5
# Stands for a message that is appended to the batch.
_MISSING: Final = msgspec.Raw()


class Receiver(Protocol):
    """Handles messages of other servers, see `replicas.Replicas`."""

    def receive(self, messages: list[Message]) -> None: ...

    def receive_heartbeat(self, sender: str, message: ServerHeartbeat) -> None: ...

    def reconnected(self, server_id: str) -> None: ...


@define(eq=False)
class _Link:
    """Our connection to a server, and the messages for the next `flush`."""

    address: str
    client: RpcClient
    messages: list[bytes] = field(factory=list)


@define(eq=False)
class _Incoming:
    """The newest connection of a sender. `order` is (incarnation, number), see `PeerHello`."""

    order: tuple[int, int]
    connection: RpcProtocol


class Peers:
    log = Logger()

    def __init__(
        self, environment: Environment, own_id: str, incarnation: int, receiver: Receiver
    ) -> None:
        self._environment = environment
        self._own_id = own_id
        self._incarnation = incarnation
        self._receiver = receiver
        self._links: dict[str, _Link] = {}
        # By id of the sender.
        self._incoming: dict[str, _Incoming] = {}
        self._senders: dict[RpcProtocol, str] = {}
        self._outranked: dict[str, tuple[int, int]] = {}
        self._connections_made = 0
        self._is_stopped = False
        # Called after each new connection.
        self.on_connected: Callable[[], None] = lambda: None

    @property
    def connections(self) -> dict[str, RpcProtocol]:
        """Our established connections, by id of the server."""
        clients = {server_id: link.client for server_id, link in self._links.items()}
        return {key: client.connection for key, client in clients.items() if client.connection}

    # -- sending ------------------------------------------------------------------------------

    def connect(
        self, addresses: Mapping[str, str], outranked: Mapping[str, tuple[int, int]]
    ) -> None:
        """Keep connections to the servers in `addresses` (host:port by id), and to no others.

        `outranked` has servers whose clock was set back, so that their process has a lower incarnation than
        an earlier one: (present, earlier).
        """
        if self._is_stopped:
            return
        for server_id, link in list(self._links.items()):
            if addresses.get(server_id) != link.address:
                del self._links[server_id]
                stopped = Deferred.fromCoroutine(link.client.stop())
                stopped.addErrback(
                    lambda failure: self.log.failure("cannot close a connection", failure)
                )
        for server_id, address in addresses.items():
            if server_id != self._own_id and server_id not in self._links:
                self._links[server_id] = self._connect(server_id, address)
        self._outranked = dict(outranked)
        self._drop_outranked()

    def _connect(self, server_id: str, address: str) -> _Link:
        client = RpcClient(
            self._environment,
            *parse_address(address),
            hooks=Hooks(opened=lambda connection: self._connected(server_id, connection)),
            longest_pause_s=MAX_RECONNECT_DELAY_S,
        )
        client.start()
        return _Link(address, client)

    def _connected(self, server_id: str, connection: RpcProtocol) -> None:
        owner = connection.peer_name
        if owner is not None and owner.id != server_id:
            connection.drop(f"the certificate belongs to {owner}, not to {server_id}")
            return
        self._connections_made += 1
        try:
            hello = PeerHello(self._own_id, self._incarnation, self._connections_made)
            connection.notify(hello)
        except Disconnected:
            return  # The client connects again.
        link = self._links.get(server_id)
        if link is not None:
            link.messages.clear()
            self._receiver.reconnected(server_id)
            self.on_connected()

    def send(self, message: Message) -> None:
        """Send a message with the next `flush`."""
        link = self._links.get(message.to)
        if link is not None:
            link.messages.append(encode(message))

    def send_to_all(self, message: Message, server_ids: Iterable[str]) -> None:
        """Send the same message to several servers with the next `flush`, whatever its `to` is."""
        encoded = b""
        for server_id in server_ids:
            link = self._links.get(server_id)
            if link is not None:
                encoded = encoded or encode(message)
                link.messages.append(encoded)

    def send_heartbeat(self, server_id: str, heartbeat: ServerHeartbeat) -> None:
        """Send a heartbeat after all earlier messages."""
        link = self._links.get(server_id)
        if link is not None and link.client.connection is not None:
            self._flush(link)
            with suppress(Disconnected, RpcBusy):
                link.client.connection.notify(heartbeat)

    def flush(self) -> None:
        """Send the collected messages."""
        for link in self._links.values():
            if link.messages:
                self._flush(link)

    def _flush(self, link: _Link) -> None:
        messages, link.messages = link.messages, []
        connection = link.client.connection
        if not messages or connection is None:
            return
        try:
            for frame in _divide(messages):
                connection.notify(Batch([_MISSING] * len(frame)), frame)
        except (Disconnected, RpcBusy) as error:
            self.log.debug("not sent to {peer}: {error}", peer=connection.peer, error=str(error))
        except MessageTooLarge as error:
            self.log.error("not sent to {peer}: {error}", peer=connection.peer, error=str(error))

    # -- receiving ----------------------------------------------------------------------------

    def serve(self, calls: Calls) -> None:
        """Handle the notifications of other servers in `calls`."""
        calls.on_notification(PeerHello, self._handle_hello, roles=SENDER_ROLES)
        calls.on_notification(Batch, self._handle_batch, roles=SENDER_ROLES)
        calls.on_notification(ServerHeartbeat, self._handle_heartbeat, roles=SENDER_ROLES)

    def _handle_hello(self, connection: RpcProtocol, hello: PeerHello) -> None:
        owner = connection.peer_name
        if owner is not None and owner.id != hello.id:
            connection.drop(f"the certificate belongs to {owner}, not to {hello.id}")
            return
        present, earlier = self._outranked.get(hello.id, (0, 0))
        if present < hello.incarnation <= earlier:
            connection.drop(f"{hello.id} was restarted since")
            return
        order = hello.incarnation, hello.number
        known = self._incoming.get(hello.id)
        if known is not None and known.connection is not connection:
            # An earlier process can have a higher incarnation that the coordinators do not know, because it
            # ended before it registered.
            is_present = hello.incarnation == present and known.connection not in self._senders
            if order < known.order and not is_present:
                connection.drop(f"{hello.id} has a newer connection")
                return
            self._senders.pop(known.connection, None)
            known.connection.drop(f"{hello.id} has another connection")
        self._incoming[hello.id] = _Incoming(order, connection)
        self._senders[connection] = hello.id

    def _handle_batch(self, connection: RpcProtocol, batch: Batch) -> None:
        sender = self._senders.get(connection)
        if sender is None:
            return
        try:
            messages = decode(batch.messages, sender, self._own_id)
        except msgspec.MsgspecError as error:
            connection.drop(f"invalid message: {error}")
            return
        self._receiver.receive(messages)

    def _handle_heartbeat(self, connection: RpcProtocol, heartbeat: ServerHeartbeat) -> None:
        sender = self._senders.get(connection)
        if sender is not None:
            self._receiver.receive_heartbeat(sender, heartbeat)

    def _drop_outranked(self) -> None:
        """Forget connections of earlier processes, so that those of the current process are accepted."""
        for server_id, (present, earlier) in self._outranked.items():
            known = self._incoming.get(server_id)
            if known is not None and present < known.order[0] <= earlier:
                del self._incoming[server_id]
                self._senders.pop(known.connection, None)
                known.connection.drop(f"{server_id} was restarted since")

    def connection_lost(self, connection: RpcProtocol) -> None:
        """Handle the loss of an incoming connection from another server.

        Its order is remembered, because messages of older connections can still arrive.
        """
        self._senders.pop(connection, None)

    async def stop(self) -> None:
        """Close the connections to other servers."""
        self._is_stopped = True
        links, self._links = self._links, {}
        await DeferredList([Deferred.fromCoroutine(link.client.stop()) for link in links.values()])


def _divide(messages: list[bytes]) -> list[list[bytes]]:
    """Return the messages of each frame."""
    if sum(map(len, messages)) <= FRAME_BYTES:
        return [messages]
    frames: list[list[bytes]] = [[]]
    size = 0
    for message in messages:
        if size and size + len(message) > FRAME_BYTES:
            frames.append([])
            size = 0
        frames[-1].append(message)
        size += len(message)
    return frames
