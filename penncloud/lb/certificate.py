"""Gets the public certificate from the frontends, because load balancers do not use the store."""

from __future__ import annotations

from typing import Any, Final

import msgspec
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.web._newclient import Request
from twisted.web.client import readBody
from twisted.web.http_headers import Headers

from penncloud.lb.frontends import FrontendConnections, Frontends
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.endpoints import address_text
from penncloud.rpc.registration import CERTIFICATE_PATH
from penncloud.services.cluster.certificates import PublicCertificate

_TIMEOUT_S: Final = 10.0


class CertificateUnavailable(PennCloudError):
    """No frontend has returned the certificate."""


class CertificateClient:
    def __init__(self, environment: Environment, frontends: Frontends) -> None:
        self._clock = environment.reactor
        self._frontends = frontends
        self._connections = FrontendConnections(environment)

    async def fetch(self) -> PublicCertificate | None:
        """Return the certificate of the cloud, if there is one. Raises CertificateUnavailable."""
        frontend = self._frontends.next()
        if frontend is None:
            raise CertificateUnavailable(self._frontends.unavailable_reason())
        headers = {
            "host": [address_text(frontend.host, frontend.port)],
            "accept": ["application/json"],
            "authorization": [f"Bearer {frontend.proxy_token}"],
        }
        request: Any = Request(b"GET", CERTIFICATE_PATH.encode(), Headers(headers), None)

        async def get() -> tuple[int, bytes]:
            connection = await self._connections.connect(frontend, reuse=False)
            response = await connection.request(request)
            return response.code, await readBody(response)

        try:
            status, body = await Deferred.fromCoroutine(get()).addTimeout(_TIMEOUT_S, self._clock)
        except CancelledError:
            raise
        except Exception as error:  # Endpoints fail in many ways.
            reason = "no response" if isinstance(error, DeferredTimeout) else repr(error)
            raise CertificateUnavailable(f"{frontend.id}: {reason}") from error
        if status != 200:
            text = body.decode("utf-8", "replace")
            raise CertificateUnavailable(f"{frontend.id}: status {status}: {text}")
        try:
            return msgspec.json.decode(body, type=PublicCertificate | None)
        except msgspec.MsgspecError as error:
            raise CertificateUnavailable(f"{frontend.id}: {error}") from error
