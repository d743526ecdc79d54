"""What is finally deleted leaves no trace in any cell: after some hours, or at once with a purge."""

import contextlib
import json
import zlib
from functools import cache

import zstandard
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.backups.plan.agent_calls import BackupFailed
from penncloud.services.base.blobs import BLOB_PREVIEWS
from penncloud.services.base.notifications import NOTIFICATIONS, SETTINGS, Settings
from penncloud.services.base.purging import PURGE
from penncloud.services.files.contents.pictures import Pictures, StoredPdf
from penncloud.services.files.search.name_search import NameSearch
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.leaving.purge import purge_now
from penncloud.services.mail.maintenance.garbage_collector import COLLECTION
from tests.cells.scenario import receive
from tests.harness.documents import ReaderWithoutProcess
from tests.harness.memory_disk import has_marker
from tests.rights.rows.calendars import DAYS, event
from tests.rights.rows.dav import LOCK
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, EDITOR, MANAGER, OWNER
from tests.rights.ways import base64
from tests.rights.world import World
from tests.web.frontend import run_here

MARKER = "zebrafish"
_LONG = f"{MARKER} and other words\r\n" * 3000
_CHANNEL = "/api/v1/chat/channels/plans"
_HOUR_S = 3600
# So many things stay that no index is rewritten for the sake of space.
_KEPT = 12


@cache
def _world():
    return World((), is_settled=True)


def _unpacked(value):
    for decompress in (zlib.decompress, zstandard.decompress):
        with contextlib.suppress(zlib.error, zstandard.ZstdError):
            return decompress(value)
    return value


