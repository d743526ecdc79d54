"""What guests are given in files, documents, chat and calendars. `tests.rights` tries each route."""

import html
import json
import re
from datetime import UTC, datetime
from urllib.parse import quote

from penncloud.services.base.rights import SYSTEM
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.joining.feature import JoiningFeature
from tests.harness.guests import ADDRESS, add_guest, allow_guests, record_notices
from tests.rights.rows.calendars import WHEN, event
from tests.rights.rows.files import TUS, TUS_DATA
from tests.rights.ways import base64
from tests.web.files.documents.case import PASSWORD
from tests.web.files.documents.feature_cases import CommentCase


class GuestCase(CommentCase):
    def setUp(self):
        super().setUp()
        self.do(allow_guests(self.cloud))
        self.mails = record_notices(self, self.cloud)
        self.do(self.cloud.people.update("eve", full_name="Eve Unseen"))

    def send(self, user, request, **headers):
        answer = self.request(user, request, **headers)
        self.assertTrue(answer.is_ok, f"{request}: {answer.summary}")
        return answer

    def log_in_guest(self):
        self.guest = self.do(self.cloud.guests.find(ADDRESS)).name
        self.sessions["gina"] = self.do(self.cloud.sessions.start_guest(self.guest, []))

    def reached(self):
        return [each.title for each in self.do(self.cloud.guests.reached(self.guest))]

    def promote(self):
        """Let eve take over, twice as after a crash."""
        for feature in self.cloud.features * 2:
            if feature.name in ("files", "chat", "calendars"):
                self.do(feature.promote_guest(self.guest, "eve"))


class LeavingTests(GuestCase):
    def setUp(self):
        super().setUp()
        self.send("ann", f"POST /file/share folder=root&name=Lab&do=share&role=edit&user={ADDRESS}")
        self.send("ann", f"POST /chat/new name=deal&private=1&members={ADDRESS}")
        self.send("ann", f"POST /calendar/default/sharing names={ADDRESS}&right=busy")
        self.log_in_guest()
        self.write("gina", "Fine")
        self.send("gina", "GET /account/export")
        admin = self.do(self.cloud.accounts.create("admin", PASSWORD, reserved_names=True))
        self.sessions["admin"] = self.do(self.cloud.sessions.start(admin))

    def end(self, action):
        self.send("admin", f"POST /admin/guests/{self.guest}/{action}")
        self.run_jobs_after(400)
        for path in (
            "file/share?folder=root&name=Lab",
            "chat/c/deal/details",
            "calendar/default/sharing",
        ):
            self.assertNotIn(self.guest, self.send("ann", f"GET /{path}").body)

    def test_a_removal_leaves_the_comments_without_the_name(self):
        self.end("remove confirm=1")
        self.assertRegex(self.ask("ann").body, "Guest.*Fine")
        self.assertNotIn("gina", self.ask("ann").body)

    def test_a_promotion_keeps_all_items(self):
        self.end("promote username=glee")
        titles = {each.title for each in self.do(self.cloud.guests.reached("glee"))}
        self.assertLessEqual({"Lab", "#deal", "Calendar (ann)"}, titles)
        self.assertFalse(self.do(self.cloud.calendars.open("glee", "ann~default")).can_read)
        self.assertRegex(self.ask("ann").body, "glee.*Fine")

    def test_the_comments_of_a_guest_become_those_of_the_user(self):
        self.end("promote username=glee")
        account = self.do(self.cloud.accounts.get("glee"))
        self.sessions["glee"] = self.do(self.cloud.sessions.start(account))
        button = r"data-action=\"edit"
        self.assertEqual([button in self.ask(x).body for x in ("glee", "bob")], [True, False])
        self.write("glee", "Better")
        self.write("bob", "Worse")
        self.delete("bob", "t")
        self.write("bob", "Why?", "r")
        self.assertEqual(self.texts(), ["Better", "Why?"])
        self.assertEqual(self.news("glee"), [("bob replied to a comment", "a: Why?")])
        self.delete("glee", "t")
        self.assertEqual(self.texts(), [])


