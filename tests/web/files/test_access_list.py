"""Who can open a file: the share dialog, and the API's list compared with real requests."""

import contextlib
import random
from datetime import date
from urllib.parse import quote

from msgspec import to_builtins

from penncloud.services.base.consequences import Action
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.tree.entries import ROOT, FilesError, Item, if_exists, stored_id
from penncloud.services.identity.guests.recipients import stored_name
from tests.harness.memory_table import READS
from tests.web.files.case import HTML, MIDNIGHT, TODAY, TermsCase
from tests.web.team_case import SHARES

_GUEST = "kim@example.org"
_STEPS = 40
_ACTIONS = ["create", "share"] * 3 + ["link", "end", "move", "join", "channel"]


class DialogTests(TermsCase):
    async def setUp(self):
        await super().setUp()
        self.file = {"folder": await self.folder_id("ann", "docs"), "name": "a.txt"}
        self.dialog = f"/file/share?folder={self.file['folder']}&name=a.txt"

    async def after(self, url, **fields):
        """Return the text of the page to which a form leads."""
        pages = await self.pages("ann")
        await pages.get("/files/")
        answer = await pages.post(url, self.file | fields, **HTML)
        return await self.words("ann", answer.header("location"))

    async def test_file_shows_the_shares_and_links_of_its_folder(self):
        await self.share(permissions=1)
        await self.share(shareType=3)
        await self.share(shareType=3, permissions=4)
        await self.share(shareWith="sam", expireDate="2020-01-01")
        words = await self.words("ann", self.dialog)
        self.assertIn("bob Can view Through the folder “docs”", words)
        self.assertIn("Anyone with the link can view Through the folder “docs”", words)
        self.assertEqual(words.count("Through the folder"), 2)
        inherited = await self.ocs("GET", f"{SHARES}/inherited", path="/docs/a.txt")
        self.assertEqual([each["share_type"] for each in inherited], [0, 3])

    async def test_removal_says_who_keeps_access(self):
        await self.share()
        for fields, kept in (
            ({"shareWith": "bob"}, "bob still has access: The share of “docs” with bob."),
            (
                {"shareWith": "lab", "shareType": 1},
                "Members of lab who still have access: ann, bob.",
            ),
        ):
            await self.share(path="/docs/a.txt", **fields)
            self.assertIn(
                kept, await self.after("/file/share", do="unshare", user=fields["shareWith"])
            )
        await self.share(path="/docs/a.txt", shareWith="sam")
        self.assertNotIn("still ha", await self.after("/file/share", do="unshare", user="sam"))

    async def test_hidden_members_are_not_read(self):
        await self.cloud.groups.create("club", members=["sam"])
        await self.share(shareType=1, shareWith="club")
        reads = self.table.record(READS)
        await self.api("ann").call("GET", "/access?path=/docs/a.txt")
        self.assertNotIn(b"user/sam", [each.row for each in reads])

    async def test_members_of_a_foreign_group_stay_hidden(self):
        await self.cloud.groups.create("club", members=["sam"])
        await self.share(shareType=1, shareWith="club")
        listed = await self.api("ann").call("GET", "/access?path=/docs/a.txt")
        self.assertEqual([each["user"] for each in listed["people"]], ["ann"])
        self.assertEqual([each["recipient"] for each in listed["unlisted"]], ["club"])
        for name in ("club", "sam", "bob"):
            words = await self.words("ann", f"{self.dialog}&removed={name}")
            self.assertIn("Access may remain: The share of “docs” with club.", words)
            self.assertNotIn("still ha", words)
        found = await self.cloud.file_admin.access("admin", "ann", ["docs", "a.txt"])
        self.assertEqual([each.user for each in found.people], ["ann", "sam"])

    async def test_foreign_group_is_not_matched_with_known_readers(self):
        await self.cloud.groups.create("club", members=["sam"])
        await self.share(shareWith="sam")
        self.assertNotIn("still ha", await self.words("ann", f"{self.dialog}&removed=club"))

    async def test_source_has_the_present_name_of_a_renamed_user(self):
        await self.share()
        await (await self.admin()).call("POST", "/users/bob/rename", {"name": "robert"})
        words = await self.after("/file/share", do="unshare", user="robert")
        self.assertIn("robert still has access: The share of “docs” with robert.", words)

    async def test_preview_of_leaving_a_group_knows_the_enclosing_folder(self):
        await self.share(path="/docs/a.txt", shareType=1, shareWith="lab")
        await self.share()
        found = self.cloud.feature(FilesFeature).consequences(
            Action.removal("lab", ["bob", "rita"])
        )
        texts = [each.text async for each in found]
        self.assertEqual(texts, ["rita loses the share of “a.txt” from ann."])

    async def test_shared_by_me_says_that_access_is_removed_only_if_it_is(self):
        inner, outer = await self.link("ann", "/docs/a.txt"), await self.link("ann", "/docs")
        words = await self.after("/file/shared", link=inner)
        self.assertIn("Visitors still have access: The link to “docs”.", words)
        self.assertNotIn("Access removed", words)
        self.assertIn("Access removed", await self.after("/file/shared", link=outer))


