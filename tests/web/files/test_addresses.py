"""Lasting addresses, requests for access, and stars."""

import re

from penncloud.services.files.access_requests import REQUEST_LIMIT
from penncloud.services.files.home.addresses import parse_address
from penncloud.services.files.tree.entries import if_exists
from penncloud.services.files.tree.rows import FILE_ROWS
from tests.harness.costs import count_reads
from tests.harness.memory_table import WRITES
from tests.web.files.case import AddressCase


class AddressTests(AddressCase):
    async def test_address_of_the_owner_works_for_a_recipient_after_renames_and_moves(self):
        share = await self.share("/work/plans", "sam")
        await self.dav("ann", 201, "MOVE", "work/plans/may.txt", to="work/plans/june.txt")
        await self.dav("ann", 201, "MOVE", "work/plans", to="ideas")
        # Another file at the old path must not be taken for it.
        await self.dav("ann", 201, "MKCOL", "work/plans")
        await self.dav("ann", 201, "PUT", "work/plans/may.txt", b"other")
        for url in (self.page, f"/f/{self.key}"):
            self.assertEqual(await self.follow("ann", url), "/files/ideas/june.txt")
            self.assertEqual(await self.follow("sam", url), "/files/plans/june.txt")
            self.assertEqual(await self.follow("bob", url), 404)
        moved = await self.get("sam", f"/f/{self.key}?download=1")
        self.assertEqual((await self.get("sam", moved.header("location"))).body, b"a picnic")
        await self.api("ann").call("DELETE", f"/shares/{share['id']}")
        self.assertEqual(await self.follow("sam", self.page), 404)

    async def test_address_of_a_recipient_works_for_the_owner_and_a_group(self):
        await self.share("/work/plans", "sam")
        await self.share("/work", "lab")
        url = await self.row_link("sam", "/files/", "plans")
        self.assertEqual(await self.follow("ann", url), "/files/work/plans")
        self.assertEqual(await self.follow("rita", url), "/files/work/plans")

    async def test_addresses_of_a_team_folder_end_with_the_membership(self):
        top = await self.row_link("ann", "/files/", "lab")
        inner = await self.row_link("ann", "/files/lab", "data")
        for url, path in ((top, "/files/lab"), (inner, "/files/lab/data")):
            self.assertEqual(await self.follow("rita", "/f/" + url.partition("id=")[2]), path)
        await self.cloud.groups.remove("lab", "rita")
        self.assertEqual(await self.follow("rita", inner), 404)

    async def test_share_dialog_has_the_address(self):
        folder = await self.folder_id("ann", "work", "plans")
        dialog = await self.get("ann", f"/file/share?folder={folder}&name=may.txt")
        self.assertRegex(dialog.text, f'data-copy="http[^"]+/f/{self.key}"')

    async def test_only_readers_get_the_preview_of_a_link(self):
        await self.share("/work/plans", "sam")
        links = [self.page, f"/f/{self.key}", "/files/work/plans/may.txt"]
        for name, is_shown in (("sam", True), ("bob", False)):
            _, previews = await self.script(name, "/chat/previews", links=links)
            self.assertEqual(["may.txt" in x for x in previews], [is_shown, is_shown, False])

    async def test_address_survives_the_deletion_of_its_owner_with_an_heir(self):
        await self.share("/work/plans", "sam")
        await self.cloud.deletions.start("ann", "bob", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ann")
        self.assertEqual(
            [await self.follow(name, f"/f/{self.key}") for name in ("bob", "sam", "rita")],
            ["/files/ann/work/plans/may.txt", "/files/plans/may.txt", 404],
        )

    async def test_address_without_access_reads_no_files_of_other_owners(self):
        folder = await self.cloud.files.home("bob").create_folder("root", "minutes")
        await self.cloud.sharing.share("bob", folder, ["sam"], can_edit=False)
        home, reads = (
            self.cloud.files.home("sam"),
            count_reads(self.cloud.table, FILE_ROWS.row("bob")),
        )
        self.assertIsNone(
            await if_exists(home.find_address(parse_address(self.key, self.cloud.renamed)))
        )
        self.assertEqual(reads["requests"], 0)

    async def test_malformed_addresses_are_not_found(self):
        for url in ("/f/ann/root", "/f/%20/x", "/f/ann/a:b", "/files/none?id=ann"):
            self.assertEqual(await self.follow("sam", url), 404, url)


class RequestTests(AddressCase):
    async def requests(self, name):
        news = await self.cloud.notifications.news(name)
        return [each for each in news.notifications if each.kind == "access_request"]

    async def test_owner_grants_a_request(self):
        self.assertIn("Request access", (await self.get("sam", self.page)).text)
        for _ in range(2):
            waiting = (await self.post("sam", "/file/ask", id=self.key)).header("location")
        [request] = await self.requests("ann")
        self.assertEqual(
            (request.title, request.text), ("sam requested access to a file", "may.txt")
        )
        self.assertIn("Give access?", await self.words("ann", request.url))
        await self.post("ann", "/file/request", id=self.key, user="sam", role="view")
        self.assertEqual(await self.requests("ann"), [])
        self.assertEqual((await self.get("sam", waiting)).header("location"), f"/f/{self.key}")
        self.assertEqual(await self.follow("sam", self.page), "/files/may.txt")
        await self.dav("sam", 403, "PUT", "may.txt", b"changed")

    async def test_declined_request_gives_nothing_and_does_not_return_that_day(self):
        await self.post("sam", "/file/ask", id=self.key)
        await self.post("ann", "/file/request", id=self.key, user="sam", role="none")
        await self.post("sam", "/file/ask", id=self.key)
        self.assertEqual(await self.requests("ann"), [])
        self.assertEqual(await self.follow("sam", self.page), 404)

    async def test_asker_does_not_learn_whether_something_exists(self):
        seen = set()
        entry_id = self.key.partition("/")[2]
        for key in (self.key, f"ann/{entry_id[::-1]}", f"nobody/{entry_id}"):
            page, asked = (
                await self.get("sam", f"/f/{key}"),
                await self.post("sam", "/file/ask", id=key),
            )
            texts = page.text, (await self.get("sam", asked.header("location"))).text
            seen.add((page.status, asked.status, re.sub("<[^>]*>", "", "".join(texts))))
        self.assertEqual([each[:2] for each in seen], [(404, 303)])

    async def test_request_does_not_pass_to_a_successor_of_the_asker(self):
        await self.post("sam", "/file/ask", id=self.key)
        await self.cloud.deletions.start("sam", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("sam")
        await self.cloud.deletions.release("sam", actor="admin")
        await self.cloud.accounts.create_without_password("sam")
        self.assertEqual(await self.requests("ann"), [])

    async def test_requests_are_limited(self):
        for _ in range(REQUEST_LIMIT.events):
            await self.post("sam", "/file/ask", id="ann/" + self.key[:3:-1])
        self.assertEqual((await self.post("sam", "/file/ask", id=self.key)).status, 429)
        self.assertEqual(await self.requests("ann"), [])

    async def test_a_granted_request_stops_counting_once(self):
        for _ in range(REQUEST_LIMIT.events):
            await self.post("sam", "/file/ask", id=self.key)
        for role in ("view", "edit"):
            await self.post("ann", "/file/request", id=self.key, user="sam", role=role)
        answers = [await self.post("sam", "/file/ask", id=self.key) for _ in range(2)]
        self.assertEqual([each.status for each in answers], [303, 429])

    async def test_simultaneous_requests_cannot_exceed_the_limit(self):
        for _ in range(REQUEST_LIMIT.events - 1):
            await self.cloud.throttle.add(REQUEST_LIMIT, "sam")

        async def take_last_request(request):
            if request.row.startswith(b"throttle/access-request"):
                hook.stop()
                await self.cloud.throttle.take(REQUEST_LIMIT, "sam")

        hook = self.frontend.table.before(WRITES, take_last_request)
        self.assertEqual((await self.post("sam", "/file/ask", id=self.key)).status, 429)

    async def test_editors_of_a_team_folder_are_asked_while_they_can_share(self):
        key = (await self.row_link("ann", "/files/lab", "data")).partition("id=")[2]
        await self.post("rita", "/file/ask", id=key)  # She has access.
        await self.post("sam", "/file/ask", id=key)
        self.assertEqual([len(await self.requests(x)) for x in ("ann", "bob", "rita")], [1, 1, 0])
        await self.cloud.groups.remove("lab", "ann")
        self.assertEqual(await self.requests("ann"), [])
        await self.post("bob", "/file/request", id=key, user="sam", role="edit")
        await self.dav("sam", 201, "PUT", "data/new.csv", b"5")

    async def test_share_that_the_recipient_has_removed_comes_back(self):
        await self.share("/work", "lab")
        await self.dav("bob", 204, "DELETE", "work")
        self.assertEqual(await self.follow("bob", self.page), 404)
        await self.post("bob", "/file/ask", id=self.key)
        self.assertEqual(await self.follow("bob", self.page), "/files/work/plans/may.txt")
        self.assertEqual(await self.requests("ann"), [])


class StarTests(AddressCase):
    async def test_star_is_personal_follows_its_file_and_ends_with_the_access(self):
        folder = await self.folder_id("rita", "lab", "data")
        await self.get("rita", "/files/lab/data")
        await self.post("rita", "/file/star", folder=folder, item=":run.csv")
        await self.dav("ann", 201, "MOVE", "lab/data/run.csv", to="lab/data/final.csv")
        for name, has_star in (("rita", True), ("ann", False)):
            page = (await self.get(name, "/files/lab/data")).text
            self.assertEqual('aria-pressed="true" aria-label="Star final.csv"' in page, has_star)
            self.assertEqual("final.csv" in await self.words(name, "/file/starred"), has_star)
        self.assertEqual(await self.property("rita", "lab/data/final.csv", "oc:favorite"), "1")
        await self.cloud.groups.remove("lab", "rita")
        self.assertIn("No starred files", await self.words("rita", "/file/starred"))

    async def test_star_is_removed(self):
        await self.post("ann", "/file/star", item=":work")
        self.assertIn('"true" aria-label="Star work"', (await self.get("ann", "/files/")).text)
        await self.post("ann", "/file/unstar", item=":work")
        self.assertNotIn('aria-label="Star work"', (await self.get("ann", "/files/")).text)
