"""An empty name or an omitted argument gives no right. Commands and jobs act as `SYSTEM`."""

import re
from pathlib import Path

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

import penncloud
from penncloud.services.base.locks import Lock, ReadOnlyLocks
from penncloud.services.base.rights import SYSTEM, Edit, NotAllowed
from penncloud.services.calendars.calendars import ROOMS
from penncloud.services.chat.access import unchecked_access
from penncloud.services.chat.model import NoSuchChannel
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.files.home.places import Place
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.identity.accounts import InvalidLink, NoSuchAccount
from penncloud.services.identity.invitations import InvalidInvitation
from penncloud.services.identity.logins.app_passwords import NewAppPassword
from penncloud.services.identity.logins.requesters import AccessChanged
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.mail.sharing.shared_mailboxes import NoSuchMailbox
from tests.services.rights_case import RightsCase


class ChatTests(RightsCase):
    async def setUp(self):
        await super().setUp()
        self.channels = self.cloud.chat.channels
        self.news = await self.channels.create(SYSTEM, "news", members=["alice"])
        await self.channels.create("alice", "hiring", is_private=True)

    async def test_empty_name_finds_no_channel(self):
        direct = await self.channels.direct("alice", ["bob"])
        for name in ("general", "news", "hiring", direct.channel.id):
            await self.refuses(NoSuchChannel, self.channels.open("", name))
        self.assertEqual(await self.channels.browse(""), ([], ""))

    async def test_empty_name_creates_and_manages_no_channel(self):
        await self.refuses(NoSuchAccount, self.channels.create("", "other"))
        access = unchecked_access(self.world.table, self.news.channel, "")
        self.assertFalse(await access.may_manage())

    async def test_system_manages_a_private_channel_and_its_name_does_not(self):
        self.assertTrue(await (await self.channels.open(SYSTEM, "hiring")).may_manage())
        for name in (SYSTEM.name, str(SYSTEM)):
            await self.refuses(NoSuchChannel, self.channels.open(name, "hiring"))

    async def test_administrator_manages_only_if_the_request_allows_it(self):
        access = await self.channels.open("admin", "news")
        self.assertFalse(await access.may_manage())
        self.assertTrue(await evolve(access, may_administer=True).may_manage())


class OwnerTests(RightsCase):
    async def test_empty_name_opens_no_calendar(self):
        await self.groups.update("lab", has_calendar=True)
        await self.cloud.calendars.create(ROOMS, "Hall", name="hall")
        for key in ("default", "~default", "alice~default", "lab~default", f"{ROOMS}~hall"):
            await self.refuses(NoSuchCollection, self.cloud.calendars.open("", key))

    async def test_empty_name_opens_no_mailbox(self):
        await self.groups.update("lab", has_mailbox=True)
        for owner in ("", "alice", "lab"):
            await self.refuses(NoSuchMailbox, self.cloud.mail.shared.open(owner, ""))

    def test_folder_without_a_stated_right_is_read_only(self):
        self.assertRaises(NotAllowed, Place(self.cloud.files.tree("alice"), ROOT).require, Edit)

    async def test_locks_without_a_stated_right_are_read_only(self):
        lock = Lock("token", (), True, False, "", self.cloud.environment.now() + 60)
        await self.refuses(ReadOnlyLocks, self.cloud.files.trees.locks("alice").add(lock))


class WayInTests(RightsCase):
    async def test_request_without_a_login_adds_no_way_in(self):
        for requester in (None, "", Session("bob")):
            adding = self.cloud.credential_issuer.add(
                self.cloud.authenticator.app_passwords, "bob", NewAppPassword("Phone"), requester
            )
            await self.refuses(AccessChanged, adding)

    async def test_links_of_nobody_or_of_a_missing_account_do_not_work(self):
        for creator in ("", " ", "gone"):
            token = await self.accounts.create_reset_token("bob", creator)
            await self.refuses(InvalidLink, self.accounts.check_reset_token("bob", token))
            token = await self.cloud.invitations.create(creator)
            await self.refuses(InvalidInvitation, self.cloud.invitations.check(token))

    async def test_links_of_commands_and_of_the_recovery_work_with_the_cells_of_0_5(self):
        for creator, stored in (("root (command line)",) * 2, (SYSTEM, "")):
            token = await self.accounts.create_reset_token("bob", creator)
            link, _ = await self.accounts.check_reset_token("bob", token)
            self.assertEqual((link.creator, link.authority), (stored, ""))


class SignatureTests(SynchronousTestCase):
    def test_no_actor_or_requester_has_a_default(self):
        default = re.compile(r"\w+: (?:Actor|Requester)\b[\w |]* = .*")
        for path in Path(penncloud.__file__).parent.rglob("*.py"):
            if "Actor" in (source := path.read_text()) or "Requester" in source:
                self.assertEqual(default.findall(source), [], path)