class FileTests(GuestCase):
    def share(self, names=ADDRESS, more="role=edit", item="folder=root&name=Lab"):
        return self.request("ann", f"POST /file/share {item}&do=share&user={quote(names)}&{more}")

    def test_the_mail_has_the_note_and_the_last_day(self):
        self.successResultOf(self.cloud.people.update("ann", full_name="Ann Ash"))
        self.share(more="role=edit&note=See+page+2&expires=2099-05-04")
        [(_, _, text)] = self.mails
        self.assertRegex(text, "(?s)expires after .*2099.*Note from Ann Ash.*See page 2")

    def test_only_a_valid_link_tells_who_has_shared_what(self):
        self.share()
        link = re.search(r"/guest/login\?\S+", self.mails[0][2])[0]
        self.assertRegex(self.send("eve", f"GET {link}").body, "ann.* has shared <bdi>“Lab”")
        wrong = link.replace("code=", "code=x")
        self.assertNotIn("“Lab”", self.request("eve", f"GET {wrong}").body)

    def test_an_address_gets_one_mail_however_it_is_written(self):
        self.share("Gina Lee <GINA@Outside.example>; bob")
        dialog = self.share(more="role=view")
        self.log_in_guest()
        [(address, subject, text)] = self.mails
        self.assertEqual((address, subject), (ADDRESS, "ann shared “Lab” with you"))
        self.assertIn(self.folder.id, text)
        self.assertIn(f"<small>{ADDRESS}</small>", dialog.body)
        self.assertEqual(self.reached(), ["Lab"])
        body = json.dumps({"path": "/Lab", "recipient": ADDRESS})
        share = self.send("ann", f"POST /api/v1/shares {body}").json
        self.assertEqual((share["recipient"], share["address"]), (self.guest, ADDRESS))
        self.assertIn(ADDRESS, self.send("ann", "GET /account/export").body)
        self.send("ann", f"DELETE /api/v1/shares/{share['id']}")
        self.assertEqual(self.reached(), [])

    def test_a_refused_share_invites_nobody(self):
        self.assertIn("no user", self.share(f"{ADDRESS}, nobody").body)
        self.assertIn("not an email address", self.share(f"{ADDRESS}, a@b").body)
        self.assertIn("in the past", self.share(more="expires=2001-01-01").body)
        self.assertIn("has been removed", self.share("_0123456789ab").body)
        chips = f"POST /people/owners/chips text={ADDRESS}&kind="
        self.assertNotIn("data-problem", self.send("ann", chips + "guests").body)
        self.assertIn("data-problem", self.send("ann", chips + "owners").body)
        self.do(self.cloud.settings.change("admin", guests="off"))
        self.assertIn("guests are turned off", self.share().body)
        self.assertEqual((self.do(self.cloud.guests.find(ADDRESS)), self.mails), (None, []))

    def test_a_guest_stores_only_in_the_space_of_the_owner(self):
        self.share()
        self.log_in_guest()
        item = f"folder={self.folder.id}:{self.folder.id}&item=:a.md&target=root"
        for request in (
            "PUT /file/content?folder=root&name=new text",
            "POST /file/upload multipart folder=root&file=text",
            "POST /file/folder folder=root&name=new",
            'POST /file/note {"folder": "root", "name": "new"}',
            f"POST /file/copy {item}",
            f"POST /file/move {item}",
        ):
            self.request("gina", request)
        listing = self.do(self.cloud.files.home(self.guest).list(ROOT))
        self.assertEqual([each.name for each in listing.entries], ["Lab"])
        headers = TUS | {"upload-length": "5", "upload-metadata": f"filename {base64('big')}"}
        self.assertFalse(self.request("gina", "POST /files/tus", **headers).is_ok)
        headers["upload-metadata"] += f",path {base64('Lab')}"
        upload = self.send("gina", "POST /files/tus", **headers).find(r"/tus/(\S+)")
        self.send("gina", f"POST /files/tus/{upload} 12345", **TUS_DATA)
        self.assertEqual(self.do(self.cloud.quotas.usage("ann")).parts["files"], self.file.size + 5)
        self.promote()
        self.run_jobs_after(90_000)
        self.assertEqual(self.content(self.entry("big")), b"12345")

    def test_a_single_document_is_edited_by_name_until_its_share_ends(self):
        self.share(item=f"folder={self.folder.id}&name=a.md")
        self.log_in_guest()
        saved = {"folder": ROOT, "name": "a.md", "text": "plain\n", "etag": self.file.etag}
        self.send("gina", f"POST /file/edit {json.dumps(saved)}")
        ann, gina = self.editor("ann"), self.editor("gina", frontend=1)
        self.settle()
        gina.type("hers")
        self.check_text("plain\nhers", ann, gina)
        self.assertIn("gina (guest)", [each["name"] for each in ann.people.values()])
        self.do(self.shares.unshare(self.file.id, self.guest))
        self.settle()
        self.assertIsNone(gina.socket)

    def editors_just_after_the_expiry(self):
        self.share()
        self.log_in_guest()
        now = self.cloud.environment.now
        today = datetime.fromtimestamp(now(), UTC).date()
        self.do(self.cloud.feature(JoiningFeature).guests.set_last_day("admin", ADDRESS, today))
        end = self.do(self.cloud.guests.get(self.guest)).expires
        self.servers.clock.advance(end - now() - 8)
        ann, gina = self.editor("ann"), self.editor("gina", frontend=1)
        gina.type("early")
        self.wait(end - now() - 0.5)
        self.assertIn("early", str(ann.text))
        self.assertIsNotNone(gina.socket)
        self.servers.clock.advance(end - now())
        return ann, gina

    def test_no_edit_is_accepted_after_the_expiry(self):
        ann, gina = self.editors_just_after_the_expiry()
        gina.type("late")
        self.settle()
        self.assertNotIn("late", str(ann.text))
        self.assertIsNone(gina.socket)

    def test_no_edit_is_sent_after_the_expiry(self):
        ann, gina = self.editors_just_after_the_expiry()
        ann.type("secret")
        self.settle()
        self.assertNotIn("secret", str(gina.text))
        self.assertIsNone(gina.socket)

    def test_comments_show_a_guest_only_the_people_of_the_document(self):
        def suggested(user, typed):
            return self.ask(user, "/people", f"q=@{typed}").body

        self.share()
        self.log_in_guest()
        self.assertIn('"@gina (guest)"', suggested("bob", "gi"))
        self.assertEqual((suggested("gina", "e") + suggested("gina", "b")).strip(), "")
        self.write("bob", "Look, @gina (guest).")
        self.assertIn("@bob", suggested("gina", "b"))
        self.assertEqual(
            self.news(self.guest), [("bob mentioned you in a comment", "a: Look, @gina (guest).")]
        )
        self.assertEqual(self.write("gina", "@eve?", "r"), {"without_access": []})
        self.assertEqual(self.news("bob")[0][0], "gina (guest) replied to a comment")
        self.assertNotIn(self.guest, self.ask("ann").body)

    def test_a_new_user_gets_the_shares_with_their_limits(self):
        self.share(more="role=view&hide_download=yes")
        self.log_in_guest()
        self.promote()
        entry = self.do(self.cloud.files.home("eve").lookup(["Lab", "a.md"]))
        self.assertEqual((entry.can_change, entry.can_download), (False, False))


