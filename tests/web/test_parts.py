"""Parts that are switched off or not built, in the cloud with the data of the table of rights."""

import re
from html import unescape
from urllib.parse import quote, urljoin

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import PART_NAMES, Cluster, section
from penncloud.platform.errors import ConfigurationError
from penncloud.services import cloud as cloud_module
from penncloud.services.base.edits import NO_BASE
from penncloud.services.base.notifications import Notification
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.alarms import REMIND
from penncloud.services.cloud import FEATURES, Cloud
from penncloud.services.cooperation import BirthdayCalendar
from penncloud.services.mail.lists.rows import DISTRIBUTION
from tests.rights.attempts import world
from tests.rights.rows import SECTIONS
from tests.rights.rows.lists import API as LIST_API
from tests.rights.rows.lists import LIST
from tests.rights.servers import Connection, Servers
from tests.rights.table import ADMIN, GUEST, MANAGER, OWNER
from tests.rights.ways import begin
from tests.tiers import second_tier
from tests.web.frontend import start_frontend

# What a user would recognize a part by: its addresses, and its words.
SIGNS = {
    "chat": (r"/chat\b|/polls/", r"chat|channels?|Set a status"),
    "calls": (r"/call/", r"Start a call|Add a video call|Incoming calls"),
    "calendars": (r"/calendar\b|/tasks\b|/admin/rooms|.*/new-event", r"calendars?|tasks?|CalDAV"),
    "contacts": (r"/contacts\b", r"contacts?|address books?|CardDAV|birthdays?"),
    "forms": (r"/forms\b|/polls/|/chat/.*/poll$", r"forms|polls?|Find a time"),
    "lists": (r"/lists/|/account/groups/.*/list\b", r"mailing lists?|subscribers?"),
    "other_accounts": (r"/mail/accounts\b", r"other mail accounts"),
    "spreadsheets": (r"/file/sheet", r"spreadsheets?"),
    "word": (r"/file/word|/file/document/.*/word\b", r"Word document"),
}
# Pages about what is stored, which includes the data of parts that are off.
ABOUT_STORED_DATA = re.compile(r"/admin/(audit|jobs|links|deletions)|/file/storage")
NOT_CRAWLED = re.compile(
    r"/(static|help|api|icons|events|admin/(cells|dns|history))\b|.*(export|zip)"
)
OTHER_MEANINGS = re.compile(
    r'<form method="post" action="/admin/settings/parts">.*?</form>'
    r'|(?<=id="tokens">).*?(?=<details)'  # the scopes of stored tokens
    r"|cells from a spreadsheet|Back-channel logout|>Mailing list(?=</option>)",
    re.DOTALL,
)


def text_of(html):
    html = OTHER_MEANINGS.sub(">", html)
    labels = re.findall(r'(?:title|aria-label|placeholder)="([^"]*)"', html)
    return " ".join([*re.sub(r"<[^>]*>", " ", html).split(), *labels])


def links_of(path, html):
    return [
        urljoin(path, unescape(each)) for each in re.findall(r'(?:href|action)="([^"#]+)', html)
    ]


class PartsCase(SynchronousTestCase):
    def setUp(self):
        self.servers = Servers(world().present)
        self.cloud = self.servers.cloud

    def begin(self, user, request, headers=None):
        return begin(self.servers, world().login(user, LIST, ""), request, headers)

    def send(self, user, request):
        return self.begin(user, request).finish()

    def page(self, user, path):
        return self.begin(user, f"GET {path}", {"accept": "text/html"}).finish()

    def switch_off(self, *names, base=""):
        """Switch all other parts on."""
        fields = "".join(f"&{each}=on" for each in PART_NAMES if each not in names)
        answer = self.send(ADMIN, f"POST /admin/settings/parts base={quote(base)}{fields}")
        self.assertEqual(answer.status, 303)

    def run_job(self, kind, key):
        return self.servers.wait(self.cloud.jobs.handlers[kind](key))


