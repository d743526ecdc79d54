"""The preview of an action agrees with what the action changes, as the real access checks see it."""

from __future__ import annotations

import random
from math import inf

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import current_username
from penncloud.services.applications.access import find_standing
from penncloud.services.applications.clients import ClientSettings
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.base.consequences import Action, collect, ignore_found
from penncloud.services.base.rights import SYSTEM, Right
from penncloud.services.calendars.calendars import ROOMS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.links import LINK_MAKER
from penncloud.services.files.home.team_folders import top_folder_id
from penncloud.services.formats.addresses import Address, NamedAddress
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.questions import Design, Question
from penncloud.services.identity.administration import OwnAccount
from penncloud.services.identity.grants import link_maker
from penncloud.services.identity.groups import NoSuchGroup
from penncloud.services.leaving.deletions import DeletionRefused
from penncloud.services.mail.addresses.disabled_users import BadForward
from penncloud.services.mail.list_feature import ListsFeature
from penncloud.services.mail.message.compose import OutgoingMessage
from penncloud.services.mail.other_accounts import rows as other
from penncloud.services.mail.other_accounts.feature import OtherAccountsFeature
from penncloud.services.mail.sending.sending import Recipients
from tests.services.calendars.invitations import vcalendar, vevent
from tests.services.leaving_world import LeavingWorld
from tests.tiers import sample

USERS = ("ann", "bob", "cy", "dan")
GROUPS = ("lab", "board", "office")
ALIASES = ("treasurer", "info", "help", "postmaster")
ACTIONS = (
    Action("delete", "ann"),
    Action("delete", "ann", new_owner="heir"),
    Action("disable", "ann"),
    Action("disable", "ann", mail="keep"),
    Action("disable", "ann", mail="forward", forward_to="board"),
    Action("disable", "ann", mail="forward", forward_to="a@outside.test"),
    Action("delete", "lab", is_group=True),
    Action("delete", "lab", is_group=True, new_owner="heir"),
    Action.removal("lab", ["ann", "bob"]),
)
# The kinds whose consequences `usable` checks.
USED_KINDS = ("list", "application", "channel", "other_mail_account")
SEND_AFTER_S = 3600


async def works(check):
    try:
        return await check is not None
    except PennCloudError:
        return False