class ChatTests(GuestCase):
    def setUp(self):
        super().setUp()
        self.chat = self.cloud.chat
        self.send("ann", f"POST /chat/new name=deal&private=1&members={ADDRESS}")
        self.send("ann", "POST /chat/new name=picnic")
        self.log_in_guest()

    def open(self, user=SYSTEM):
        return self.do(self.chat.channels.open(user, "deal"))

    def post(self, user, text):
        token = self.cloud.environment.entropy(16).hex()
        return self.do(self.chat.messages.post(self.open(user), text, token))

    def test_a_guest_finds_no_other_people_or_channels(self):
        self.assertEqual([each[1] for each in self.mails], ["ann shared “#deal” with you"])
        self.assertEqual(self.reached(), ["#deal"])
        self.assertIn("/chat/c/deal", self.send("gina", "GET /chat").head)
        message = self.post(self.guest, "@eve @ann #picnic #general")
        self.assertEqual((message.mentions, message.channels), (("ann",), {}))
        for path in (
            "switcher?q=e",
            "switcher?q=p",
            "frame",
            "c/deal/details",
            "c/deal/suggestions?q=@e",
            "c/deal/suggestions?q=%23",
        ):
            self.assertNotRegex(
                self.send("gina", f"GET /chat/{path}").body, "Unseen|picnic|general"
            )
        hint = self.send("gina", 'POST /chat/c/deal/outsiders {"text": "@eve"}')
        self.assertEqual(hint.json, {"hint": ""})
        self.assertIn("@ann", self.send("gina", "GET /chat/c/deal/suggestions?q=@a").body)

    def test_a_guest_is_mentioned_by_name_and_only_users_see_the_address(self):
        self.post("ann", f"_Hello_ @{self.guest}!")
        self.wait()
        [news] = self.do(self.cloud.notifications.news(self.guest)).notifications
        self.assertEqual(news.text, "Hello @gina (guest)!")
        self.send("ann", "POST /chat/c/deal/add members=hal@rival.example")
        self.assertIn("hal@rival", self.send("ann", "GET /chat/c/deal/details").body)
        self.assertNotIn("hal@rival", self.send("gina", "GET /chat/c/deal/details").body)

    def test_the_field_has_the_name_of_a_guest_unless_another_has_the_same(self):
        def suggested():
            return self.send("ann", "GET /chat/c/deal/suggestions?q=@eve").body

        self.do(self.cloud.people.update(self.guest, full_name="Eve *"))
        self.assertIn('"@Eve * (guest)"', suggested())
        typed = {"text": "@Eve * (guest), not `@Eve * (guest)`"}
        hint = self.send("ann", f"POST /chat/c/deal/outsiders {json.dumps(typed)}")
        self.assertEqual(hint.json, {"hint": ""})
        sent = self.send(
            "ann", f"POST /chat/c/deal/messages {json.dumps(typed | {'id': 'a' * 32})}"
        )
        url = f"/chat/c/deal/messages/{sent.json['id']}"
        self.assertEqual(self.send("ann", f"GET {url}").json, typed)
        self.send("ann", f"POST {url} {json.dumps(typed)}")
        message = self.do(self.open().history.get(sent.json["id"]))
        self.assertEqual(message.text, f"@{self.guest}, not `@Eve * (guest)`")
        self.assertEqual(message.mentions, (self.guest,))
        namesake = self.do(add_guest(self.cloud, "hal@rival.example", "Eve *"))
        self.send("ann", f"POST /chat/c/deal/add members={namesake}")
        self.assertIn(f'"@{self.guest}"', suggested())
        self.assertEqual(self.send("ann", f"GET {url}").json["text"], message.text)

    def test_a_search_finds_the_messages_from_a_guest(self):
        self.post(self.guest, "Price agreed")
        self.post("ann", "Price offered")
        for query, expected in (("from:Gina", "agreed"), ("-from:@gina", "offered")):
            body = self.send("ann", f"GET /search/suggestions?q=price+{query}").body
            self.assertEqual([x for x in ("agreed", "offered") if x in body], [expected])

    def test_a_channel_with_guests_stays_private_and_with_a_user(self):
        for request, refusal in (
            (f"c/picnic/add members={ADDRESS}", "Only private channels"),
            (f"c/picnic/add members={self.guest}", "Only private channels"),
            (f"direct people={self.guest}", "no account"),
            ("c/deal/settings topic=&visibility=public", "Remove them first"),
            (f"c/deal/settings topic=&managers={self.guest}", "cannot manage"),
            ("c/deal/leave", "last member"),
        ):
            self.assertIn(refusal, self.request("ann", f"POST /chat/{request}").body)
        self.do(self.chat.channels.update(self.open(), managers=()))
        self.assertFalse(self.do(self.open(self.guest).may_manage()))
        self.do(self.chat.channels.update(self.open(SYSTEM), managers=("ann",)))
        self.send("ann", f"DELETE /api/v1/chat/channels/deal/members/{ADDRESS}")
        self.assertIn("You are not in any channels", self.send("gina", "GET /chat").body)

    def test_the_files_of_a_guest_count_for_a_manager(self):
        upload = f"POST /chat/c/deal/attachments?name=a.txt {'x' * 2000}"
        file = self.send("gina", upload).json["id"]
        self.assertEqual(self.do(self.chat.attachments.used_bytes("ann")), 2000)
        self.do(self.cloud.settings.change("admin", default_quota_bytes=3000))
        self.assertIn("no space for the files of guests", self.request("gina", upload).body)
        self.send("gina", f"DELETE /chat/c/deal/attachments/{file}")
        self.assertEqual(self.do(self.chat.attachments.used_bytes("ann")), 0)

    def test_a_new_user_gets_the_membership_and_the_messages(self):
        sent = self.post(self.guest, f"I am @{self.guest}")
        self.promote()
        access = self.open("eve")
        message = self.do(access.history.get(sent.id))
        self.assertEqual(
            (message.author, message.text, message.mentions), ("eve", "I am @eve", ("eve",))
        )
        self.assertEqual(self.do(self.chat.channels.guests(access.channel)), [])

    def test_the_messages_of_a_removed_guest_stay(self):
        self.post(self.guest, "Goodbye")
        self.do(self.chat.delete(self.guest))
        self.assertRegex(self.send("ann", "GET /chat/c/deal").body, "(?s)>Former guest<.*Goodbye")
        self.assertEqual(self.request("gina", "GET /chat/c/deal").status, 404)


