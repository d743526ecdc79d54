"""Main program of a machine's relay for calls. The agent starts it, and writes an `Order` to its stdin."""

from __future__ import annotations

import os
import sys
import time
from typing import Any

import msgspec
from twisted.internet.task import react

from penncloud.deploy.relay.orders import Order
from penncloud.deploy.relay.server import serve
from penncloud.platform.errors import ConfigurationError


async def _run(reactor: Any, order: Order) -> None:
    try:
        await serve(reactor, time.time, order)
    except (ConfigurationError, OSError) as error:
        print(error, file=sys.stderr)
        raise SystemExit(1) from error


def main() -> None:
    os.setsid()  # Ctrl-C is for the agent.
    react(_run, [msgspec.json.decode(sys.stdin.buffer.read(), type=Order)])


if __name__ == "__main__":
    main()
