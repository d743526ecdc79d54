"""What the agent and the relay's process tell each other."""

from __future__ import annotations

from typing import Final

import msgspec

# The process writes this to stdout when it serves.
READY: Final = b"ready\n"


class Order(msgspec.Struct, frozen=True):
    """The settings of the process, as JSON on its stdin. `program` is the path of coturn."""

    parent_pid: int
    program: str
    hosts: tuple[str, ...]
    port: int
    secret: str