class RandomWorld(LeavingWorld):
    """Users and groups with random members, aliases and shares. `ann` and `lab` have one of everything."""

    async def build(self, seed):
        self.chance, cloud = random.Random(seed), self.cloud
        self.files, self.calendars, self.links, self.webhooks, self.forms = {}, {}, {}, {}, {}
        self.guests, self.new_names = {}, []
        await cloud.settings.set_up_new_cloud()
        await cloud.accounts.create("admin", "correct horse", reserved_names=True)
        for name in (*USERS, "heir", "away"):
            await cloud.accounts.create_without_password(name)
        for name in GROUPS:
            await self._add_group(name)
        for name in (*ALIASES, *self.some(["*"], 0)):
            await cloud.mail.aliases.put(name, self.some((*USERS, *GROUPS, "away"), 1, 2))
        target = self.chance.choice(("ann", "lab", "bob"))
        await cloud.mail.disabled_users.disable(
            "admin", Action("disable", "away", mail="forward", forward_to=target)
        )
        for owner in ("ann", "cy", "lab"):
            await self._add_files(owner)
        for user in ("ann", "cy"):
            await self._add_personal(user)
            await self._add_mail(user)
            await self._add_guest(user)
            channel = await cloud.chat.channels.create(user, f"of-{user}")
            await cloud.chat.channels.add(channel, self.some(("bob", "dan"), 0, 2))
        await self._add_inherited_links()
        settings = ClientSettings("Wiki", ("https://wiki.test/back",))
        other_groups = self.some(GROUPS[1:], 0)
        # In the first world, which the first tier uses, only the group lab admits to the application.
        admitted = ["lab", *other_groups] if seed else ["lab"]
        await cloud.feature(ApplicationsFeature).clients.add("admin", settings, admitted)
        for _, roster in await self.rosters():
            await roster.follow_group()
        if self.chance.random() < 0.5 or not seed:
            self.new_names.append(await cloud.renaming.rename("admin", "ann", "anna"))
        access = await cloud.chat.channels.open("ann", "lab")
        hook, token = await cloud.chat.webhooks.create(access, "CI", actor="ann", requester=SYSTEM)
        self.webhooks[hook.id] = token

    def some(self, choices, least, most=1):
        return self.chance.sample(choices, self.chance.randint(least, most))

    async def _add_group(self, name):
        is_lab = name == "lab"
        members = {
            *self.some(USERS, 1, 2),
            *{"lab": ["ann", "cy"], "office": ["ann"]}.get(name, []),
        }
        await self.cloud.groups.create(name, members=members)
        await self.cloud.groups.update(
            name,
            managers=self.some(sorted(members), 1),
            has_folder=is_lab,
            has_channel=is_lab,
            has_calendar=is_lab,
            has_mailbox=self.chance.random() < 0.2,
            is_list=self.chance.random() < 0.2 or name == "office",
        )

    async def _add_files(self, owner):
        files, maker = self.cloud.files, "ann" if owner == "lab" else ""
        folder = await top_folder_id(files.as_owner(owner))
        entry = await self.upload(owner, f"{owner}.txt", b"text", folder)
        self.files[entry.id] = owner
        for grantee in self.some([x for x in (*USERS, *GROUPS) if x != owner], 2, 3):
            await files.shares(owner).share(
                entry, grantee, can_edit=False, is_group=grantee in GROUPS
            )
        link = await files.shares(owner).create_link(entry, creator=maker)
        self.links[f"/s/{link.token}"] = lambda: files.open_link(link.token)

    async def _add_personal(self, user):
        cloud = self.cloud
        sharing, forms = cloud.feature(CalendarsFeature).sharing, cloud.feature(FormsFeature).forms
        view = await cloud.calendars.open(user, "default")
        people = f"ORGANIZER:mailto:{user}@penncloud", "ATTENDEE:mailto:dan@penncloud"
        await cloud.feature(CalendarsFeature).scheduling.rooms.put("admin", user)
        people += (f"ATTENDEE;CUTYPE=ROOM:mailto:room+{user}@penncloud",)
        await view.put(f"{user}.ics", CalendarObject(vcalendar(vevent(*people, uid=user)).encode()))
        await sharing.share(view, self.some(("bob", "dan", *GROUPS), 1, 2), "read", is_command=True)
        self.calendars[user] = (await cloud.calendars.as_owner(user)).collection.id
        path = (await sharing.set_link(await cloud.calendars.open(user, "default"), "read")).path
        self.links[path] = lambda: sharing.open_link(user, path.rpartition("/")[2])
        design = Design("Lunch", (Question("text", "What?"),), is_public=True)
        form = (await forms.create(user, design)).form
        self.links[f"/forms/{form.address}"] = lambda: forms.find(None, form.address)
        self.forms[form.id] = lambda: forms.find("admin", form.id)
        await cloud.api_tokens.create(user, "CI", ["files"], actor=user, requester=SYSTEM)

    async def _add_mail(self, user):
        """Add a scheduled message, and an account at another provider."""
        cloud, to = self.cloud, (NamedAddress("", "admin@penncloud"),)
        now, sender = self.environment.now(), NamedAddress("", f"{user}@penncloud")
        message = OutgoingMessage(
            sender=sender, to=to, subject=user, text="", date=now, message_id=""
        )
        recipients = Recipients(to, (), (), (Address("admin", "penncloud"),))
        await cloud.mail.scheduling.schedule(
            user, user, "", recipients, message, send_at=now + SEND_AFTER_S, requester=SYSTEM
        )
        server = other.MailServer("uni.test", 1)
        account = other.OtherAccount(
            address=f"{user}@uni.test",
            servers=other.AccountServers(user, server, server),
            login=other.SealedLogin(user, b"", False, now),
            label="uni",
            position=other.FetchPosition(1, 0, now),
            checked=now,
        )
        await other.ACCOUNT_ROWS.open(self.table, user).put(other.ACCOUNTS[account.id], account)

    async def _add_guest(self, user):
        guest = await self.cloud.guests.invite(user, f"guest-of-{user}@outside.test")
        entry = await self.upload(user, "for the guest.txt", b"text")
        await self.cloud.files.shares(user).share(entry, guest.name, can_edit=False)
        self.files[entry.id], self.guests[guest.name] = user, (guest.address, user)

    async def _add_inherited_links(self):
        """Add links of `lab` that depend on a member who is not recorded as their creator."""
        files, sharing = self.cloud.files, self.cloud.feature(CalendarsFeature).sharing
        entry = await self.upload(
            "lab", "wide.txt", b"x", await top_folder_id(files.as_owner("lab"))
        )
        link = await files.shares("lab").create_link(entry, creator="cy")
        opener = await link_maker(self.table, "ann", self.environment.now())
        await files.shares("lab").change_link(replace(link, opened_by=(opener,)))
        self.links[f"/s/{link.token}"] = lambda: files.open_link(link.token)
        view = await self.cloud.calendars.as_owner("lab")
        path = (await sharing.set_link(view, "read")).path
        properties = dict((await view.refresh()).properties)
        del properties[LINK_MAKER]
        await view.configure(properties=properties)
        self.links[path] = lambda: sharing.open_link("lab", path.rpartition("/")[2])

    async def rosters(self):
        subscriptions = self.cloud.feature(ListsFeature).subscriptions
        names = [each.name for each in await self.cloud.groups.all() if each.is_list]
        return [(name, subscriptions.roster(await subscriptions.open(name))) for name in names]

    async def usable(self):
        """Return kind, subject and user of what the enabled users can use now."""
        cloud, found = self.cloud, set()
        for user in [x for x in USERS if await cloud.mail.addresses.is_enabled(x)]:
            for name, roster in await self.rosters():
                if await roster.find(f"{user}@penncloud"):
                    found.add(("list", name, user))
            for client in await cloud.feature(ApplicationsFeature).clients.all():
                if (await find_standing(cloud, user)).may_use(client):
                    found.add(("application", f"{client.id}/{user}", user))
            if await works(cloud.chat.channels.open(user, "lab")):
                found.add(("channel", "lab", user))
        for user in USERS:
            for account in await cloud.feature(OtherAccountsFeature).store.addresses_of(user):
                found.update(("other_mail_account", each, user) for each in account.addresses)
        return found

    async def channel_managers(self):
        found = {}
        for name in ("of-ann", "of-cy"):
            managers = (await self.cloud.chat.channels.open(SYSTEM, name)).channel.managers
            found[name] = {x for x in managers if await self.cloud.mail.addresses.is_enabled(x)}
        return found

    async def booked_rooms(self):
        return {
            f"room+{view.collection.name}@penncloud"
            for view in await self.cloud.calendars.owned_by(ROOMS)
            if [each async for each in view.between(0, inf)]
        }

    async def send_scheduled(self):
        """Let the time of the scheduled messages come, and return the users whose messages arrive."""
        self.clock.advance(SEND_AFTER_S + 1)
        for user in ("ann", "cy"):
            if await self.cloud.accounts.exists(user):
                await self.cloud.mail.scheduling.send_due(user)
        messages, _ = await self.cloud.mail.mailbox("admin").page("inbox")
        return {each.entry.subject for each in messages}

    async def act(self, action):
        cloud = self.cloud
        if action.verb == "delete":
            start = cloud.deletions.start_group if action.is_group else cloud.deletions.start
            await start(action.name, action.new_owner, actor="admin", erase_now=True)
            await cloud.deletions.complete(action.name)
        elif action.verb == "disable":
            await cloud.mail.disabled_users.disable("admin", action)
        else:
            await cloud.user_admin.remove_members("admin", action.name, action.members)

    async def addresses(self):
        found = {}
        for name in (*USERS, *GROUPS, *ALIASES, *self.new_names, "away", "heir", "*"):
            to = await self.cloud.mail.addresses.resolve(Address(name, "penncloud"))
            receivers = {*to.owners, *to.outside, *(each.group.name for each in to.lists)}
            found[f"{name}@penncloud"] = receivers, to.is_only_kept
        return found

    async def working(self):
        """Return what works now, as the kinds and subjects of consequences."""
        cloud, found = self.cloud, set()
        for kind, checks in (("link", self.links), ("form", self.forms)):
            found |= {(kind, key) for key, check in checks.items() if await works(check())}
        for id_, token in self.webhooks.items():
            if await works(cloud.chat.webhooks.verify(token)):
                found.add(("webhook", id_))
        for user in USERS:
            found |= {("token", each) for each in await cloud.api_tokens.held(user)}
        for group in await cloud.groups.all():
            found |= {("membership", f"{group.name}/{user}") for user in group.members}
            if any([await cloud.mail.addresses.is_enabled(x) for x in group.members]):
                found.add(("group", group.name))
            if any([await cloud.mail.addresses.is_enabled(x) for x in group.managers]):
                found.add(("manager", group.name))
        async for item in (await cloud.calendars.as_owner("dan")).between(0, inf):
            if item.content.main.word("STATUS") != "CANCELLED":
                found.add(("meeting", item.uid))
        return found

    async def readers(self):
        """Return feature, original owner, item and reader of all that can be read, also at the heir."""
        right, found = self.cloud.grants.right, set()
        inherited = await self.cloud.calendars.owned_by("heir")
        for user in [*[x for x in USERS if await self.cloud.accounts.exists(x)], *self.guests]:
            for item, owner in self.files.items():
                if max([await right("files", x, item, user) for x in (owner, "heir")]) > Right.NONE:
                    found.add(("files", owner, item, user))
            for owner, item in self.calendars.items():
                copies = [("heir", x.collection.id) for x in inherited if owner in x.title]
                if any([await right("calendars", *x, user) for x in ((owner, item), *copies)]):
                    found.add(("calendars", owner, item, user))
        return found


