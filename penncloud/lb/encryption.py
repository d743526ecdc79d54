"""Keeps clients on other machines from using the cloud without TLS.

A balancer on a public address without a public certificate presents its own certificate, from the cloud's CA.
Its port then serves HTTPS, and also HTTP for this machine and for trusted proxies.
"""

from __future__ import annotations

from typing import Any, Final

from penncloud.lb.headers import TrustedProxies
from penncloud.lb.site import (
    BadRequest,
    BodilessRequest,
    error_page,
    origin_form,
    redirect,
    requested_host,
)
from penncloud.lb.turn import SharedChannel
from penncloud.platform.addresses import is_loopback, local_address
from penncloud.platform.config import Lb
from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.environment import Environment
from penncloud.platform.http.http_head import Head
from penncloud.platform.http.http_server import ClientChannel, ClientRequest, ClientSite
from penncloud.platform.http.public_address import PublicAddress, shows_proxy
from penncloud.platform.http.unencrypted import needs_encryption
from penncloud.platform.i18n import as_sentence, message_of, tr
from penncloud.platform.tls import over_tls
from penncloud.platform.tls.tunnels import SharedPort
from penncloud.services.cluster.certificates import own_certificate

_COOKIE_PREFIX: Final = b"penncloud_"


def with_own_tls(environment: Environment, role: Lb, site: ClientSite) -> Any:
    """Return the factory for a port without a public certificate. Raises ConfigurationError."""
    certificate = own_certificate(environment, role)
    if certificate is None:
        return site
    return SharedPort(site, over_tls(environment.reactor, certificate, site))


class BalancerSite(ClientSite):
    """A site that answers unencrypted requests from other machines itself. Raises ConfigurationError."""

    def __init__(
        self, root: Any, role: Lb, reactor: Any, connections: ConnectionTable[ClientChannel]
    ) -> None:
        super().__init__(root, reactor=reactor, connections=connections)
        self._role = role
        self._trusted_proxies = TrustedProxies(role.trusted_proxies)

    def protocol(self) -> ClientChannel:  # type: ignore[override]
        role = self._role
        if not role.turn_port or is_loopback(role.host):
            return super().protocol()
        return SharedChannel((local_address(role.host), role.turn_port))

    def create_request(self, channel: ClientChannel, head: Head) -> ClientRequest:
        if needs_encryption(channel, head) and channel.address not in self._trusted_proxies:
            return _UnencryptedRequest(channel, head, self._role)
        return self.create_accepted_request(channel, head)

    def create_accepted_request(self, channel: ClientChannel, head: Head) -> ClientRequest:
        return BodilessRequest(channel, head)


class _UnencryptedRequest(BodilessRequest):
    """Sends a browser to HTTPS. Programs get an error, or they would keep sending their secrets here."""

    def __init__(self, channel: ClientChannel, head: Head, role: Lb) -> None:
        super().__init__(channel, head)
        self._role = role

    def process(self) -> None:
        self.setHeader(b"cache-control", b"no-store")
        try:
            body = self._answer()
        except BadRequest as error:
            body = error_page(self, 400, tr("Bad request"), as_sentence(message_of(error)))
        self.setHeader(b"content-length", b"%d" % len(body))
        self.write(body)
        self.finish()

    def _answer(self) -> bytes:
        title = tr("This connection is not encrypted")
        if shows_proxy(self.head):
            text = tr(
                "If a proxy at {address} encrypts the connections of users, an administrator has to"
                " add that address to trusted_proxies in [lb].",
                address=self.channel.address,
            )
            return error_page(self, 403, title, text)
        origin = self._https_origin()
        # A browser has these from a login without TLS, and would send them here again.
        for name in self.head.cookies:
            if name.startswith(_COOKIE_PREFIX):
                self.addCookie(name, b"", path=b"/", max_age="0")
        if self.method not in (b"GET", b"HEAD") or self.head.first(b"Authorization"):
            return error_page(self, 403, title, tr("Please use {url} instead.", url=origin))
        return redirect(self, 307, origin.encode() + origin_form(self.uri))

    def _https_origin(self) -> str:
        """Return the origin of the HTTPS port, under the name that the client uses. Raises BadRequest.

        The balancer may not know that name. A forged one affects only this response, which is not cached.
        """
        requested_host(self.head)
        asked = PublicAddress.of("http://" + self.head.first(b"Host").decode("ascii"))
        if asked is None:
            raise BadRequest(tr("the Host header is not a valid host name"))
        is_plain_port = self.channel.getHost().port == self._role.plain_port
        port = self._role.port if is_plain_port else asked.port
        return PublicAddress("https", asked.host, port).origin