class PurgeCase(SynchronousTestCase):
    def setUp(self):
        self.use(_world().present)

    def use(self, snapshot):
        self.servers = Servers(snapshot)
        self.cloud, self.do = self.servers.cloud, self.servers.wait

    def send(self, request, user=OWNER, **headers):
        self.servers.clock.advance(2)
        return _world().send(user, request, headers=headers, servers=self.servers)

    def wait(self, *seconds):
        for each in seconds or (310, 310):
            self.servers.clock.advance(each)
            with contextlib.suppress(BackupFailed):  # There is no agent.
                self.servers.run_jobs()

    def purge(self, of_servers=(), *, empties_trash=True):
        async def purge_servers():
            return dict(of_servers)

        return self.do(
            purge_now(
                self.cloud,
                self.cloud.deletions,
                purge_servers,
                actor=ADMIN,
                empties_trash=empties_trash,
            )
        )

    def traces(self):
        return [
            (row, column)
            for row, cells in self.servers.table.rows().items()
            for column, (_, value) in dict.items(cells)
            for each in (MARKER, base64(MARKER))
            if row != b"audit" and has_marker(row + column + _unpacked(value), each.encode())
        ]

    def assert_gone(self, check_kept=lambda: None):
        """Assert that no trace is left after a purge, and none without one after the services' time."""
        deleted = self.servers.snapshot()
        self.assertEqual(self.purge(), {})
        self.assertFalse(left := self.traces(), f"after a purge: {left}")
        check_kept()
        self.use(deleted)
        self.wait(310, 310, _HOUR_S, 6 * _HOUR_S)
        self.assertFalse(left := self.traces(), f"after waiting: {left}")
        check_kept()

    def assert_found(self, kind):
        found = self.send(f"GET /api/v1/search?q=kept&kind={kind}")
        self.assertEqual(len(found.json["results"]), _KEPT)

    def delete_file(self, path):
        self.send(f"DELETE /dav/{path}")
        self.send("POST /file/trash/empty")

    def post(self, text, **more):
        body = json.dumps({"text": text, **more})
        return self.send(f"POST {_CHANNEL}/messages {body}").json["id"]

    def add_files(self):
        self.send(f"MKCOL /dav/{MARKER}")
        for name, content in (("a.md", MARKER), (f"{MARKER}.txt", _LONG)):
            self.send(f"PUT /dav/{MARKER}/{name} {content}")
        share = json.dumps({"path": f"/{MARKER}", "recipient": EDITOR, "can_edit": True})
        self.send(f"POST /api/v1/shares {share}")
        # The mail about it is the recipient's own copy.
        self.send(r"IMAP SELECT INBOX ; STORE 1 +FLAGS (\Deleted) ; EXPUNGE", EDITOR)
        self.send(f"POST /api/v1/links {json.dumps({'path': f'/{MARKER}', 'note': MARKER})}")
        for user in (OWNER, EDITOR):
            tus = {"tus-resumable": "1.0.0"}
            metadata = f"filename {base64(MARKER + user)},path {base64(MARKER)}"
            new = {"upload-length": "9", "upload-metadata": metadata}
            upload = self.send("POST /files/tus", user, **tus, **new).find(r"/tus/(\S+)")
            part = {"upload-offset": "0", "content-type": "application/offset+octet-stream"}
            self.send(f"PATCH /files/tus/{upload} {MARKER}", user, **tus, **part)
        self.comment(self.open_document(MARKER, "a.md"))
        self.send(f"MOVE /dav/{MARKER}/{MARKER}{OWNER}", destination=f"/dav/{MARKER}/a.tmp")
        self.send(f"LOCK /dav/{MARKER}/a.md {LOCK}", timeout="Second-60")
        names = NameSearch(run_here, saved_bytes=0)
        for user in (OWNER, EDITOR):
            self.do(names.search(self.cloud.files.tree(user), ROOT, "a", 1))

    def open_document(self, *path):
        file = self.do(self.cloud.files.home(OWNER).resolve(path))
        page = self.send(f"GET /file/edit?id={OWNER}/{file.id}")
        return "/file/document/" + page.find('data-document="(.+?)"')

    def comment(self, document):
        place = {"passage": {"quote": MARKER, "length": 9}}
        body = {"thread": "t", "comment": "t", "text": f"@{EDITOR} {MARKER}", "place": place}
        self.send(f"POST {document}/comments/write {json.dumps(body)}")

    def add_mail(self):
        head = f"From: {MARKER}@example.org\r\nMessage-ID: <{MARKER}@a>\r\nSubject: {MARKER}\r\n"
        self.send(f"IMAP APPEND INBOX {{{len(head) + 3}+}}\r\n{head}\r\nx")
        receive(self.servers, OWNER, _LONG)
        self.send(f"GET /api/v1/mail/mailboxes/{OWNER}/folders/inbox/conversations")

    def add_contact(self):
        card = json.dumps({"full_name": MARKER, "birthday": "1990-11-15"})
        return self.send(f"POST /api/v1/contacts/books/default/contacts {card}").json["name"]