class AgreementTests(SynchronousTestCase):
    def test_the_preview_has_all_that_changes_and_nothing_else(self):
        seen = set()
        for seed in sample(range(8), every=8):
            for action in sample(ACTIONS, every=4):
                world = RandomWorld(seed=seed)
                world.run(world.build(seed))
                seen |= world.run(self.compare(world, action, f"{action}, seed {seed}"))
        expected = {"address", "share", "link", "form", "webhook", "token", "membership", "meeting"}
        expected |= {*USED_KINDS, "guest", "room", "scheduled_mail"}
        self.assertLessEqual(expected, seen)

    async def compare(self, world, action, case):
        addresses, working = await world.addresses(), await world.working()
        readers, usable = await world.readers(), await world.usable()
        managers, rooms = await world.channel_managers(), await world.booked_rooms()
        members = {each.name: each.members for each in await world.cloud.groups.all()}
        version = world.table.version
        preview = (await world.cloud.previews.of(action, actor="admin")).consequences
        self.assertEqual(world.table.version, version, f"the preview has written: {case}")
        await world.act(action)

        after = await world.addresses()
        changed = {
            x: "change" if after[x][0] else "loss" for x in after if after[x] != addresses[x]
        }
        told = {x.subject: x.effect for x in preview if x.kind == "address"}
        self.assertEqual(told, changed, case)

        losses = {(each.kind, each.subject) for each in preview if each.effect == "loss"}
        ended = working - await world.working()
        # A group that is deleted or has no member is not also said to have no manager.
        gone = {name for kind, name in ended if kind == "group"}
        ended -= {("manager", x) for x in gone} | {("group", x) for x in gone if action.deletes(x)}
        kinds = {kind for kind, _ in working}
        self.assertEqual({x for x in losses if x[0] in kinds}, ended, case)

        remaining = await world.readers()
        self.compare_shares(action, preview, members, readers - remaining, remaining)

        def told_of(*kinds):
            return {(x.kind, x.subject, x.effect) for x in preview if x.kind in kinds}

        expected = {
            (kind, subject, "loss")
            for kind, subject, user in usable - await world.usable()
            # The end of the login says the rest.
            if user != action.name or kind in ("list", "other_mail_account")
        }
        for name, now in (await world.channel_managers()).items():
            if now != managers[name]:
                expected.add(("channel", name, "change" if now else "loss"))
        # What applications keep of a user is outside the cloud.
        known = told_of(*USED_KINDS) - {("application", action.name, "unknown")}
        self.assertEqual(known, expected, case)
        freed = {("room", x, "change") for x in rooms - await world.booked_rooms()}
        self.assertEqual(told_of("room"), freed, case)
        staying = {
            ("guest", address, "change")
            for name, (address, inviter) in world.guests.items()
            if inviter == action.name and await find_standing(world.cloud, name)
        }
        self.assertEqual(told_of("guest"), staying, case)
        unsent = {
            ("scheduled_mail", x, "loss") for x in {"ann", "cy"} - await world.send_scheduled()
        }
        self.assertEqual(told_of("scheduled_mail"), unsent, case)
        return {each.kind for each in preview}

    def compare_shares(self, action, preview, members, lost, remaining):
        left = {tuple(x.subject.split("/")) for x in preview if x.kind == "membership"}
        announced = set()
        for each in (x for x in preview if x.kind in ("share", "received_share")):
            feature, owner, item, grantee = each.subject.split("/")
            users = set(members.get(grantee, [grantee])) - {action.name}
            readers = {(feature, owner, item, user) for user in users}
            if each.effect == "change":
                self.assertLessEqual(readers, remaining, each.text)
                continue
            announced |= readers
            if grantee != action.name:  # Members of a deleted group can have shares of their own.
                self.assertFalse(readers & remaining, each.text)
        for reader in lost - announced:
            _, owner, _, user = reader
            self.assertTrue(action.deletes(user) or (owner, user) in left, f"{action}: {reader}")


