"""All private names of dns-lexicon that we use. Check them before allowing a newer version.

The public `Client` does not serve: it cannot send other requests than its own for records, and it looks for
the zone in DNS or in a downloaded list of suffixes, even if it is told the zone.
"""

from __future__ import annotations

from importlib import import_module
from typing import Any


class Api:
    """Sends API requests for one zone through dns-lexicon. Creating it logs in and finds the zone."""

    def __init__(self, module: str, options: dict[str, str], zone: str) -> None:
        settings = {"provider_name": module, "domain": zone, module: options}
        config = import_module("lexicon.config").ConfigResolver().with_dict(settings)
        provider = import_module(f"lexicon._private.providers.{module}").Provider(config)
        provider.authenticate()
        if module == "hetzner":
            provider = provider._hetzner_impl
        self._provider = provider
        self.zone_id = provider.domain_id
        # These take a path, and a query or a body. They return the decoded JSON.
        self.get = provider._get
        self.post = provider._post
        self.put = provider._put
        self.patch = provider._patch
        self.delete = provider._delete

    def hetzner_zone(self, name: str) -> Any:
        return self._provider._fetch_zone(name)

    def hetzner_action(self, action_id: int) -> Any:
        return self._provider._get_action(action_id)

    def google_sets(self) -> Any:
        return self._provider._get_rrsets([])

    @property
    def route53_client(self) -> Any:
        return self._provider.r53_client

    def powerdns_sets(self) -> Any:
        """Return the record sets of a PowerDNS zone, which are cached until `forget_powerdns_sets`."""
        return self._provider.zone_data()["rrsets"]

    def forget_powerdns_sets(self) -> None:
        self._provider._zone_data = None

    def notify_powerdns_secondaries(self) -> None:
        self._provider.notify_slaves()
