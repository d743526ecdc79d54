"""The cloud's side of inviting new machines and letting them join. The calls are in `admission_messages`.

Coordinators serve them, or the agents if the data is in PostgreSQL.

A frontend handles what anybody on the Internet sends, and can rewrite the whole table. So its certificate
alone invites nobody: it has to pass on a password whose hash only an administrator's certificate can set.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Final, Protocol

from attrs import frozen
from twisted.internet.defer import Deferred, gatherResults
from twisted.logger import Logger

from penncloud.platform.addresses import normal_host
from penncloud.platform.config import Store
from penncloud.platform.environment import Environment
from penncloud.platform.resources import version
from penncloud.platform.tls import ADMIN, ANY_ROLE, PeerName
from penncloud.platform.tls.authority import pin_of
from penncloud.platform.tls.removed_machines import Removals, is_removed, machine_number
from penncloud.rpc.endpoints import address_text, can_connect
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.guests import GuestFactory
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.store.coordinator.admission_messages import (
    Admit,
    Admitted,
    Certified,
    Certify,
    Check,
    Checked,
    Done,
    InvitationList,
    Invite,
    Invited,
    ListInvitations,
    RevokeInvitation,
    SetInvitePassword,
    Withdraw,
)
from penncloud.store.coordinator.cluster_records import ClusterRecords, read_record
from penncloud.store.coordinator.dual_stack_machines import read_dual_stack
from penncloud.store.coordinator.invitations import (
    Invitation,
    Invitations,
    change_invitations,
    read_invitations,
    removals_in,
    tell_of_removal,
)
from penncloud.store.coordinator.machine_password import MachinePassword
from penncloud.store.coordinator.machines import server_id
from penncloud.store.coordinator.messages import ClusterView, NodeInfo
from penncloud.store.coordinator.raft_driver import RaftDriver
from penncloud.store.coordinator.shared_authority import SharedAuthority
from penncloud.store.placement.capacity import Space

# The record that a new machine gets with its certificates.
CONFIGURATION: Final = "configuration"
INVITERS: Final = (ADMIN, "http")
_PROBE_TIMEOUT_S: Final = 3.0
_MACHINE_ROLES: Final = ANY_ROLE - {"monitor"}


class Members(Protocol):
    """The servers and machines of the cloud, as an admitting server knows them."""

    async def nodes(self) -> list[NodeInfo]:
        """Return all servers, without secrets."""
        ...

    async def space(self) -> Space | None:
        """Return the space of the cloud, or None if it is unknown."""
        ...

    def admits(self, node: NodeInfo) -> bool:
        """Return whether guests (machines that want to join) can call this server."""
        ...

    def removals(self) -> Removals: ...

    async def catch_up(self) -> None:
        """Wait until `removals` lists every machine whose removal from the cloud has been confirmed."""
        ...


@frozen
class GroupMembers:
    """Implements `Members` from a coordinator's replicated state."""

    _raft: RaftDriver
    _nodes: Callable[[], list[NodeInfo]]
    _view: Callable[[], Awaitable[ClusterView]]

    async def space(self) -> Space | None:
        return (await self._view()).space

    async def nodes(self) -> list[NodeInfo]:
        return self._nodes()

    def admits(self, node: NodeInfo) -> bool:
        return node.id in self._raft.membership.everyone

    def removals(self) -> Removals:
        return removals_in(self._raft.state)

    async def catch_up(self) -> None:
        await self._raft.read_barrier()


