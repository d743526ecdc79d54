"""The keeper: the privileged process that runs keepalived, following the agent's orders on stdin.

It exits when stdin is closed.

It has rights that the agent may lack, and does not trust it: an order has only an address and numbers, and no
file of the cloud is read. An order expires soon after its agent last heard from the others. So the machine
loses the address if it is cut off, and also if the agent hangs.
"""

from __future__ import annotations

import os
import select
import signal
import sys
import time
from contextlib import ExitStack, suppress
from typing import Final

import msgspec

from penncloud.deploy.floating.keepalived import ADVERT_S, Keepalived
from penncloud.deploy.floating.network import Interface, find_program
from penncloud.deploy.floating.orders import HOLD_S, MAX_LINE_BYTES, Order, Status, parse_floating
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import message_of, tr, with_advice
from penncloud.platform.i18n.encoding import encode_worded

_RENEW_S: Final = 1.0
_TICK_S: Final = 0.1
_STUCK_S: Final = 5.0
# Time for keepalived to start, or to report a bar, on a busy machine.
_SLOW_S: Final = 30.0

_now: Final = time.monotonic  # noqa: TID251 - this process has no reactor


class _Keeper:
    """Runs keepalived for one floating IP, following the agent's instructions.

    The first order gives the address. Methods raise ConfigurationError, OSError.
    """

    def __init__(self, stack: ExitStack, order: Order) -> None:
        self._interface = Interface(parse_floating(order.address))
        self.keepalived = Keepalived(stack, self._interface, order.machine_number)
        stack.callback(self._release)
        self._order = order
        self._ordered_at = self._renewed_at = self._worked_at = _now()
        self._holds = False

    def follow(self, order: Order) -> Status:
        if not self._interface.exists():  # keepalived would stay silent for ever.
            raise ConfigurationError(
                with_advice(
                    tr("{interface} was removed", interface=self._interface.name),
                    tr("check the network"),
                )
            )
        self._order, self._ordered_at = order, _now()
        self.tick()
        if self._holds and order.orphans:
            with suppress(OSError):  # The address has just moved on.
                self._interface.tickle(order.orphans)
        return Status(
            holds=self._holds,
            hears=self._ordered_at - self.keepalived.heard_at < 4 * ADVERT_S,
            connections=self._interface.connections() if self._holds else [],
        )

    def tick(self) -> None:
        now, keepalived = _now(), self.keepalived
        is_allowed = self._order.may_hold and now - self._ordered_at + self._order.age_s < HOLD_S
        is_master = is_allowed and keepalived.is_allowed and keepalived.state == "MASTER"
        if not is_master:
            self._release()
        if keepalived.allow(is_allowed):
            self._worked_at = now
        if not is_allowed or (keepalived.is_allowed and keepalived.state != "FAULT"):
            self._worked_at = now
        elif now - self._worked_at > (_STUCK_S if keepalived.is_allowed else _SLOW_S):
            raise ConfigurationError(
                with_advice(
                    tr("keepalived cannot use {interface}", interface=self._interface.name),
                    tr("check its link"),
                )
            )
        if is_master and now - self._renewed_at >= _RENEW_S:
            self._holds, self._renewed_at = True, now
            self._interface.renew()

    def _release(self) -> None:
        if self._holds:
            self._holds = False
            self._interface.release()


def _check(order: Order) -> None:
    interface = Interface(parse_floating(order.address))
    find_program("keepalived", "keepalived")
    if order.check == "free" and (user := interface.find_user(_now)):
        raise ConfigurationError(
            with_advice(
                tr(
                    "{address} is in use by the device {device}",
                    address=interface.floating.ip,
                    device=user,
                ),
                tr("choose a free address"),
            )
        )


def _answer(status: Status) -> None:
    sys.stdout.buffer.write(encode_worded(status) + b"\n")
    sys.stdout.buffer.flush()


def _serve(stack: ExitStack) -> None:
    keeper: _Keeper | None = None
    received, stdin = b"", sys.stdin.fileno()
    while len(received) <= MAX_LINE_BYTES:
        others = keeper.keepalived.descriptors if keeper else ()
        ready = select.select([stdin, *others], [], [], _TICK_S)[0]
        if keeper is not None:
            for each in set(ready) - {stdin}:
                keeper.keepalived.read(each, _now())
        if stdin in ready:
            if not (data := os.read(stdin, MAX_LINE_BYTES)):
                return
            *lines, received = (received + data).split(b"\n")
            for order in (msgspec.json.decode(line, type=Order) for line in lines):
                if order.check:
                    _check(order)
                    _answer(Status())
                else:
                    keeper = keeper or _Keeper(stack, order)
                    _answer(keeper.follow(order))
        if keeper is not None:
            keeper.tick()


def main() -> None:
    """Manage the floating IP address as the agent instructs on stdin, until stdin is closed.

    After an error, report it and exit.
    """
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    # A terminal sends these to the agent, too, which then closes stdin.
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, lambda *_: None)
    with suppress(ConnectionError), ExitStack() as stack:
        try:
            _serve(stack)
        except PermissionError:
            _answer(
                Status(
                    with_advice(
                        tr("keepalived lacks rights"), tr("give it CAP_NET_ADMIN and CAP_NET_RAW")
                    )
                )
            )
        except (ConfigurationError, OSError, msgspec.MsgspecError) as error:
            _answer(Status(message_of(error)))


if __name__ == "__main__":
    main()
