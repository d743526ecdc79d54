"""Event streams end with their right. No time passes, and another frontend makes the changes."""

from twisted.internet.defer import Deferred
from twisted.internet.testing import MemoryReactorClock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.collections.collections import DEFAULT
from tests.harness.chat import GENERAL_TOPIC, say
from tests.harness.memory_table import MemoryTable
from tests.web.core.stream_request import StreamRequest
from tests.web.frontend import start_frontend


class SlowSessions(MemoryTable):
    delay = None

    async def get(self, row, column, **options):
        if self.delay is not None and column.startswith(b"session/"):
            await self.delay
        return await super().get(row, column, **options)


class StreamTests(SynchronousTestCase):
    def setUp(self):
        self.do, self.table, clock = self.successResultOf, SlowSessions(), MemoryReactorClock()
        self.events = start_frontend(clock, table=self.table).context.events
        self.cloud = start_frontend(clock, table=self.table).context.cloud
        self.do(self.cloud.accounts.create("ann", "a good password"))
        self.do(self.cloud.accounts.create("bob", "a good password"))

    def listen(self, topics=GENERAL_TOPIC):
        session = self.do(self.cloud.sessions.start(self.do(self.cloud.accounts.get("bob"))))
        request = StreamRequest(session, topics)
        self.addCleanup(self.do, Deferred.fromCoroutine(self.events.serve(request)))
        self.addCleanup(self.events.end)
        request.events()
        return request

    def test_each_end_of_a_session_ends_its_stream(self):
        accounts, sessions = self.cloud.accounts, self.cloud.sessions
        ways = {
            "logout": sessions.end,
            "ended elsewhere": lambda session: sessions.end_by_id("bob", session.id),
            "new password": lambda _: accounts.set_password("bob", "another password"),
            "demoted": lambda _: accounts.set_administrator("bob", False),
            "disabled": lambda _: accounts.set_enabled("bob", False),
            "deleted": lambda _: self.cloud.deletions.start("bob", actor="admin", erase_now=True),
        }
        for way, end in ways.items():
            self.do(accounts.set_enabled("bob", True))
            page = self.listen(
                f"{GENERAL_TOPIC},mail,files,calendars,channels,notifications,presence"
            )
            self.do(end(page.login))
            self.do(say(self.cloud, "ann", "secret"))
            self.assertEqual((page.events(), page.finished), (["logout"], True), way)
            self.assertEqual(self.table.watched_rows(), [])

    def test_other_sessions_go_on(self):
        ended, other = self.listen(), self.listen()
        self.do(self.cloud.sessions.end(ended.login))
        self.do(say(self.cloud, "ann", "secret"))
        self.assertEqual((ended.events(), other.events()), (["logout"], [GENERAL_TOPIC]))

    def test_message_does_not_overtake_the_check(self):
        page = self.listen()
        self.table.delay = Deferred()
        self.do(self.cloud.sessions.end(page.login))
        self.do(say(self.cloud, "ann", "secret"))
        self.table.delay.callback(None)
        self.assertEqual(page.events(), ["logout"])

    def test_calendar_of_a_disabled_owner_leaves_the_page(self):
        view = self.do(self.cloud.calendars.open("ann", DEFAULT))
        self.do(self.cloud.feature(CalendarsFeature).sharing.share(view, ["bob"], "read"))
        page = self.listen("calendars")
        self.do(self.cloud.accounts.set_enabled("ann", False))
        self.assertEqual(page.events(), ["calendars"])