class CalendarTests(GuestCase):
    PAGE = "/calendar/ann~default"

    def setUp(self):
        super().setUp()
        self.send("ann", f"POST /calendar/default/sharing names={ADDRESS}&right=write")
        self.log_in_guest()

    def count(self, user="ann"):
        return self.do(self.cloud.calendars.as_owner(user)).collection.count

    def create(self, more="", calendar="ann~default"):
        opened = self.send("gina", "GET /calendar/new").find('name="opened" value="([^"]+)"')
        form = f"calendar={calendar}&title=Visit&{WHEN}&opened={quote(html.unescape(opened))}"
        return self.request("gina", f"POST /calendar/new {form}&{more}")

    def test_a_guest_has_only_the_shared_calendar(self):
        self.assertEqual((len(self.mails), self.reached()), (1, ["Calendar (ann)"]))
        self.assertIn(ADDRESS, self.send("ann", "GET /calendar/default/sharing").body)
        self.assertEqual(
            [self.create().is_ok, self.create(calendar="default").is_ok], [True, False]
        )
        self.assertEqual((self.count(), self.count(self.guest)), (1, 0))
        self.promote()
        self.assertTrue(self.do(self.cloud.calendars.open("eve", "ann~default")).can_write)
        self.send("ann", f"DELETE /api/v1/calendars/default/shares/{ADDRESS}")
        self.assertEqual(self.reached(), [])
        self.send("gina", "GET /calendar")

    def test_a_guest_causes_no_invitation_or_cancellation(self):
        self.assertEqual(
            [self.create(f"attendees={x}").status for x in ("eve", "nobody")], [403, 403]
        )
        meeting = event("m", "ORGANIZER:mailto:ann@penncloud", "ATTENDEE:mailto:bob@penncloud")
        step = {"calendar": "ann~default", "name": "m.ics", "etag": "", "earlier": base64(meeting)}
        undo = self.request("gina", f"POST /calendar/undo undo={quote(json.dumps([step]))}")
        self.assertEqual((undo.status, self.count()), (403, 0))
        self.send("ann", f"PUT /calendars/ann/default/m.ics {meeting}")
        etag = self.send("ann", "GET /api/v1/calendars/default/events/m.ics").json["etag"]
        self.assertNotRegex(
            self.send("gina", f"GET {self.PAGE}/events/m.ics").body, "/(edit|delete|notes)/"
        )
        for request in (
            f"{self.PAGE}/delete/m.ics etag={etag}",
            f"{self.PAGE}/move/m.ics etag={etag}&start=2023-11-16T10:00&end=2023-11-16T11:00",
            f"/calendar/undo undo={quote(json.dumps([step | {'etag': etag, 'earlier': ''}]))}",
        ):
            self.assertEqual(self.request("gina", f"POST {request}").status, 403, request)
        notes = self.send("ann", "POST /calendar/default/notes/m.ics").find(r"id=(\w+/\w+)")
        self.assertEqual(self.request("gina", f"GET /f/{notes}").status, 404)
