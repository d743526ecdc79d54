"""Pages that a frontend has shown before follow the changes of other servers, and the clock."""

from functools import partial

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.migrations import DataVersion
from penncloud.services.base.notifications import Notification
from penncloud.services.calendars.calendars import FEATURE
from penncloud.services.cloud import Cloud
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.contacts.feature import ContactsFeature
from penncloud.services.identity.grants import Terms
from tests.cells.scenario import receive, world
from tests.harness.costs import count_reads
from tests.rights.servers import Servers
from tests.rights.table import OWNER
from tests.services.calendars.case import event

_EVENT_PAGES = "/", "/calendar", "/calendar?view=agenda", "/search?q=dent"
_TODAY = "DTSTART:20231114T233000Z"


class _Case(SynchronousTestCase):
    def setUp(self):
        self.servers = servers = Servers(world().present)
        self.do = servers.wait
        self.other = Cloud(servers.table, servers.cloud.environment, servers.cloud.cluster)
        self.do(self.other.migrations.advance(DataVersion(*[self.other.migrations.latest] * 3)))

    def get(self, address, servers=None):
        return world().send(OWNER, f"GET {address}", servers=servers or self.servers).body

    def add_event(self, title, start=_TODAY, *more, owner=OWNER):
        view = self.do(self.other.calendars.open(owner))
        self.do(view.put(title, event(start, f"SUMMARY:{title}", *more, uid=title)))

    def add_contact(self, name):
        card = f"BEGIN:VCARD\r\nVERSION:3.0\r\nFN:{name}\r\nBDAY:1990-05-05\r\nEND:VCARD\r\n"
        book = self.do(self.other.address_books.open(OWNER, "default"))
        self.do(book.put(name, card.encode()))


class KeptPageTests(_Case):
    def check(self, addresses, text, change, *, appears=True):
        for address in addresses * 3:
            self.assertEqual(text in self.get(address), not appears, address)
        change()
        for address in addresses:
            self.assertEqual(text in self.get(address), appears, address)

    def share(self, **terms):
        self.add_event("Dentist Miller", owner="admin")
        give = partial(self.other.grants.give, FEATURE, "admin", "default", OWNER)
        self.do(give(can_edit=False, terms=Terms(**terms)))

    def test_unchanged_pages_ask_the_store_once_besides_the_session(self):
        for address in "/", "/calendar", "/contacts":
            for _ in range(4):
                self.servers.clock.advance(11)
                self.servers.table.calls.clear()
                self.get(address)
            self.assertLessEqual(len(self.servers.table.calls), 2, address)

    def test_new_mail_appears(self):
        self.check(
            ("/", "/notifications/state"), "zoe@example.org", lambda: receive(self.servers, OWNER)
        )

    def test_new_mail_does_not_make_the_home_page_read_its_other_parts(self):
        world().send(OWNER, "POST /account/checklists/hide checklist=user", servers=self.servers)
        for _ in range(3):
            self.get("/")
        receive(self.servers, OWNER)
        self.servers.table.calls.clear()
        self.get("/")
        self.assertLessEqual(len(self.servers.table.calls), 14)

    def test_new_file_appears(self):
        upload = partial(world().send, OWNER, "PUT /dav/Miller.txt x", servers=self.servers)
        self.servers.clock.advance(1)
        self.check(("/",), "Miller", upload)

    def test_new_event_appears(self):
        self.check(_EVENT_PAGES, "Miller", lambda: self.add_event("Dentist Miller"))

    def test_new_contact_appears(self):
        self.check(("/contacts", "/search?q=ada"), "Miller", lambda: self.add_contact("Ada Miller"))

    def test_new_notification_appears(self):
        new = Notification("identity/1", "login", "Miller", "", "/")
        self.servers.clock.advance(1)
        add = partial(self.other.notifications.add, OWNER, new)
        self.check(("/", "/notifications"), "Miller", lambda: self.do(add()))

    def test_new_default_quota_appears(self):
        change = partial(self.other.settings.change, "admin", default_quota_bytes=987_654_321)
        self.check(("/",), "987654321", lambda: self.do(change()))

    def test_next_day_has_its_own_events(self):
        self.add_event("Miller", "DTSTART:20231115T000100Z")
        self.check(("/",), "Miller", lambda: self.servers.clock.advance(2 * 3600))

    def test_events_disappear_with_their_share(self):
        self.share()
        open_shared = partial(self.servers.cloud.calendars.open, OWNER, "admin~default")
        for _ in range(3):
            self.do(open_shared())
        revoke = partial(self.other.grants.revoke, FEATURE, "admin", "default", OWNER)
        self.check(_EVENT_PAGES, "Miller", lambda: self.do(revoke()), appears=False)
        self.assertRaises(NoSuchCollection, self.do, open_shared())

    def test_events_disappear_when_their_grant_expires(self):
        self.share(expires=self.other.environment.now() + 5)
        self.check(_EVENT_PAGES, "Miller", lambda: self.servers.clock.advance(5), appears=False)


class GrowthTests(_Case):
    def costs(self, numbers):
        """Add things that the requests do not show, and return what a new frontend reads for each."""
        for number in numbers:
            self.add_contact(f"Person {number}")
            self.add_event(f"Report {number}", "DTSTART:20200101", "RRULE:FREQ=WEEKLY;COUNT=99")
            self.do(self.other.groups.create(f"group{number}"))
        self.do(self.other.feature(ContactsFeature).copy_birthdays(OWNER))
        fresh, costs = Servers(self.servers.snapshot()), {}
        reads = count_reads(fresh.table, b"")
        for address in *_EVENT_PAGES, "/calendar?view=month", "/search?q=report+dent", "/account":
            reads.clear()
            self.get(address, fresh)
            costs[address] = dict(reads)
        return costs

    def test_new_frontend_reads_as_much_with_ten_times_the_data(self):
        self.add_event("Report Dentist")
        self.assertEqual(self.costs(range(20)), self.costs(range(20, 200)))
