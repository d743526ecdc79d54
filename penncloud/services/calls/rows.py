"""The row of a call, which exists from its start until some minutes after its end."""

from __future__ import annotations

from typing import Final

from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import TEXT, RowKind, json_of
from penncloud.services.calls.roster import LEASE_S, Call

CALL_ROWS: Final = RowKind("call/{room}", "A call that is in progress, or has just ended.")
CALL: Final = CALL_ROWS.column("call", json_of(Call), "the browsers in the call, and their leases")
SIGNALS: Final = CALL_ROWS.columns(
    "signal/TO/FROM",
    TEXT,
    "what one browser has last told another about how to connect to it",
    key=(TEXT, TEXT),
)
EXPIRY: Final = JobKind(
    "calls-expiry", "Removes people who have dropped out of a call, and ended calls.", LEASE_S
)