class FileTests(PurgeCase):
    def add_kept(self):
        for number in range(_KEPT):
            self.send(f"PUT /dav/{number}.txt kept")

    def test_emptied_trash(self):
        self.add_kept()
        self.add_files()
        self.wait()
        self.delete_file(MARKER)
        self.assert_gone(lambda: self.assert_found("file"))

    def test_empty_folder(self):
        self.send(f"MKCOL /dav/{MARKER}")
        self.delete_file(MARKER)
        self.assert_gone()

    def test_deleted_versions(self):
        self.add_kept()
        self.send(f"PUT /dav/a.md {MARKER}")
        self.open_document("a.md")
        self.wait()
        self.send("PUT /dav/a.md harmless")
        self.send("POST /file/storage/delete-versions")
        self.assert_gone(lambda: self.assert_found("file"))

    def test_deleted_comment(self):
        self.send("PUT /dav/a.md text")
        self.comment(document := self.open_document("a.md"))
        self.send(f'POST {document}/comments/delete {{"thread": "t", "comment": "t"}}')
        self.assert_gone()

    def test_trash_stays_with_its_shares(self):
        self.add_files()
        self.wait()
        self.send(f"DELETE /dav/{MARKER}")
        self.purge()
        trashed = self.send("GET /file/trash").find(r'name="id" value="([^"]+)"')
        self.send(f"POST /file/trash/restore id={trashed}")
        self.assertEqual(self.send(f"GET /dav/{MARKER}/{MARKER}.txt", EDITOR).body, _LONG)
        self.send("PUT /dav/lab/a.txt text", EDITOR)

    def test_previews_that_are_finished_after_the_deletion(self):
        class Renderer:
            async def render(self, *_):
                return b"picture"

        home, table = self.cloud.files.home(OWNER), self.servers.table
        for content in (MARKER, _LONG):
            self.send(f"PUT /dav/a.png {content}")
            file = self.do(home.resolve(["a.png"]))
            self.delete_file("a.png")
            self.purge()
            self.do(Pictures(table, Renderer()).get(OWNER, home, file, "thumbnail"))
            self.assertFalse(table.rows().get(BLOB_PREVIEWS.row(file.blob.id)))
            self.do(StoredPdf(table, file.blob).store(b"pages"))
            self.assertFalse(table.rows().get(BLOB_PREVIEWS.row(file.blob.id)))

    def test_words_that_are_read_during_the_deletion(self):
        case = self

        class Reader(ReaderWithoutProcess):
            async def render(self, *arguments):
                words = await super().render(*arguments)
                case.delete_file("a.txt")
                case.purge()
                return words

        self.send(f"PUT /dav/a.txt {MARKER}")
        self.do(self.cloud.files.words(OWNER).update(Reader()))
        self.assert_gone()


class TrashCase(PurgeCase):
    def trashed(self):
        bins = filter(None, (each.trash() for each in self.cloud.features))
        return [self.do(trash.items(OWNER, 10, None)) for trash in bins]

    def assert_gone(self):
        """A purge empties the trash on request. Otherwise, the time counts from "Delete forever"."""
        deleted = self.servers.snapshot()
        before = self.trashed()
        self.assertEqual((self.purge(empties_trash=False), self.trashed()), ({}, before))
        self.assertEqual((self.purge(), self.traces()), ({}, []))
        self.use(deleted)
        self.wait()
        for name in (OWNER, EDITOR):
            for trash in filter(None, (each.trash() for each in self.cloud.features)):
                for item in self.do(trash.items(name, 10, None)):
                    self.do(trash.remove(name, item.key))
        super().assert_gone()


class FormTests(TrashCase):
    def add_answered_form(self, title):
        questions = [{"id": x, "kind": x, "title": x} for x in ("text", "file")]
        body = json.dumps({"design": {"title": title, "questions": questions}})
        path = self.send(f"POST /api/v1/forms {body}").json["path"]
        self.send(f"POST {path} multipart q-text={MARKER}&q-file={MARKER}", EDITOR)
        self.wait()
        self.assertTrue(any(row.startswith(b"blob/") for row, _ in self.traces()))
        return path

    def test_withdrawn_answer(self):
        self.send(f"POST {self.add_answered_form('Fair')}/withdraw", EDITOR)
        self.assert_gone()

    def test_deleted_form(self):
        settings = Settings(missed_mail="off")  # That mail would be the owner's own copy.
        self.do(NOTIFICATIONS.open(self.servers.table, OWNER).put(SETTINGS, settings))
        path = self.add_answered_form(MARKER)
        self.wait(_HOUR_S, 6 * _HOUR_S)
        self.send(f"DELETE /api/v1{path}")
        self.assert_gone()