class RenamedUserTests(SynchronousTestCase):
    def test_texts_have_the_current_name(self):
        world = LeavingWorld()
        world.run(world.fill())
        world.run(world.cloud.renaming.rename("admin", "leavy", "fresh"))
        self.addCleanup(current_username.reset, current_username.set(world.cloud.renamed.username))
        preview = world.run(world.cloud.previews.of(Action("delete", "leavy"), actor="admin"))
        texts = [each.text for each in preview.consequences]
        self.assertEqual(
            [x for x in texts if "leavy" in x], ["Mail to leavy@penncloud is rejected."]
        )
        self.assertIn("Mail to fresh@penncloud is rejected.", texts)


class CalendarShareTests(SynchronousTestCase):
    def test_whoever_can_read_the_events_keeps_the_busy_times(self):
        world = LeavingWorld()
        cloud, feature = world.cloud, world.cloud.feature(CalendarsFeature)
        world.run(world.add_users())
        world.run(cloud.groups.create("club", members=["leavy", "other"]))
        view = world.run(cloud.calendars.as_owner("heir"))
        world.run(feature.sharing.share(view, ["club"], "busy"))
        world.run(feature.sharing.share(view, ["other"], "read"))
        consequences = feature.consequences(Action.removal("club", ["leavy", "other"]))
        found = world.run(collect([consequences], ignore_found))
        self.assertEqual([each.subject.rpartition("/")[2] for each in found], ["leavy"])


class RefusalTests(SynchronousTestCase):
    def test_the_preview_raises_what_the_action_raises(self):
        world = LeavingWorld()
        world.run(world.add_users())
        for action, error in (
            (Action("delete", "admin"), DeletionRefused),
            (Action("delete", "leavy", new_owner="nobody"), DeletionRefused),
            (Action("disable", "admin"), OwnAccount),
            (Action("disable", "leavy", mail="forward", forward_to="leavy"), BadForward),
            (Action("disable", "leavy", mail="forward", forward_to="nobody"), BadForward),
            (Action("disable", "leavy", mail="forward", forward_to="a@b"), BadForward),
            (Action("disable", "leavy", mail="forward"), BadForward),
            (Action.removal("lab", ["leavy"]), NoSuchGroup),
        ):
            told = self.assertRaises(
                error, world.run, world.cloud.previews.of(action, actor="admin")
            )
            real = self.assertRaises(error, world.run, RandomWorld.act(world, action))
            self.assertEqual(str(told), str(real))