class CrawlTests(PartsCase):
    maxDiff = None

    def crawl(self, user):
        """Yield the paths and answers that links lead to, three for each route."""
        waiting = ["/", "/search", "/search?q=secret", "/share", "/people/colleague/card"]
        seen, visits = set(), {}
        while waiting:
            path = waiting.pop(0)
            route = self.servers.web.application.find_route(b"GET", path.partition("?")[0].encode())
            if path in seen or route is None or NOT_CRAWLED.match(path):
                continue
            seen.add(path)
            visits[id(route)] = visits.get(id(route), 0) + 1
            if visits[id(route)] <= 3:
                answer = self.page(user, path)
                waiting += re.findall(r"(?i)location: (/\S*)", answer.head)
                if "text/html" in answer.head:
                    waiting += links_of(path, answer.body)
                    yield path, answer

    def traces(self, parts):
        """Return the pages by the part and the link or words that they have of it."""
        found = {}
        for user in (OWNER, ADMIN, GUEST):
            for path, answer in self.crawl(user):
                self.assertLess(answer.status, 500, path)
                self.assertNotIn("has turned off", answer.summary, path)
                text = "" if ABOUT_STORED_DATA.match(path) else text_of(answer.body)
                links = links_of(path, answer.body)
                for part in parts:
                    addresses, words = SIGNS[part]
                    for link in filter(re.compile(addresses).match, links):
                        found[part, link] = path
                    for word in re.finditer(rf"(?i)\b({words})\b", text):
                        found[part, text[max(0, word.start() - 30) : word.end() + 20]] = path
        return found

    def test_no_page_has_a_trace_when_all_parts_are_off(self):
        self.assertIn('href="/chat/status"', self.page(OWNER, "/").body)
        self.switch_off(*PART_NAMES)
        self.assertEqual(self.traces(PART_NAMES), {})

    @second_tier
    def test_no_page_has_a_trace_of_the_one_part_that_is_off(self):
        # This also fills the caches.
        self.assertEqual({part for part, _ in self.traces(PART_NAMES)}, set(PART_NAMES))
        found = {}
        for part in PART_NAMES:
            self.switch_off(part)
            found |= self.traces([part])
        self.assertEqual(found, {})


class SwitchTests(PartsCase):
    def other_cloud(self, *disabled):
        cluster = Cluster(disabled_parts=list(disabled))
        return Cloud(self.servers.table, self.cloud.environment, cluster)

    def test_the_configuration_takes_just_the_declared_parts(self):
        self.assertEqual(tuple(each.name for each in self.cloud.parts.all), PART_NAMES)
        with self.assertRaisesRegex(ConfigurationError, "“mail” is not one of: chat, calls"):
            section(Cluster, {"disabled_parts": ["chat", "mail"]}, "[cluster]")

    def test_the_key_decides_about_the_parts_that_the_console_has_not_switched(self):
        cloud = self.other_cloud("chat", "forms")
        self.assertEqual(cloud.parts.off, {"chat", "forms"})
        wanted = cloud.parts.states | {"chat": True}
        self.servers.wait(
            cloud.settings.switch_parts(ADMIN, wanted, cloud.parts.configured, NO_BASE)
        )
        restarted = self.other_cloud("chat", "lists")
        self.assertTrue(self.servers.wait(restarted.parts.is_on_now("chat")))
        self.assertEqual(restarted.parts.off, {"lists"})

    def test_another_frontend_follows_without_a_request(self):
        other = self.other_cloud()
        other.settings.follow()
        self.servers.clock.advance(0)
        self.switch_off("chat")
        self.servers.clock.advance(0)
        self.assertEqual(other.parts.off, {"chat"})

    def test_two_administrators_keep_each_others_switches(self):
        base = self.page(ADMIN, "/admin/settings").find(r'name="base" value="(chat:[^"]*)')
        self.switch_off("chat", base=base)
        self.switch_off("forms", base=base)
        self.assertEqual(self.cloud.parts.off, {"chat", "forms"})

    def test_the_form_of_a_group_keeps_its_hidden_switches(self):
        self.switch_off(*PART_NAMES)
        page = self.page(ADMIN, "/admin/groups/lab").body
        kept = re.findall(r'type="hidden" name="(\w+)" value="on"', page)
        self.assertEqual(kept, ["channel", "calendar", "address_book"])


