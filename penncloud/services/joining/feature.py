"""Declares the feature for sign-ups, imports of people, and password reset links."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence

from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, json_file
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.common import Common
from penncloud.services.joining.first_steps import FirstSteps
from penncloud.services.joining.guests import END_GUEST, GuestAdministration
from penncloud.services.joining.imports import Imports
from penncloud.services.joining.plans import INVITED_ADDRESSES, InvitedAddresses
from penncloud.services.joining.recovery import Recovery
from penncloud.services.joining.renewals import RENEWAL, Renewals
from penncloud.services.joining.sign_ups import SignUps
from penncloud.services.mail.feature import MailFeature


class JoiningFeature(Feature):
    """The onboarding feature: sign-ups, imports of people, and links for choosing a password."""

    name = "joining"
    needs = ("mail",)
    rows = (INVITED_ADDRESSES,)

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self.addresses = InvitedAddresses(common.table)
        mail = common.feature(MailFeature)
        self.imports = Imports(common, mail)
        self.sign_ups = SignUps(common)
        self.recovery = Recovery(common, mail)
        common.credential_issuer.listeners.append(self.recovery.warn)
        self.first_steps = FirstSteps(common)
        self.guests = GuestAdministration(common, self.imports)
        self._renewals = Renewals(common, self.imports)

    def offers(self) -> Sequence[object]:
        return (self.first_steps,)

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {END_GUEST: self.guests.finish, RENEWAL: self._renewals.run}

    async def end_administration(self, user: str) -> Mapping[str, int]:
        await self._renewals.request(user)
        return {}

    async def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        if not action.is_group:
            async for each in self._renewals.consequences(action):
                yield each

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        if address := await self.addresses.address_of(owner):
            yield json_file("invitation.json", {"address": address})

    def inheritance(self) -> Inheritance:
        return Inheritance()

    async def delete(self, owner: str) -> None:
        await self.addresses.set(owner, "")
