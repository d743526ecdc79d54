"""A request for one file or booking page does not read the user's other groups, shares and folders."""

import json
from functools import partial

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.migrations import DataVersion
from penncloud.services.files.history.past import present_moment
from penncloud.services.files.history.recent import trim_logs
from penncloud.services.files.home.favourites import Favourites
from penncloud.services.files.tree.cells import FEW_MOUNTS
from penncloud.services.files.tree.changes import KEPT_RECORDS
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.tree.rows import INDEXING
from tests.cells.scenario import world
from tests.harness.costs import count_reads
from tests.rights.rows.booking import API as BOOKING_API
from tests.rights.rows.booking import _settings
from tests.rights.rows.files import FAVOURITES, NC, SEARCH
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, OWNER
from tests.rights.world import COLLEAGUE
from tests.tiers import second_tier

_PARTS = json.dumps({"folder": True, "calendar": True})


@second_tier
class SingleItemTests(SynchronousTestCase):
    def setUp(self):
        self.servers = Servers(world().present)
        self.cloud, self.wait = self.servers.cloud, self.servers.wait
        self.wait(self.cloud.migrations.advance(DataVersion(*[self.cloud.migrations.latest] * 3)))
        self.send = partial(world().send, servers=self.servers)
        self.home = self.cloud.files.home(OWNER)
        self.reads = count_reads(self.servers.table, b"")

    def add_group(self, number):
        group = {"name": f"team{number}", "members": [OWNER, COLLEAGUE]}
        self.send(ADMIN, f"POST /api/v1/groups {json.dumps(group)}")
        self.send(ADMIN, f"PATCH /api/v1/groups/team{number} {_PARTS}")

    def add_share(self, number):
        folder = self.wait(self.home.create_folder(ROOT, f"shared{number}"))
        self.wait(self.cloud.files.shares(OWNER).share(folder, COLLEAGUE, can_edit=False))

    def link(self, entry):
        return self.wait(
            self.cloud.sharing.create_link(
                OWNER, entry, last_day=None, password="", can_upload=False
            )
        )

    def booking_page(self):
        settings = _settings("Hours").replace("$calendar", "default")
        return f"{BOOKING_API}/{self.send(OWNER, f'POST {BOOKING_API} {settings}').json['key']}"

    def cost(self, action):
        self.reads.clear()
        action()
        return dict(self.reads)

    def check_constant(self, add, action, unit="requests", repetitions=0):
        """Compare the reads with 2 and with 8 additions, after some repetitions that fill the caches."""
        costs = []
        for numbers in range(2), range(2, 8):
            for number in numbers:
                add(number)
            for _ in range(repetitions):
                action()
            costs.append(self.cost(action)[unit])
        self.assertEqual(*costs)

    def test_dav_search_skips_team_folders_without_a_match(self):
        search = f"SEARCH {NC} {SEARCH}".replace("$word", "zebra").replace("$me", OWNER)
        self.check_constant(self.add_group, partial(self.send, OWNER, search), repetitions=4)
        self.send(COLLEAGUE, "PUT /dav/team3/zebras.txt text")
        self.assertIn("team3/zebras.txt", self.send(OWNER, search).body)

    def test_favourites_skip_team_folders_without_any(self):
        for number in range(99, 99 + FEW_MOUNTS):  # Fewer are read in another way.
            self.add_group(number)
        self.send(OWNER, "PUT /dav/team99/plan.txt text")
        entry = self.wait(self.home.lookup(("team99", "plan.txt")))
        self.wait(Favourites(self.home.own).mark(entry, is_favourite=True))
        report = partial(self.send, OWNER, f"REPORT {NC}/files/{OWNER} {FAVOURITES}")
        self.check_constant(self.add_group, report, repetitions=4)
        self.assertIn("team99/plan.txt", report().body)

    def test_search_requests_no_index_for_an_empty_team_folder(self):
        self.add_group(0)
        self.send(OWNER, "GET /file/search?q=zebra")
        self.assertIsNone(self.wait(self.cloud.jobs.find(INDEXING, "team0")))

    def test_link_of_a_team_is_found_without_the_other_teams(self):
        self.add_group(99)
        self.send(OWNER, "PUT /dav/team99/plan.txt text")
        entry = self.wait(self.home.lookup(("team99", "plan.txt")))
        token = self.link(entry).access.token
        self.check_constant(
            self.add_group, lambda: self.wait(self.cloud.sharing.find_link(OWNER, token)), "cells"
        )

    def test_list_of_links_reads_the_account_of_their_maker_once(self):
        self.add_group(0)
        entry = self.wait(self.home.lookup(("team0",)))
        entry = self.wait(self.home.create_folder(entry.id, "plans"))
        given = []

        def add_link(_):
            given.append(self.link(entry))

        self.check_constant(add_link, lambda: self.wait(self.cloud.sharing.locate(given)))

    def test_access_list_of_the_root_reads_no_team_folder(self):
        self.check_constant(
            self.add_group, lambda: self.wait(self.cloud.sharing.folder_access_list(OWNER, ROOT))
        )

    def test_access_list_reads_only_the_shares_along_the_path(self):
        file = self.wait(self.home.create_file(ROOT, "plan.txt", b""))
        self.check_constant(
            self.add_share, lambda: self.wait(self.cloud.sharing.access_list(OWNER, file)), "cells"
        )

    def test_saving_a_document_reads_only_the_shares_along_the_path(self):
        file = self.wait(self.home.create_file(ROOT, "plan.txt", b""))
        root = self.wait(self.home.folder(ROOT))
        self.check_constant(
            self.add_share, lambda: self.wait(present_moment(self.home.own, root, file.id)), "cells"
        )

    def test_booking_page_is_changed_without_the_calendars_of_groups(self):
        request = f"PUT {self.booking_page()}/link"
        self.check_constant(self.add_group, partial(self.send, OWNER, request))

    def test_free_slots_take_no_read_for_an_empty_calendar_of_a_group(self):
        request = f"GET {self.booking_page()}/slots"
        self.check_constant(self.add_group, partial(self.send, OWNER, request), repetitions=5)

    def test_own_change_checks_the_calendars_of_groups_once(self):
        self.add_group(0)
        for _ in range(4):
            self.wait(self.cloud.calendars.of(OWNER))
        self.send(OWNER, 'PATCH /api/v1/calendars/default {"color": "#112233"}')
        self.servers.table.calls.clear()
        views = self.wait(self.cloud.calendars.of(OWNER))
        self.assertEqual(len(self.servers.table.calls), 2)
        self.assertEqual(views[0].owner, OWNER)
        self.assertIn("team0", [each.owner for each in views])

    def test_appended_row_takes_few_reads(self):
        self.send(OWNER, "PUT /dav/log.csv a,b")
        append = partial(self.send, OWNER, 'POST /api/v1/cells?path=/log.csv {"values": [[1, 2]]}')
        for _ in range(3):
            append()
        self.assertLessEqual(self.cost(append)["requests"], 8)

    def test_cleanup_reads_the_log_of_uploads_once(self):
        tree = self.cloud.files.as_owner(COLLEAGUE)
        for number in range(KEPT_RECORDS + 10):
            self.wait(self.cloud.files.home(COLLEAGUE).create_file(ROOT, f"{number}.txt", b""))
        cost = self.cost(lambda: self.wait(trim_logs(tree, [])))
        self.assertLess(cost["cells"], 2 * KEPT_RECORDS)