class RandomTreeTests(TermsCase):
    """Ann changes her own files, a team folder and a channel's folder at random."""

    async def setUp(self):
        await super().setUp()
        self.home, self.tokens = self.cloud.files.home("ann"), []
        await self.cloud.groups.create("club", members=["rita", "sam"])
        self.plans = await self.cloud.chat.channels.create("ann", "plans", members=["sam"])
        pages = await self.pages("ann")
        await pages.get("/files/")
        await pages.post("/chat/c/plans/document", {"title": "Budget", "id": "1"})
        [share] = await self.cloud.files.shares("ann").grants()
        self.audience = share.audience
        await self.cloud.settings.change("admin", guests="administrators")
        docs = await self.home.lookup(["docs", "sub"])
        await self.cloud.sharing.share("ann", docs, [_GUEST], can_edit=False, is_command=True)
        self.users = ["ann", "bob", "rita", "sam", await stored_name(self.cloud.guests, _GUEST)]

    async def entries(self, folder_id=ROOT, names=()):
        found = []
        for entry in (await self.home.list(folder_id)).entries:
            found.append(((*names, entry.name), entry))
            if entry.is_folder:
                found += await self.entries(entry.id, (*names, entry.name))
        return found

    async def change(self, chance, step):
        sharing, groups = self.cloud.sharing, self.cloud.groups
        entries = [entry for _, entry in await self.entries()]
        entry, folder = chance.choice(entries), chance.choice([x for x in entries if x.is_folder])
        user, is_on = chance.choice(["bob", "rita", "sam"]), chance.random() < 0.5
        last_day = chance.choice([None, None, date.fromisoformat(TODAY)])
        match chance.choice(_ACTIONS):
            case "create" if is_on:
                await self.home.create_folder(folder.id, f"{step}")
            case "create":
                await self.home.create_file(folder.id, f"{step}.txt", b"text")
            case "share":
                name = chance.choice([user, user, "lab", "club", _GUEST])
                await sharing.share(
                    "ann", entry, [name], can_edit=is_on, last_day=last_day, is_command=True
                )
            case "link":
                can_upload = is_on and entry.is_folder
                link = await sharing.create_link(
                    "ann", entry, last_day=last_day, password="", can_upload=can_upload
                )
                self.tokens.append(link.id)
            case "end":
                if shares := await sharing.shares(await sharing.origins("ann")):
                    await sharing.delete_share("ann", chance.choice(shares).id)
            case "move":
                await self.home.move([Item(entry.folder, entry.name)], folder.id)
            case "join":
                join = groups.add if is_on else groups.remove
                await join(chance.choice(["lab", "club"]), user)
            case "channel" if is_on:
                await self.cloud.chat.channels.add(self.plans, [user])
            case "channel" if await self.cloud.grants.audiences.includes(self.audience, user):
                await self.cloud.chat.channels.remove(self.plans, user)

    async def real_rights(self, owner, file):
        """Return for each user who can open a file at its permalink whether they can replace it."""
        rights = {}
        for user in self.users:
            home = self.cloud.files.for_request().home(user)
            if found := await if_exists(home.find_address(Address(owner, stored_id(file.id)))):
                folder, entry = found
                self.assertEqual(await home.lookup((*folder.names, entry.name)), entry)
                rights[user] = entry.can_change
        return rights

    async def real_links(self, names):
        """Return the links under which a visitor can download the file that ann has at a path."""
        visitor, found = self.frontend.browser(), set()
        for token in self.tokens:
            with contextlib.suppress(NoSuchLink):
                top = (await self.cloud.files.open_link(token)).entry.name
                if top in names:
                    below = "".join(f"/{quote(x)}" for x in names[names.index(top) + 1 :])
                    if (await visitor.get(f"/s/{token}{below}?download=1")).status == 200:
                        found.add(token)
        return found

    async def check_files(self):
        for names, entry in await self.entries():
            if not entry.is_folder:
                listed = to_builtins(await self.cloud.file_admin.access("admin", "ann", names))
                seen = await self.api("ann").call("GET", f"/access?path={quote('/'.join(names))}")
                self.assertLessEqual({each["recipient"] for each in seen["unlisted"]}, {"club"})
                if not seen["unlisted"]:
                    self.assertEqual(seen, listed)
                owner = "lab" if names[0] == "lab" else "ann"
                rights = {each["user"]: each["can_edit"] for each in listed["people"]}
                self.assertEqual(rights, await self.real_rights(owner, entry), names)
                links = {each["id"] for each in listed["links"]}
                self.assertEqual(links, await self.real_links(names), names)
                for each in listed["people"]:
                    self.assertEqual(any(x["can_edit"] for x in each["through"]), each["can_edit"])

    async def play(self, seed):
        chance = random.Random(seed)
        for step in range(_STEPS):
            self.now += 1
            with contextlib.suppress(FilesError):
                await self.change(chance, step)
            if step % 10 == 9:
                await self.check_files()
        self.now = MIDNIGHT + 1
        await self.check_files()

    async def test_listed_people_and_links_are_those_who_can_open_a_file(self):
        await self.play(1)

    async def test_another_tree(self):
        await self.play(2)

    async def test_a_third_tree(self):
        await self.play(3)