class Admissions:
    """Handles the RPC calls by which new machines are invited to the cloud and join it.

    With PostgreSQL, new machines get the `records_key` and the certificate authority.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        members: Members,
        records: ClusterRecords,
        authority: SharedAuthority,
        *,
        store: Store,
        records_key: bytes = b"",
    ) -> None:
        self._environment = environment
        self._members = members
        self._records = records
        self._authority = authority
        self._store = store
        self.records_key = records_key
        self.password = MachinePassword(environment, self._change)
        calls = Calls()
        calls.on_call(Check, self._check)
        calls.on_call(Admit, self._admit)
        calls.on_call(Withdraw, self._withdraw)
        self.guests = GuestFactory(environment.reactor, calls)
        # A removed machine gets only this answer, by which it knows that it has to stop.
        self.removed = GuestFactory(environment.reactor, Calls(tell_of_removal))

    def serve(self, calls: Calls) -> None:
        calls.check_caller = self._refuse_removed
        calls.on_call(Invite, self._invite, INVITERS)
        calls.on_call(ListInvitations, self._list, INVITERS)
        calls.on_call(RevokeInvitation, self._revoke, INVITERS)
        calls.on_call(SetInvitePassword, self._set_password, (ADMIN,))
        calls.on_call(Certify, self._certify, (ADMIN,))

    def _refuse_removed(self, caller: PeerName) -> None:
        if is_removed(self._members.removals(), caller.id):
            tell_of_removal(caller)

    async def _addresses(self) -> list[str]:
        """Return the addresses for guests, with those of dead servers last."""
        members = list(filter(self._members.admits, await self._members.nodes()))
        members.sort(key=lambda node: node.state == "dead")
        return [address_text(node.host, node.port) for node in members]

    async def _read(self) -> Invitations:
        invitations = await read_invitations(self._records)
        invitations.follow_root(self._authority.oldest_root)
        return invitations

    async def _change(self, change: Callable[[Invitations], None]) -> Invitations:
        def apply(invitations: Invitations) -> None:
            invitations.follow_root(self._authority.oldest_root)
            change(invitations)

        return await change_invitations(self._records, apply)

    # -- invitations -----------------------------------------------------------------------------

    async def _invite(self, connection: RpcProtocol, call: Invite) -> Invited:
        authority = self._authority.require()
        caller = connection.peer_name
        if caller is None or caller.role != ADMIN:
            await self.password.check(call.password)
        now = self._environment.now()
        invitation = Invitation(call.by, now, now + call.valid_s)
        after = await self._change(lambda it: it.add(call.digest, invitation))
        made = after.describe(call.digest)
        self.log.info("invitation {id} made by {caller}", id=made.id, caller=str(caller))
        pin = pin_of(authority.certificate(authority.signing))
        return Invited(
            made, await self._addresses(), pin, "agent" if self._store.url else "coordinator"
        )

    async def _list(self, connection: RpcProtocol, call: ListInvitations) -> InvitationList:
        found = await self._read()
        now = self._environment.now()
        listed = [found.describe(key) for key, one in found.by_digest.items() if now < one.expires]
        return InvitationList(listed, bool(found.password_hash))

    async def _revoke(self, connection: RpcProtocol, call: RevokeInvitation) -> Done:
        await self._change(lambda it: it.revoke(call.id))
        return Done()

    async def _set_password(self, connection: RpcProtocol, call: SetInvitePassword) -> Done:
        await self.password.set(call.password)
        return Done()

    # -- guests ----------------------------------------------------------------------------------

    async def _check(self, connection: RpcProtocol, call: Check) -> Checked:
        invitations = await self._read()
        invitations.find(call.secret, call.attempt, self._environment.now())
        self._authority.require()
        seen_host = normal_host(connection.peer.rpartition(":")[0])
        reactor, host = self._environment.reactor, call.host or seen_host
        probes = [can_connect(reactor, host, port, _PROBE_TIMEOUT_S) for port in call.ports]
        reached = await gatherResults([Deferred.fromCoroutine(probe) for probe in probes])
        configuration = await read_record(self._records, CONFIGURATION)
        return Checked(
            now=self._environment.now(),
            version=version(),
            seen_host=seen_host,
            is_dual_stack=bool(await read_dual_stack(self._records)),
            coordinators=await self._addresses(),
            nodes=await self._members.nodes(),
            unreachable=[port for port, ok in zip(call.ports, reached, strict=True) if not ok],
            configuration=configuration.value,
            store=self._store,
            space=await self._members.space(),
        )

    async def _admit(self, connection: RpcProtocol, call: Admit) -> Admitted:
        now = self._environment.now()
        (await self._read()).find(call.secret, call.attempt, now)
        # A request that cannot be signed must not use the token up.
        self._sign_for(0, call)
        # Servers that were set up by hand may have taken ids of later machines.
        taken = [machine_number(node.id) for node in await self._members.nodes()]
        # The servers still refuse removed machines if the coordinators have lost their state.
        if self._environment.credentials is not None:
            taken += self._environment.credentials.removed.numbers
        lowest = max(taken, default=1) + 1
        after = await self._change(lambda it: it.use(call.secret, call.attempt, now, lowest))
        machine = after.find(call.secret, call.attempt, now).machine
        configuration = await read_record(self._records, CONFIGURATION)
        self.log.info("admitted machine-{number} at {peer}", number=machine, peer=connection.peer)
        return Admitted(
            machine=machine,
            coordinators=[] if self._store.url else await self._addresses(),
            configuration=configuration.value,
            roots=self._authority.share().roots,
            certificates=self._sign_for(machine, call),
            records_key=self.records_key,
            authority=self._authority.share().export() if self._store.url else {},
        )

    def _sign_for(self, machine: int, call: Admit) -> list[bytes]:
        counts: Counter[str] = Counter()
        certificates = []
        for role, key in call.keys:
            certificates.append(self._sign(server_id(role, machine, counts[role]), call.hosts, key))
            counts[role] += 1
        return certificates

    async def _withdraw(self, connection: RpcProtocol, call: Withdraw) -> Done:
        await self._change(lambda it: it.withdraw(call.secret, call.attempt))
        return Done()

    # -- certificates ----------------------------------------------------------------------------

    async def _certify(self, connection: RpcProtocol, call: Certify) -> Certified:
        roots = self._authority.require().roots
        caller = connection.peer_name
        assert caller is not None
        # This server may not have heard of a removal yet.
        await self._members.catch_up()
        self._refuse_removed(caller)
        own = machine_number(caller.id)
        for node_id in call.keys:
            if not own or machine_number(node_id) != own:
                raise CallFailed("FORBIDDEN", f"{node_id} is not on the machine of {caller}")
        signed = {one: self._sign(one, call.hosts, key) for one, key in call.keys.items()}
        return Certified(roots, signed)

    def _sign(self, node_id: str, hosts: list[str], key: bytes) -> bytes:
        role = node_id.partition("-")[0]
        if role not in _MACHINE_ROLES:
            raise CallFailed("FORBIDDEN", f"{role!r} is not a role of a machine's servers")
        return self._authority.require().certify(PeerName.checked(role, node_id), hosts, key)