class MailTests(PurgeCase):
    def test_expunged_messages(self):
        self.add_mail()
        for _ in range(_KEPT):
            receive(self.servers, OWNER, "kept")
        self.wait()
        self.send(r"IMAP SELECT INBOX ; STORE 1:2 +FLAGS (\Deleted) ; EXPUNGE")
        self.assert_gone(lambda: self.assert_found("mail"))

    def test_deleted_folder(self):
        self.add_mail()
        self.send(f"IMAP CREATE {MARKER} ; UNSUBSCRIBE {MARKER} ; SELECT INBOX ; MOVE 1:2 {MARKER}")
        self.wait()
        self.send(f"IMAP DELETE {MARKER}")
        self.assert_gone()

    def test_message_that_was_taken_back_and_discarded(self):
        self.do(self.cloud.job_runner.run_now(COLLECTION))
        form = f"multipart token={'a' * 32}&to={EDITOR}&subject={MARKER}&text={MARKER}"
        token = self.send(f"POST /mail/send {form}").find(r"sent=(\w+)")
        self.send(f"POST /mail/undo-send token={token}")
        self.send(r"IMAP SELECT Drafts ; STORE 1 +FLAGS (\Deleted) ; EXPUNGE")
        self.assert_gone()


class ChatTests(PurgeCase):
    def setUp(self):
        super().setUp()
        self.send(f"POST /chat/new name=plans&members={EDITOR}")
        for _ in range(_KEPT):
            self.post("kept")

    def add_message(self):
        file = self.send(f"POST {_CHANNEL}/attachments?filename={MARKER}.txt {_LONG}").json["id"]
        message = self.post(f"@{EDITOR} @{MANAGER} {MARKER}", attachments=[file])
        self.wait()
        return message

    def test_deleted_message(self):
        self.send(f"DELETE {_CHANNEL}/messages/{self.add_message()}")
        self.assert_gone(lambda: self.assert_found("message"))

    def test_file_of_a_deleted_message_in_general(self):
        path = "/api/v1/chat/channels/general"
        file = self.send(f"POST {path}/attachments?filename=a.txt {MARKER}").json["id"]
        message = self.send(f'POST {path}/messages {{"text": "a", "attachments": ["{file}"]}}')
        self.send(f"DELETE {path}/messages/{message.json['id']}")
        self.assert_gone()

    def test_edited_message(self):
        message = self.post(f"@{EDITOR} {MARKER}")
        self.wait()
        self.send(f'PATCH {_CHANNEL}/messages/{message} {{"text": "@{EDITOR} harmless"}}')
        self.assert_gone(
            lambda: self.assertIn("harmless", self.send("NOTIFICATION mention", EDITOR).body)
        )

    def test_deleted_channel(self):
        self.add_message()
        self.do(self.cloud.chat.deletion.start(self.send(f"GET {_CHANNEL}").json["id"]))
        self.assert_gone()

    def test_channel_in_the_trash(self):
        self.add_message()
        channel = self.send(f"GET {_CHANNEL}").json["id"]
        self.do(self.cloud.chat.trash().add(channel))
        self.wait()
        self.purge(empties_trash=False)
        self.assertTrue(self.traces())
        self.purge()
        self.assertEqual(self.traces(), [])


class CalendarAndContactTests(TrashCase):
    def test_deleted_meeting(self):
        people = f"ORGANIZER:mailto:{OWNER}@penncloud", f"ATTENDEE:mailto:{EDITOR}@penncloud"
        self.send(f"PUT /calendars/$me/default/a.ics {event('a', *people, title=MARKER)}")
        [copy] = self.send(f"GET /api/v1/calendars/default/events?{DAYS}", EDITOR).json["events"]
        self.send(f"POST /calendar/default/answer/{copy['name']} answer=ACCEPTED", EDITOR)
        self.wait()
        self.purge()
        self.assertTrue(self.do(self.cloud.scheduling.reception.inbox.all(EDITOR)))
        self.send("DELETE /calendars/$me/default/a.ics")
        self.send(f"DELETE /calendars/$me/default/{copy['name']}", EDITOR)
        self.assert_gone()

    def test_deleted_calendar(self):
        self.send(f"MKCALENDAR /calendars/$me/{MARKER}")
        self.send(f"PUT /calendars/$me/{MARKER}/a.ics {event(MARKER, title=MARKER)}")
        self.send(f'PUT /api/v1/calendars/{MARKER}/shares/{EDITOR} {{"right": "read"}}')
        self.wait()
        self.send(f"DELETE /calendars/$me/{MARKER}")
        self.assert_gone()

    def test_deleted_contact(self):
        name = self.add_contact()
        self.wait()
        self.send(f"POST /contacts/books/default/cards/{name}/delete")
        self.assert_gone()


