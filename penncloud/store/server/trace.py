"""Describes the messages and the work of a replica as events of the trace, see `store.trace`.

A message is an event of the server that sends it. Catching up is reported by the primary, because a learner
that has just started can finish before a listener has connected to it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from penncloud.store.replication.messages import (
    Ack,
    Entry,
    Message,
    Offer,
    Prep,
    Ready,
    Reason,
    Reject,
    Sync,
)
from penncloud.store.replication.replica import Replica
from penncloud.store.trace import TracedTablet, Tracer

_REASONS: Final = {
    Reason.STALE: "there is a newer epoch",
    Reason.GAP: "earlier entries are missing",
    Reason.IO: "the entries cannot be stored",
}


def trace_prep(tracer: Tracer, tablet: TracedTablet, prep: Prep, to: str) -> None:
    detail = f"to {to}, which is catching up" if prep.learner else f"to {to}"
    tracer.writes("PREP", detail, tablet, prep.entries, to)


def trace_ack(tracer: Tracer, tablet: TracedTablet, ack: Ack, stored: Sequence[Entry]) -> None:
    tracer.writes("ACK", f"to {ack.to}", tablet, stored, ack.to)


def trace_commit(
    tracer: Tracer, tablet: TracedTablet, replica: Replica, entries: Sequence[Entry]
) -> None:
    role = "primary" if replica.role_name == "taking over" else replica.role_name
    tracer.writes("COMMIT", f"as {role}", tablet, entries)


def trace_sent(tracer: Tracer, tablet: TracedTablet, message: Message) -> None:
    """Record a message to another replica, except an ACK, which does not name its entries."""
    peer = message.to
    if isinstance(message, Prep):
        trace_prep(tracer, tablet, message, peer)
    elif isinstance(message, Reject):
        detail = f"to {peer}: {_REASONS[message.reason]}"
        version = message.prev_version + 1
        tracer.event("REJECT", detail, tablet, epoch=message.epoch, version=version, peer=peer)
    elif isinstance(message, Offer):
        detail = f"{peer} is too far behind for the log, and gets a checkpoint"
        version = message.checkpoint.version
        tracer.event("CATCH-UP", detail, tablet, epoch=message.epoch, version=version, peer=peer)


def trace_stored(tracer: Tracer, tablet: TracedTablet, ready: Ready) -> None:
    """Record that a secondary acknowledges the entries that it has stored."""
    acks = [message for message in ready.messages if isinstance(message, Ack)]
    if acks:
        trace_ack(tracer, tablet, acks[-1], ready.entries)


def trace_sync(tracer: Tracer, tablet: TracedTablet, replica: Replica, sync: Sync) -> None:
    """Record a learner's request to catch up, before the primary handles it."""
    primary, peer = replica.primary, sync.sender
    if primary is None or peer in primary.peers:
        return
    has = "no data" if sync.uninitialized else f"version {sync.version}"
    detail = f"{peer} has {has}, and asks for the rest"
    epoch, version = primary.config.epoch, replica.log.last_version
    tracer.event("CATCH-UP", detail, tablet, epoch=epoch, version=version, peer=peer)


def trace_aborts(tracer: Tracer, tablet: TracedTablet, replica: Replica, ready: Ready) -> None:
    """Record the entries that will never be committed."""
    aborted = [(entry, "too few replicas are left") for entry in ready.aborted]
    # A checkpoint also replaces entries that are committed.
    if replica.role_name in ("secondary", "learner") and ready.install is None:
        aborted += [(entry, "the primary has another entry") for entry in ready.quarantine]
    for entry, detail in aborted:
        tracer.event("ABORT", detail, tablet, epoch=entry.entry_epoch, version=entry.version)
