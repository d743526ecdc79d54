"""Compares the operations that the servers offer with those that have a row."""

import re
from pathlib import Path
from xml.etree import ElementTree

from twisted.trial.unittest import SynchronousTestCase

from penncloud import imap
from tests.rights.attempts import world
from tests.rights.operations import offered_routes, route_of
from tests.rights.rows import SECTIONS, mail
from tests.rights.servers import Servers
from tests.rights.table import OWNER, SCOPES
from tests.rights.ways import begin

_ADVICE = "Change its feature's module in tests/rights/rows/, see docs/developing/rights.md."


def _in_rows(pattern):
    """Return the matches in the requests of all rows, as the holders send them."""
    return {
        match
        for section in SECTIONS
        for row in section.rows
        for thing in section.things
        for match in re.findall(pattern, world().fill(row.request, thing, thing.holder, taken="1"))
    }


class CompletenessTests(SynchronousTestCase):
    def setUp(self):
        self.servers = Servers(world().present)

    def compare(self, offered, tried, example):
        faults = [f"{each} has no row." for each in sorted(offered - tried)]
        faults += [f"{each} has a row, but does not exist." for each in sorted(tried - offered)]
        if faults:
            self.fail("\n".join([*faults, _ADVICE, f"A row looks like this: {example}"]))

    def test_each_route_and_method_has_a_row(self):
        routes = self.servers.web.application.url_map
        tried = {route_of(routes, each) for each in _in_rows(r"^.+")} - {None}
        self.compare(offered_routes(routes), tried, 'changes("POST /memos/$memo/delete", EDIT)')

    def test_each_dav_report_has_a_row(self):
        offered, trees = set(), ("calendars/owner", "addressbooks/owner", "principals")
        for tree in trees:
            request = f"PROPFIND /{tree}/ <propfind><prop><supported-report-set/></prop></propfind>"
            listing = ElementTree.fromstring(
                world().send(OWNER, request, servers=self.servers).body
            )
            reports = listing.findall(".//{DAV:}report/*")
            offered |= {(tree, each.tag.partition("}")[2]) for each in reports}
        tried = _in_rows(rf"^REPORT /({'|'.join(trees)})\S* <(?:\w+:)?([\w-]+)")
        self.compare(offered, tried, 'sees("REPORT $dav <c:calendar-query>...", READ)')

    def test_each_imap_command_has_a_row(self):
        """IMAP cannot list its commands, so the server is asked for each such word in its source."""
        login = world().login(OWNER, mail.OWN, "mail")

        def answer(command):
            return begin(self.servers, login, f"IMAP EXAMINE INBOX ; {command} ?").finish().body

        source = "".join(each.read_text() for each in Path(imap.__file__).parent.rglob("*.py"))
        words = set(re.findall(r'"(?:UID )?([A-Z]{2,})"', source)) - {"UID"}
        unknown = answer("NONSENSE")
        offered = {x for word in words for x in (word, f"UID {word}") if answer(x) != unknown}
        tried = _in_rows(r"^IMAP (?:.* ; )?((?:UID )?[A-Z]+)")
        self.compare(offered, tried, 'does("IMAP SELECT $inbox ; CHECK", READ)')

    def test_each_topic_of_live_updates_has_a_row(self):
        offered = set(self.servers.context.events._topics)
        self.compare(
            offered, _in_rows(r"^LIVE (\w+)"), 'hears("memos", READ, "POST /memos text=a")'
        )

    def test_each_kind_of_search_results_has_a_row(self):
        offered = {kind.name for each in self.servers.cloud.features for kind in each.result_kinds}
        self.compare(offered, _in_rows(r"^GET /search\?.*kind=(\w+)"), 'finds("memo")')

    def test_each_kind_of_notifications_has_a_row(self):
        sources = self.servers.cloud.notifications.sources
        offered = {kind.name for source in sources for kind in source.kinds}
        offered |= {source.name for source in sources if not source.kinds}
        self.compare(offered, _in_rows(r"^NOTIFICATION (\w+)"), 'is_notified("memo", READ)')

    def test_each_scope_is_tried(self):
        offered = {each.scope for each in self.servers.context.endpoints} - {"any"}
        self.assertEqual(offered, set(SCOPES), "Add the scope in tests/rights/table.py.")
