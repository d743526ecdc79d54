"""The declaration of imports of people."""

from __future__ import annotations

from collections.abc import AsyncIterator

from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, json_file
from penncloud.services.common import Common
from penncloud.services.joining.imports import Imports
from penncloud.services.joining.invited_addresses import INVITED_ADDRESSES, InvitedAddresses
from penncloud.services.mail.feature import MailFeature


class JoiningFeature(Feature):
    """Lists of people that administrators import."""

    name = "joining"
    rows = (INVITED_ADDRESSES,)

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self.addresses = InvitedAddresses(common.table)
        self.imports = Imports(common, common.feature(MailFeature).notices.send)

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        if address := await self.addresses.address_of(owner):
            yield json_file("invitation.json", {"address": address})

    def inheritance(self) -> Inheritance:
        return Inheritance()

    async def delete(self, owner: str) -> None:
        await self.addresses.set(owner, "")
