"""Protects coordinators of 0.3, which stop at a command that they do not know."""

from __future__ import annotations

from penncloud.rpc.errors import CallFailed, RpcError
from penncloud.store.coordinator.messages import CoordinatorStatus, GetStatus
from penncloud.store.coordinator.peers import STATUS_TIMEOUT_S, Peers
from penncloud.store.coordinator.raft_driver import RaftDriver
from penncloud.store.coordinator.state import RECORDS_FORMAT


async def check_support_for_records(raft: RaftDriver, peers: Peers) -> None:
    """Raise CallFailed unless all members of the group can apply SetRecord."""
    await raft.read_barrier()
    if raft.state.records_version:
        return
    for member in sorted(raft.membership.everyone - {raft.id}):
        try:
            status = await peers.call(member, GetStatus(), CoordinatorStatus, STATUS_TIMEOUT_S)
        except RpcError as error:
            raise CallFailed(
                "OLD_COORDINATOR",
                f"{member} does not answer, so it may run an earlier version: start it, or"
                f" remove it with `penncloud coordinator remove {member}`",
            ) from error
        if status.format < RECORDS_FORMAT:
            text = f"{member} runs an earlier version: upgrade all coordinators first"
            raise CallFailed("OLD_COORDINATOR", text)
