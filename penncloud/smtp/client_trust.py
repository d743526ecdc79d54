"""Decides by a client's IP address how its mail is checked, and reports that for `penncloud doctor`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from enum import Enum, auto
from functools import lru_cache, partial

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from penncloud.platform.addresses import LOOPBACK, Networks, is_public
from penncloud.platform.config import Smtp


class ClientKind(Enum):
    TRUSTED = auto()  # Its mail is not checked.
    HIDDEN = auto()  # A private address, behind which can be any server. SPF cannot judge it.
    PUBLIC = auto()


class ClientTrust(Collector):
    """Classifies SMTP clients by IP address, using `trusted_networks`. `now` returns Unix seconds.

    The default networks, `LOOPBACK`, count only if other machines cannot reach the cloud. Elsewhere, a
    tunnel, a proxy or a container's NAT can make every sender's connection come from this machine.
    """

    def __init__(self, now: Callable[[], float], *, is_private: bool = False) -> None:
        self._now = now
        self._is_private = is_private
        self._last_private: tuple[str, float] | None = None
        self.configure(Smtp())

    def configure(self, config: Smtp) -> None:
        """Apply the `trusted_networks` setting. Raises ConfigurationError."""
        trusted = config.trusted_networks
        if not self._is_private:
            trusted = [each for each in trusted if each not in LOOPBACK]
        self._networks = Networks.parse(trusted, "[smtp]: trusted_networks")
        self._kind = lru_cache(1024)(partial(_kind, self._networks))

    def classify(self, address: str) -> ClientKind:
        """Return the kind of a client that sends a message, and remember it for the metrics."""
        if (kind := self._kind(address)) is not ClientKind.HIDDEN:
            return kind
        self._last_private = address, self._now()
        return ClientKind.TRUSTED if self._networks.has_private else ClientKind.HIDDEN

    def collect(self) -> Iterator[GaugeMetricFamily]:
        yield GaugeMetricFamily(
            "penncloud_smtp_trusts_private_networks",
            "1 if no mail from private addresses is checked.",
            int(self._networks.has_private or self._networks.has_all),
        )
        last = GaugeMetricFamily(
            "penncloud_smtp_private_client_seconds",
            "Unix time of the last message from a private address that trusted_networks does not name.",
            labels=["address"],
        )
        if self._last_private is not None:
            address, time = self._last_private
            if not self._networks.names(address):
                last.add_metric([address], time)
        yield last


def _kind(networks: Networks, address: str) -> ClientKind:
    """Classify a client IP address, trusting it only if `trusted_networks` lists it explicitly.

    The result is as if private networks were not trusted as a whole.
    """
    if networks.names(address):
        return ClientKind.TRUSTED
    return ClientKind.PUBLIC if is_public(address) else ClientKind.HIDDEN
