"""The metric with the expiry times of a server's certificates. The files are reread for each scrape."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from attrs import frozen
from cryptography import x509
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from penncloud.platform.tls import Credentials


@frozen(eq=False)
class CertificateMetrics(Collector):
    """Collects certificate expiry times. `public` is the path of the certificate for clients, or ""."""

    _credentials: Credentials | None
    _public: str

    def collect(self) -> Iterator[Metric]:
        expiry = GaugeMetricFamily(
            "penncloud_certificate_expiry_seconds",
            "End of a certificate in the files of this server, in Unix time.",
            labels=["kind"],
        )
        ends = {"public": _ends(self._public)[:1]} if self._public else {}
        if self._credentials is not None:
            ends["server"] = _ends(self._credentials.certificate)[:1]
            # While an authority is replaced, the file has both.
            ends["authority"] = _ends(self._credentials.ca)
        for kind, times in ends.items():
            if times:
                expiry.add_metric([kind], max(times))
        yield expiry


def _ends(path: str) -> list[float]:
    try:
        certificates = x509.load_pem_x509_certificates(Path(path).read_bytes())
    except OSError, ValueError:
        return []  # The server goes on with what it has loaded, and logs the error.
    return [each.not_valid_after_utc.timestamp() for each in certificates]
