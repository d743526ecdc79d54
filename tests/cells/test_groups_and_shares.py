"""More groups and more shares take no more round trips, also after a change."""

import json
from functools import partial

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.files.home.favourites import Favourites
from penncloud.services.files.tree.entries import ROOT
from tests.cells.scenario import receive, world
from tests.harness.costs import count_reads
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, OWNER
from tests.rights.world import COLLEAGUE, PASSWORD
from tests.tiers import second_tier

_ETAG = "<propfind><prop><getetag/></prop></propfind>"
_POLL = f"PROPFIND /remote.php/dav/files/owner/ {_ETAG}"
_FILES = _POLL, "GET /files/", "GET /file/recent", "GET /file/search?q=zebra"
_PAGES = (
    *_FILES,
    "GET /",
    "GET /search?q=zebra",
    "GET /notifications/state",
    "GET /calendar",
    "GET /contacts",
    "GET /mail",
    "GET /mail/compose",
    "GET /chat/channels",
    "GET /api/v1/chat/channels",
    "GET /api/v1/chat/memberships",
    "GET /api/v1/shares",
    "GET /file/templates",
    "GET /file/starred",
    "GET /file/storage",
    "GET /trash?part=calendars",
    "GET /trash?part=contacts",
    'IMAP LIST "" *',
)
_PARTS = json.dumps(
    dict.fromkeys(("folder", "mailbox", "channel", "calendar", "address_book"), True)
)


@second_tier
class GroupsAndSharesTests(SynchronousTestCase):
    def setUp(self):
        self.servers = Servers(world().present)
        self.cloud = self.servers.cloud
        self.send = partial(world().send, servers=self.servers, headers={"depth": "0"})
        self.changes = 0
        files = self.cloud.files
        starred = self.servers.wait(files.home(OWNER).create_file(ROOT, "starred.txt", b""))
        self.servers.wait(Favourites(files.as_owner(OWNER)).mark(starred, is_favourite=True))

    def add_group(self, number):
        group = {"name": f"team{number}", "members": [OWNER, COLLEAGUE]}
        self.send(ADMIN, f"POST /api/v1/groups {json.dumps(group)}")
        self.send(ADMIN, f"PATCH /api/v1/groups/team{number} {_PARTS}")

    def add_sharer(self, number):
        async def share(name):
            await self.cloud.accounts.create(name, PASSWORD)
            folder = await self.cloud.files.home(name).create_folder(ROOT, name)
            await self.cloud.files.shares(name).share(folder, OWNER, can_edit=False)

        self.servers.wait(share(f"sharer{number}"))

    def round_trips(self, request, change):
        self.servers.clock.advance(400)
        self.servers.run_jobs()
        for _ in range(4):
            self.send(OWNER, request)
        self.changes += 1
        change()
        self.servers.table.calls.clear()
        self.send(OWNER, request)
        return len(self.servers.table.calls)

    def check(self, add, requests, change):
        counts = []
        for numbers in range(10), range(10, 30):
            for number in numbers:
                add(number)
            for request in requests:  # A first search makes the indexes.
                self.send(OWNER, request)
            change()
            counts.append({each: self.round_trips(each, change) for each in requests})
        small, large = counts
        self.assertEqual({x: (small[x], large[x]) for x in requests if large[x] > small[x] + 2}, {})

    def test_groups_without_a_change(self):
        self.check(self.add_group, _PAGES, lambda: None)

    def test_groups_after_changes_in_one_of_them(self):
        def change():
            self.send(COLLEAGUE, f"PUT /dav/team0/plan.txt {self.changes}")
            self.send(COLLEAGUE, 'PATCH /api/v1/calendars/team0~default {"color": "#112233"}')
            receive(self.servers, "team0")

        self.check(self.add_group, _PAGES, change)

    def test_groups_after_a_change_of_another_group(self):
        def change():
            self.send(ADMIN, f'PATCH /api/v1/groups/lab {{"description": "{self.changes}"}}')

        self.check(self.add_group, _PAGES, change)

    def test_sharers_after_an_upload_of_one_of_them(self):
        def change():
            home = self.cloud.files.home("sharer0")
            self.servers.wait(home.create_file(ROOT, "plan.txt", b"", overwrite=True))

        self.check(self.add_sharer, _FILES, change)

    def test_rights_to_many_folders_read_no_list_of_groups(self):
        for number in range(10):
            self.add_group(number)
        reads = count_reads(self.servers.table, b"memberships")
        self.send(OWNER, "GET /file/shared-with-me")
        self.assertEqual(reads["cells"], 0)

    def test_calendars_of_one_sharer_are_checked_together(self):
        def add(number):
            calendar = self.send(COLLEAGUE, f'POST /api/v1/calendars {{"title": "{number}"}}').json
            share = f"/api/v1/calendars/{calendar['key']}/shares/{OWNER}"
            self.send(COLLEAGUE, f'PUT {share} {{"right": "read"}}')

        def change():
            self.send(COLLEAGUE, f'PATCH /api/v1/calendars/default {{"title": "{self.changes}"}}')

        self.check(add, ["GET /api/v1/calendars", "GET /notifications/state"], change)

    def test_shares_of_one_file_are_read_without_the_others(self):
        files, counts = self.cloud.files, []
        for numbers in range(2), range(2, 10):
            for number in numbers:
                folder = self.servers.wait(files.home(OWNER).create_folder(ROOT, f"{number}"))
                self.servers.wait(files.shares(OWNER).share(folder, COLLEAGUE, can_edit=False))
            reads = count_reads(self.servers.table, b"files/owner")
            self.send(OWNER, "GET /ocs/v2.php/apps/files_sharing/api/v1/shares?path=/0")
            counts.append(reads["cells"])
        self.assertLessEqual(counts[1], counts[0])

    def test_own_share_is_found_without_reading_team_folders(self):
        self.add_group(0)
        folder = self.servers.wait(self.cloud.files.home(OWNER).create_folder(ROOT, "plans"))
        self.servers.wait(self.cloud.files.shares(OWNER).share(folder, COLLEAGUE, can_edit=False))
        reads = count_reads(self.servers.table, b"files/team0")
        found = self.servers.wait(self.cloud.sharing.find_share(OWNER, f"{folder.id}:{COLLEAGUE}"))
        self.assertEqual((found.origin.owner, reads["requests"]), (OWNER, 0))
