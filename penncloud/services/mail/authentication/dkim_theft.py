"""Revokes the DKIM keys on a stolen disk. A thief can sign with a key while its record is in DNS."""

from __future__ import annotations

from collections.abc import AsyncIterator

from attrs import frozen

from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.platform.i18n import tr
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.common import Common
from penncloud.services.mail.authentication.dkim_keys import DkimKeys


@frozen
class DkimSecrets:
    _common: Common

    def all(self) -> list[Secret]:
        return [
            Secret(
                "dkim-keys",
                tr("the DKIM keys"),
                self._stored,
                lambda held: self._keys(held.holder).revoke(held.value),
            ),
            Secret(
                "dkim-records",
                tr("DKIM keys that may still be in DNS"),
                self._published,
                remedy=tr(
                    "unless the cloud manages its DNS records, delete these and all older DKIM "
                    "records of the cloud, and add those that `penncloud mail dns` shows"
                ),
            ),
        ]

    def _keys(self, domain: str) -> DkimKeys:
        dns = self._common.outside.dns or DnsClient(None)
        return DkimKeys(self._common.table, self._common.environment, dns, domain)

    async def _stored(self) -> AsyncIterator[StoredSecret]:
        for domain in self._common.cluster.domains:
            for selector in await self._keys(domain).selectors():
                yield StoredSecret(selector, domain)

    async def _published(self) -> AsyncIterator[StoredSecret]:
        # A domain without a dot is not public.
        for keys in (self._keys(each) for each in self._common.cluster.domains if "." in each):
            stored = await keys.selectors()
            for selector in (*stored, *(await keys.revoked()).selectors):
                name = f"{selector}._domainkey.{keys.domain}"
                if selector in stored or not await self._is_withdrawn(keys, name):
                    yield StoredSecret(selector, name)

    async def _is_withdrawn(self, keys: DkimKeys, name: str) -> bool:
        """Return whether a stolen key has been removed from DNS.

        Only a name server that has the new key counts. Another may have a private copy of the zone.
        """
        try:
            if self._common.outside.dns is None or await keys.find_published() is None:
                return False
            tags = "".join(";".join(await keys.dns.texts(name)).split()).split(";")
        except LookupFailed:
            return False
        return not any(each.startswith("p=") and each != "p=" for each in tags)
