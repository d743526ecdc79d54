"""Gets the public certificate from the frontends, because load balancers do not use the store."""

from __future__ import annotations

from typing import Final

import msgspec
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout

from penncloud.lb.connections import ConnectionEnded, FrontendConnections
from penncloud.lb.rotation import Frontends
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.stored import decode_json
from penncloud.rpc.endpoints import address_text
from penncloud.rpc.registration import CERTIFICATE_PATH
from penncloud.services.cluster.certificates import (
    MAX_STARTUP_WAIT_S,
    LocalCertificateReader,
    PublicCertificate,
)

_TIMEOUT_S: Final = 10.0
# Time for which a new balancer insists on a frontend that serves. Meanwhile, its clients wait for the
# certificate instead of getting an error page.
_FRONTEND_WAIT_S: Final = MAX_STARTUP_WAIT_S / 2


class CertificateUnavailable(PennCloudError):
    """No frontend has returned the certificate."""


class CertificateClient:
    def __init__(self, environment: Environment, frontends: Frontends, machine: str = "") -> None:
        self._clock = environment.reactor
        self._created_s = self._clock.seconds()
        self._local_servers = environment.local_servers
        self._frontends = frontends
        self._connections = FrontendConnections(environment, machine)

    async def fetch(self) -> PublicCertificate | None:
        """Return the certificate of the cloud, if any. Raises CertificateUnavailable, Unavailable."""
        frontend = self._frontends.next_running()
        if frontend is None:
            return await self._read_locally()
        headers = [
            (b"host", address_text(frontend.host, frontend.port).encode()),
            (b"accept", b"application/json"),
            (b"authorization", f"Bearer {frontend.proxy_token}".encode()),
            (b"connection", b"close"),
        ]

        async def get() -> tuple[int, bytes]:
            pieces: list[bytes] = []
            connection = await self._connections.connect(frontend, can_repeat=True)
            path = CERTIFICATE_PATH.encode()
            response = await connection.request(b"GET", path, headers, 0, pieces.append)
            if not await response.is_whole:
                raise ConnectionEnded("the response is incomplete")
            return response.code, b"".join(pieces)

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
            certificate: PublicCertificate | None = decode_json(body, PublicCertificate | None)
            return certificate
        except msgspec.MsgspecError as error:
            raise CertificateUnavailable(f"{frontend.id}: {error}") from error

    async def _read_locally(self) -> PublicCertificate | None:
        """Ask a frontend in this process that does not serve yet, because its workers are still starting."""
        has_waited = self._clock.seconds() - self._created_s >= _FRONTEND_WAIT_S
        if has_waited and self._local_servers is not None:
            for reader in self._local_servers.all(LocalCertificateReader):
                return await reader.read()
        raise CertificateUnavailable(self._frontends.unavailable_reason())