class ClosedTests(PartsCase):
    def test_the_trash_does_not_claim_to_be_empty(self):
        self.switch_off("contacts")
        self.assertEqual(self.page(OWNER, "/trash?part=contacts").status, 404)
        self.assertNotIn("part=contacts", self.page(OWNER, "/trash").body)

    def test_each_way_in_gets_its_error_and_opens_again(self):
        for part, request, status in (
            ("chat", "GET /chat", 404),
            ("chat", "GET /api/v1/chat/channels", 403),
            ("calendars", "GET /tasks", 404),
            ("calendars", "PROPFIND /calendars/manager/", 503),
            ("contacts", "PROPFIND /addressbooks/manager/", 503),
            ("forms", "GET /api/v1/forms", 403),
            ("lists", "GET /lists/gazette", 404),
            ("lists", f"GET {LIST_API}", 403),
        ):
            self.switch_off(part)
            answer = self.send(MANAGER, request)
            self.assertEqual(answer.status, status, request)
            self.assertIn("turned off", answer.body)
            self.switch_off(*(set(PART_NAMES) - {part}))
            self.assertTrue(self.send(MANAGER, request).is_ok, request)

    def test_a_part_that_takes_no_space_is_not_listed_as_storage(self):
        self.assertIn("<dt>Contacts", self.page("newcomer", "/file/storage").body)
        self.switch_off("contacts")
        self.assertNotIn("<dt>Contacts", self.page("newcomer", "/file/storage").body)
        self.assertIn("<dt>Contacts", self.page(OWNER, "/file/storage").body)

    def test_spreadsheets_are_only_files(self):
        rows = [
            (thing, row)
            for each in SECTIONS
            for thing in each.things[:1]
            for row in each.rows
            if re.search(r"as=sheet|/workbook|/v1/cells|/file/sheet", row.request)
        ]
        self.assertGreater(len(rows), 4)
        self.assertTrue(self.send(OWNER, "PUT /dav/sums.csv one,two").is_ok)
        self.assertIn("js/sheets/", self.page(OWNER, "/files/sums.csv?open=1").body)
        self.switch_off("spreadsheets")
        viewer = self.page(OWNER, "/files/sums.csv?open=1").body
        self.assertNotIn("js/sheets/", viewer)
        self.assertIn("<main", viewer)
        for thing, row in rows:
            request = world().fill(row.request, thing, thing.holder)
            self.assertFalse(self.send(thing.holder, request).is_ok, request)

    def test_word_files_are_only_files(self):
        self.assertTrue(self.send(OWNER, "PUT /dav/a.docx").is_ok)
        self.assertIn("js/word/", self.page(OWNER, "/files/a.docx?open=1").body)
        self.switch_off("word")
        viewer = self.page(OWNER, "/files/a.docx?open=1").body
        self.assertNotIn("js/word/", viewer)
        self.assertIn("data-viewer", viewer)

    def test_an_open_stream_ends_and_is_then_denied(self):
        stream = self.begin(OWNER, "LIVE chat")
        self.switch_off("chat")
        general = self.servers.wait(self.cloud.chat.channels.open(OWNER, "general"))
        self.servers.wait(self.cloud.chat.messages.post(general, "too late", "a" * 16))
        self.assertNotIn("too late", stream.finish().text)
        self.assertIn("event: denied", self.send(OWNER, "LIVE chat").text)

    def test_notifications_are_hidden_and_none_pile_up(self):
        before = self.send(MANAGER, "NOTIFICATION lists").json
        self.assertTrue(before)
        self.switch_off("lists")
        self.assertEqual(self.send(MANAGER, "NOTIFICATION lists").json, [])
        self.servers.take_changes()
        late = Notification("lists/late", before[0]["kind"], "Late", "", "/")
        self.servers.wait(self.cloud.notifications.add(MANAGER, late))
        self.assertEqual(self.servers.take_changes(), {})
        self.switch_off()
        self.assertEqual(self.send(MANAGER, "NOTIFICATION lists").json, before)

    def test_a_notification_of_another_feature_does_not_lead_to_the_part(self):
        self.send(ADMIN, 'POST /api/v1/chat/channels/general/webhooks {"name": "Builds"}')
        self.servers.clock.advance(310)
        self.servers.run_jobs()
        self.assertIn("Builds", self.page(ADMIN, "/").body)
        self.switch_off("chat")
        self.assertNotIn("Builds", self.page(ADMIN, "/").body)

    def test_a_reminder_that_was_due_meanwhile_is_never_sent(self):
        for title, start in (("Skipped", "20231115T010000Z"), ("Reminded", "20231115T050000Z")):
            lines = (
                f"BEGIN:VCALENDAR VERSION:2.0 BEGIN:VEVENT UID:{title} SUMMARY:{title} DTSTART:{start} "
                "DURATION:P1D BEGIN:VALARM ACTION:EMAIL TRIGGER:PT0S END:VALARM END:VEVENT END:VCALENDAR "
            )
            event = lines.replace(" ", "\r\n")
            self.assertTrue(
                self.send(OWNER, f"PUT /calendars/owner/default/{title}.ics {event}").is_ok
            )
        for off in (["calendars"], []):
            self.switch_off(*off)
            self.servers.clock.advance(4 * 3600)
            self.run_job(REMIND, OWNER)
        inbox = self.page(OWNER, "/mail").body
        self.assertIn("Reminder: Reminded", inbox)
        self.assertNotIn("Skipped", inbox)

    def test_deleting_an_organizer_cancels_nothing_elsewhere(self):
        lines = (
            "BEGIN:VCALENDAR VERSION:2.0 BEGIN:VEVENT UID:moved SUMMARY:Moved DTSTART:20240101T100000Z "
            "ORGANIZER:mailto:newcomer@penncloud ATTENDEE:mailto:kim@example.org END:VEVENT END:VCALENDAR "
        )
        event = lines.replace(" ", "\r\n")
        for off, is_mailed in (([], True), (["calendars"], False)):
            self.setUp()
            self.send("newcomer", f"PUT /calendars/newcomer/default/moved.ics {event}")
            self.switch_off(*off)
            self.servers.take_changes()
            self.servers.wait(self.cloud.feature(CalendarsFeature).delete("newcomer"))
            self.assertEqual(any("queue" in row for row in self.servers.take_changes()), is_mailed)

    def test_birthdays_are_hidden_with_contacts(self):
        self.servers.wait(self.cloud.offered(BirthdayCalendar).show(OWNER, [("Kim", 1990, 11, 14)]))
        self.assertIn("Birthday of Kim", self.page(OWNER, "/").body)
        self.assertIn("Birthday of", self.page(OWNER, "/search?q=Kim").body)
        self.switch_off("contacts")
        for path in ("/", "/calendar", "/search?q=Kim"):
            self.assertNotIn("Birthday", self.page(OWNER, path).body, path)

    def test_the_sender_of_a_post_is_told(self):
        self.switch_off("lists")
        sent = self.send(MANAGER, "SMTP manager@penncloud gazette@penncloud Subject: x\r\n\r\nx")
        self.assertIn("550 5.2.1 The mailing list", sent.body)
        mail = '{"to": ["gazette@penncloud"], "subject": "x", "text": "x"}'
        self.assertIn("list_is_off", self.send(MANAGER, f"POST /api/v1/mail/send {mail}").body)
        connection = Connection(self.servers, self.servers.smtp)
        for line in (b"", b"EHLO client.test\r\n", b"MAIL FROM:<>\r\n"):
            connection.exchange(line, bool)
        for name, code in (
            (b"gazette", b"550"),
            (b"gazette+unsubscribe", b"250"),
            (b"lab", b"250"),
        ):
            self.assertEqual(
                connection.exchange(b"RCPT TO:<%b@penncloud>\r\n" % name, bool)[:3], code
            )

    def test_a_held_post_does_not_expire(self):
        self.switch_off("lists")
        self.servers.clock.advance(20 * 86_400)
        self.run_job(DISTRIBUTION, "gazette")
        on = self.cloud.parts.configured
        self.servers.wait(self.cloud.settings.switch_parts(ADMIN, on, on, NO_BASE))
        self.run_job(DISTRIBUTION, "gazette")
        self.assertEqual(len(self.send(MANAGER, f"GET {LIST_API}").json["held"]), 1)

    def test_exports_and_deletions_are_the_same(self):
        results = []
        for off in ((), PART_NAMES):
            self.setUp()
            self.switch_off(*off)
            export = self.send(OWNER, "GET /account/export").body
            self.assertIn("BEGIN:VCARD", export)
            for feature in reversed(self.cloud.features):
                self.servers.wait(feature.delete(OWNER))
            left = {row for row, cells in self.servers.table.rows().items() if cells}
            results.append((export, {row for row in left if row.endswith(b"/owner")}))
        self.assertEqual(*results)


class LeftOutTests(PartsCase):
    def test_all_features_are_built(self):
        self.assertEqual(tuple(map(type, self.cloud.features[2:])), FEATURES)

    def test_the_home_page_works_without_any_one_feature(self):
        servers = self.servers
        for left_out in FEATURES:
            self.patch(
                cloud_module, "FEATURES", [each for each in FEATURES if each is not left_out]
            )
            frontend = start_frontend(
                servers.clock, table=servers.table, environment=self.cloud.environment
            )
            servers.web = frontend.site
            self.assertFalse(frontend.context.cloud.has_feature(left_out.name))
            for user in (OWNER, ADMIN, GUEST):
                self.assertEqual(self.page(user, "/").status, 200, left_out.name)