class OwnerTests(PurgeCase):
    def test_deleted_account(self):
        self.add_files()
        self.add_mail()
        self.add_contact()
        own = self.send(f'POST /api/v1/chat/conversations {{"people": ["{OWNER}"]}}').json["id"]
        self.send(f'POST /api/v1/chat/channels/{own}/messages {{"text": "{MARKER}"}}')
        self.wait()
        self.do(self.cloud.deletions.start(OWNER, actor=ADMIN, erase_now=True))
        self.assert_gone()

    def test_deleted_group(self):
        self.send(f"PUT /dav/lab/{MARKER}.txt {_LONG}", MANAGER)
        self.send(f"PUT /calendars/$me/lab~default/a.ics {event('a', title=MARKER)}", MANAGER)
        self.send(
            f'POST /api/v1/chat/channels/lab/messages {{"text": "@channel {MARKER}"}}', MANAGER
        )
        receive(self.servers, "lab", MARKER)
        self.wait()
        self.do(self.cloud.deletions.start_group("lab", actor=ADMIN, erase_now=True))
        self.assert_gone()

    def test_late_writes_are_deleted_by_a_purge_and_also_after_it(self):
        self.do(self.cloud.deletions.start(OWNER, actor=ADMIN, erase_now=True))
        self.purge()
        for finish in (self.purge, lambda: self.wait(_HOUR_S)):
            self.do(self.servers.table.put(b"mail-index/owner", b"late", MARKER.encode()))
            finish()
            self.assertEqual(self.traces(), [])


class CourseTests(PurgeCase):
    def test_uploads_and_deliveries_go_on(self):
        self.send("PUT /dav/a.txt text")
        data, bodies = bytes(1_100_000), self.cloud.mail.bodies
        tree = self.cloud.files.as_owner(OWNER)
        blob, body = self.do(tree.blobs.create(tree.writable_row())), self.do(bodies.open())
        for writer in (blob, body):
            self.do(writer.write(data))
        self.assertEqual(self.purge(), {})
        self.do(blob.check_not_expired())
        self.do(body.finish([f"inbox/{OWNER}"]))
        self.assertEqual(self.purge(), {})
        self.assertTrue(self.do(bodies.read_all(body.message_id, len(data))) == data)

    def test_problems_are_named_and_stop_nothing_else(self):
        self.send(f"PUT /dav/a.txt {MARKER}")
        self.delete_file("a.txt")
        self.do(self.servers.table.put(b"files/editor", b"garbage/1", b"damaged"))
        problems = self.purge({"storage-2": "it is not running"})
        self.assertEqual(list(problems), ["files editor", "storage-2"])
        self.assertEqual(self.traces(), [])
        self.assertIn("incomplete", self.send("GET /admin/audit", ADMIN).body)

    def test_nothing_is_purged_again_without_a_further_deletion(self):
        self.add_mail()
        self.send("IMAP SELECT INBOX ; MOVE 1 Trash")
        self.send(f"PUT /calendars/$me/default/a.ics {event('a')}")
        self.send("DELETE /calendars/$me/default/a.ics")
        self.send("PUT /dav/a.txt text")
        self.delete_file("a.txt")
        self.wait(310, _HOUR_S, 6 * _HOUR_S)
        self.do(self.cloud.jobs.schedule_owner(OWNER))
        self.wait()
        self.assertEqual(self.do(self.cloud.jobs.first_due(PURGE, 1)), [])
