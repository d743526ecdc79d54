"""Downloads and uploads end with their right. Each is also shown to go on while the right lasts."""

import contextlib
import hashlib
import random

from msgspec.structs import replace
from twisted.internet.testing import MemoryReactorClock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.view import SEPARATOR
from penncloud.services.collections.collections import DEFAULT
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.identity.logins.sessions import csrf_token
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.mail.list_feature import ListsFeature
from penncloud.store.table import Unavailable
from tests.harness.chat import attach
from tests.harness.slow_client import SlowClient
from tests.imap.world import HELLO
from tests.services.unreliable_table import UnreliableTable
from tests.web.api.case import PASSWORD, basic
from tests.web.frontend import start_frontend

CONTENT = random.Random(1).randbytes(2_200_000)
SMALL = CONTENT[:100_000]
EVENT = (
    b"BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:a\r\nDTSTART:20300101T100000Z\r\n"
    b"DESCRIPTION:%s\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n" % (b"x" * 100_000)
)
OF_LAB = f"lab{SEPARATOR}{DEFAULT}"
VISITOR = "v" * 32


class TransferTests(SynchronousTestCase):
    """ann shares `data`, which has the file `big`, with the group `lab`. bob is a member."""

    def setUp(self):
        self.do, self.clock = self.successResultOf, MemoryReactorClock()
        self.table = UnreliableTable()
        self.frontend = start_frontend(self.clock, table=self.table)
        self.cloud = cloud = self.frontend.context.cloud
        self.do(cloud.accounts.create("ann", PASSWORD))
        self.session = self.do(
            cloud.sessions.start(self.do(cloud.accounts.create("bob", PASSWORD)))
        )
        self.do(cloud.groups.create("lab", members=["ann", "bob"]))
        self.home, self.shares = cloud.files.home("ann"), cloud.files.shares("ann")
        self.folder = self.do(self.home.create_folder(ROOT, "data"))
        self.file = self.do(self.home.create_file(self.folder.id, "big", CONTENT))
        self.do(self.shares.share(self.folder, "lab", can_edit=True, is_group=True))
        self.browser = {
            "Cookie": f"penncloud_session={self.session.cookie}",
            "X-CSRF-Token": self.session.csrf,
        }
        self.app = {"Authorization": basic("bob")}

    def begin(self, request, headers, *, is_slow=False):
        client = SlowClient(self.frontend.site)
        self.addCleanup(client.close)
        client.is_slow = is_slow
        lines = [f"{request} HTTP/1.1", "Host: 127.0.0.1", *map(": ".join, headers.items())]
        return client, client.send("\r\n".join([*lines, "", ""]).encode())

    def check_downloads_end(self, change, headers, *paths):
        def begin(path):
            client, start = self.begin(f"GET {path}", headers, is_slow=True)
            self.assertEqual(start[:12], b"HTTP/1.1 200", path)
            self.clock.advance(1)
            return client

        for path in paths:
            client = begin(path)
            self.assertEqual((bool(client.read_rest()), client.disconnecting), (True, False), path)
        clients = {path: begin(path) for path in paths}
        self.do(change)
        for path, client in clients.items():
            self.assertEqual((len(client.read_rest()), client.disconnecting), (0, True), path)

    def upload(self, request, headers, body, change=None):
        """Return the status of a request whose last bytes arrive after a second, and after a change."""
        client, answer = self.begin(request, headers | {"Content-Length": str(len(body))})
        answer += client.send(body[:-1000])
        self.clock.advance(1)
        if change is not None:
            self.do(change)
        return int((answer + client.send(body[-1000:])).split()[1])

    def names(self):
        return [each.name for each in self.do(self.home.list(self.folder.id)).entries]

    def leave(self):
        return self.cloud.groups.remove("lab", "bob")

    def test_downloads_end_with_the_session(self):
        logout = self.cloud.sessions.end(self.session)
        self.check_downloads_end(
            logout, self.browser, "/files/data/big", f"/file/zip?folder={ROOT}"
        )

    def test_download_ends_with_the_password(self):
        change = self.cloud.accounts.set_password("bob", "another password")
        self.check_downloads_end(change, self.app, "/remote.php/dav/files/bob/data/big")

    def test_each_revocation_ends_earlier_transfers_with_the_real_password(self):
        revoke, folder = self.cloud.revocations.revoke, "/remote.php/dav/files/bob/data"
        self.check_downloads_end(revoke("admin", "bob"), self.app, f"{folder}/big")
        self.assertEqual(self.upload(f"PUT {folder}/early", self.app, SMALL), 201)
        for request in (f"PUT {folder}/late", "POST /api/v1/calendar-imports"):
            self.assertEqual(self.upload(request, self.app, EVENT, revoke("admin", "bob")), 401)
        self.assertEqual(self.names(), ["big", "early"])

    def test_export_ends_when_the_administrator_is_demoted(self):
        self.do(self.cloud.accounts.set_administrator("bob", True))
        token, _ = self.do(
            self.cloud.api_tokens.create("bob", "t", ["admin"], None, actor="bob", requester=SYSTEM)
        )
        change = self.cloud.accounts.set_administrator("bob", False)
        headers = {"Authorization": f"Bearer {token}"}
        self.check_downloads_end(change, headers, "/api/v1/users/ann/export")

    def test_downloads_end_with_the_share(self):
        paths = "/files/data/big", f"/file/zip?folder={ROOT}", "/remote.php/dav/files/bob/data/big"
        self.check_downloads_end(self.leave(), self.browser | self.app, *paths)

    def test_download_of_a_shared_file_ends_when_its_owner_is_disabled(self):
        self.do(self.shares.share(self.file, "bob", can_edit=False))
        change = self.cloud.accounts.set_enabled("ann", False)
        self.check_downloads_end(change, self.browser, "/files/big")

    def test_downloads_end_when_the_link_is_deleted_or_restricted(self):
        for change in (
            lambda link: self.shares.delete_link(link.token),
            lambda link: self.shares.change_link(replace(link, password_hash="new")),
            lambda link: self.shares.change_link(replace(link, can_upload=True)),
        ):
            link = self.do(self.shares.create_link(self.folder))
            paths = (f"/s/{link.token}{path}?download=1" for path in ("", "/big"))
            self.check_downloads_end(change(link), {}, *paths)

    def test_downloads_of_what_a_group_has_end_with_the_membership(self):
        async def pieces():
            yield HELLO + b"text\r\n" * 400_000

        async def add_mail(mailbox):
            async with mailbox.storing(pieces()) as entry:
                return await mailbox.additions.add("inbox", entry)

        self.do(
            self.cloud.groups.update("lab", has_mailbox=True, has_channel=True, has_calendar=True)
        )
        uid = self.do(add_mail(self.cloud.mail.delivery.mailbox("lab")))
        attachment = self.do(attach(self.cloud, "bob", "big", CONTENT, channel="lab"))
        self.upload(f"PUT /calendars/bob/{OF_LAB}/a.ics", self.app, EVENT)
        self.check_downloads_end(
            self.leave(),
            self.browser | self.app,
            f"/mail/@lab/inbox/{uid}/raw",
            f"/api/v1/chat/channels/lab/attachments/{attachment}",
            f"/calendar/{OF_LAB}/export",
        )

    def test_export_of_subscribers_ends_with_the_role_of_manager(self):
        self.do(self.cloud.groups.update("lab", is_list=True, managers=["bob"]))
        managed = self.do(self.cloud.feature(ListsFeature).manage("bob", "lab", "bob"))
        self.do(managed.add(b"kim@example.org"))
        change = self.cloud.groups.update("lab", managers=["ann"])
        self.check_downloads_end(change, self.browser, "/account/groups/lab/list/subscribers")

    def test_upload_ends_with_the_session(self):
        request = f"PUT /file/content?folder={self.folder.id}:{self.folder.id}&name="
        self.assertEqual(self.upload(request + "early", self.browser, SMALL), 201)
        logout = self.cloud.sessions.end(self.session)
        self.assertEqual(self.upload(request + "late", self.browser, SMALL, logout), 401)
        self.assertEqual(self.names(), ["big", "early"])

    def test_large_file_in_a_bulk_upload_ends_with_the_login(self):
        content = CONTENT * 2
        headers = self.app | {"Content-Type": "multipart/related; boundary=b"}
        for name, change in (
            ("early", None),
            ("late", self.cloud.accounts.set_enabled("bob", False)),
        ):
            head = (
                f"--b\r\nX-File-Path: /data/{name}\r\nContent-Length: {len(content)}\r\n"
                f"X-File-MD5: {hashlib.md5(content).hexdigest()}\r\n\r\n"
            )
            body = head.encode() + content + b"\r\n--b--\r\n"
            self.upload("POST /remote.php/dav/bulk", headers, body, change)
        self.assertEqual(self.names(), ["big", "early"])

    def test_upload_ends_with_its_link(self):
        token = self.do(self.shares.create_link(self.folder, can_upload=True)).token
        headers = {
            "Cookie": f"penncloud_visitor={VISITOR}",
            "Content-Type": "multipart/form-data; boundary=b",
        }
        body = (
            b'--b\r\nContent-Disposition: form-data; name="csrf"\r\n\r\n%s\r\n--b\r\n'
            b'Content-Disposition: form-data; name="file"; filename="new"\r\n\r\n%s\r\n--b--\r\n'
        ) % (csrf_token(VISITOR).encode(), SMALL)
        request = f"POST /s/{token}/upload"
        self.assertEqual(self.upload(request, headers, body), 200)
        self.assertEqual(self.upload(request, headers, body, self.shares.delete_link(token)), 403)
        self.assertEqual(self.names(), ["big", "new"])

    def test_uploads_of_events_end_with_the_membership(self):
        self.do(self.cloud.groups.update("lab", has_calendar=True))
        for request, body, refusal in (
            (f"PUT /calendars/bob/{OF_LAB}/a.ics", EVENT, 403),
            (f"POST /api/v1/calendar-imports?calendar={OF_LAB}", EVENT, 404),
        ):
            self.assertLess(self.upload(request, self.app, body), 300, request)
            self.assertEqual(self.upload(request, self.app, body, self.leave()), refusal, request)
            self.do(self.cloud.groups.add("lab", "bob"))

    def test_download_waits_only_a_second_for_a_check(self):
        client, _ = self.begin("GET /files/data/big", self.browser, is_slow=True)
        self.clock.advance(1)
        self.table.hold = lambda row: row == USER_ROWS.row("ann")
        self.assertFalse(client.read_rest())
        self.clock.advance(1)
        self.assertTrue(client.read_rest().endswith(CONTENT[-100:]))

    def test_upload_waits_only_once_during_an_outage(self):
        headers = {"Content-Length": str(len(SMALL))} | self.app
        client, _ = self.begin("PUT /dav/data/new", headers)
        client.send(SMALL[:-2000])
        self.table.hold = lambda row: row == USER_ROWS.row("bob") and not self.table.held
        self.clock.advance(1)
        client.send(SMALL[-2000:-1000])
        self.clock.advance(15)
        self.table.held.pop().errback(Unavailable("no answer"))
        self.clock.advance(1)
        self.assertEqual(client.send(SMALL[-1000:])[:12], b"HTTP/1.1 201")
        self.assertEqual(len(self.table.held), 1)

    def test_zip_checks_only_the_share_that_it_sends(self):
        for number in range(30):
            folder = self.do(self.home.create_folder(ROOT, f"f{number}"))
            self.do(self.shares.share(folder, "bob", can_edit=False))
        client, _ = self.begin(f"GET /file/zip?folder={ROOT}", self.browser, is_slow=True)
        rows = []
        self.table.hold = rows.append
        self.clock.advance(1)
        self.assertTrue(client.read_rest())
        self.assertLess(rows.count(USER_ROWS.row("ann")), 5)

    def test_upload_outlasts_the_failed_logins_of_strangers(self):
        async def change():
            for number in range(30):
                with contextlib.suppress(TooManyAttempts):
                    await self.cloud.authenticator.log_in("bob", "wrong", f"192.0.2.{number}")
            await self.cloud.accounts.set_quota("bob", 10**10)

        self.assertEqual(self.upload("PUT /dav/new", self.app, SMALL, change()), 201)

    def test_report_and_export_end_when_a_share_is_lowered_or_ends(self):
        sharing, key = self.cloud.feature(CalendarsFeature).sharing, f"ann{SEPARATOR}{DEFAULT}"
        for number in range(15):
            event = EVENT.replace(b"UID:a", b"UID:%d" % number)
            self.upload(
                f"PUT /calendars/ann/{DEFAULT}/{number}.ics", {"Authorization": basic("ann")}, event
            )
        view = self.do(self.cloud.calendars.open("ann"))
        body = (
            b'<calendar-query xmlns:d="DAV:" xmlns="urn:ietf:params:xml:ns:caldav"><d:prop>'
            b'<calendar-data/></d:prop><filter><comp-filter name="VCALENDAR"/></filter></calendar-query>'
        )
        headers = self.app | {"Depth": "1", "Content-Length": str(len(body))}
        for right in ("read", "busy", None):
            self.do(sharing.share(view, ["lab"], "write"))
            export, _ = self.begin(f"GET /calendar/{key}/export", self.browser, is_slow=True)
            report, _ = self.begin(f"REPORT /calendars/bob/{key}/", headers, is_slow=True)
            self.assertEqual(report.send(body)[:12], b"HTTP/1.1 207")
            self.do(sharing.share(view, ["lab"], right) if right else self.leave())
            self.clock.advance(1)
            for client in (report, export):
                self.assertEqual(bool(client.read_rest()), right == "read", right)
