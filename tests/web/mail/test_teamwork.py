"""The assignee and the internal notes of a conversation."""

from urllib.parse import urlencode

from penncloud.services.mail.sharing.notes import notes_on
from tests.edits.open_form import OpenForm
from tests.rights.world import PASSWORD
from tests.web.mail.delegation_case import BOX, INBOX, OUTSIDER, DelegationCase

MESSAGE = f"{BOX}/folders/inbox/messages/1"


class TeamworkTests(DelegationCase):
    def setUp(self):
        super().setUp()
        self.grant()
        self.mailbox = self.cloud.mail.mailbox("ann")
        self.thread = self.wait(self.mailbox.get("inbox", 1)).entry.thread

    def test_a_note_is_in_no_mail(self):
        for _ in range(2):
            self.bob.do("POST /mail/@ann/notes", thread=self.thread, text="<b>Pays late</b>")
        self.assertEqual(self.ann.get("/mail/inbox/1").count("&lt;b&gt;Pays late"), 1)
        for how in ("reply", "forward", "edit"):
            path = f"/mail/@ann/inbox/1/{how}"
            form = OpenForm(None, path, self.bob.get(path), "subject", "#compose")
            fields = form.fields | {"to": OUTSIDER}
            self.bob.do(f"POST {form.action} multipart {urlencode(fields, doseq=True)}")
        mail = [
            self.sent_outside(),
            self.bob.ask(f"IMAP SELECT {INBOX} ; FETCH 1 BODY[]").body,
            self.bob.get("/mail/@ann/inbox/1?view=print"),
        ]
        self.assertEqual([("When?" in x, "Pays" in x) for x in mail], [(True, False)] * 3)

    def test_each_request_of_a_script_adds_a_note(self):
        for text in ("a", "b"):
            self.bob.do(f"POST {MESSAGE}/notes", {"text": text})
        notes = self.ann.do(f"GET {MESSAGE}/teamwork").json["notes"]
        self.assertEqual(sorted(each["text"] for each in notes), ["a", "b"])

    def test_the_author_and_the_owner_delete_a_note(self):
        ids = [
            x.do(f"POST {MESSAGE}/notes", {"text": "a"}).json["id"] for x in (self.ann, self.bob)
        ]
        self.assertEqual(self.bob.ask(f"DELETE {MESSAGE}/notes/{ids[0]}").status, 403)
        for each in ids:
            self.ann.do(f"DELETE {MESSAGE}/notes/{each}")
        self.assertEqual(self.ann.do(f"GET {MESSAGE}/teamwork").json["notes"], [])

    def test_notes_follow_a_move_and_end_with_the_conversation(self):
        self.ann.do(f"POST {MESSAGE}/move", {"folder": "trash"})
        self.bob.do("POST /mail/@ann/notes", thread=self.thread, message="inbox/1", text="Later")
        self.revoke()
        self.assertIn("Later", self.ann.get("/mail/trash/1"))
        self.ann.do("POST /mail/trash/delete", uid=1, confirmed=1)
        self.servers.clock.advance(600)
        self.world.settle()
        self.assertEqual(self.wait(notes_on(self.mailbox, self.thread)), [])

    def test_an_assignment_is_a_label_and_notifies(self):
        self.ann.do("POST /mail/assign", thread=self.thread, user="bob")
        self.assertIn("ann assigned a conversation to you", self.notifications(self.bob))
        self.assertIn("Budget", self.bob.get("/mail/@ann/search?q=label:@bob"))
        self.assertIn("assigned-to-bob", self.bob.ask(f"IMAP SELECT {INBOX} ; FETCH 1 FLAGS").body)
        self.assertEqual(
            self.bob.do(f"PUT {MESSAGE}/assignee", {"user": "ann"}).json["assignee"], "ann"
        )
        self.assertNotIn("ann assigned a conversation to you", self.notifications(self.bob))
        self.assertIsNone(self.bob.do(f"PUT {MESSAGE}/assignee", {"user": None}).json["assignee"])
        self.assertEqual(self.bob.ask(f'PUT {MESSAGE}/assignee {{"user": "ken"}}').status, 409)

    def test_replies_inherit_the_assignee_and_each_message_can_reassign(self):
        self.bob.do(f"PUT {MESSAGE}/assignee", {"user": "ann"})
        self.ann.do(f"PUT {MESSAGE}/assignee", {"user": "bob"})
        first = self.ann.do(f"GET {MESSAGE}").json["message_id"]
        self.bob.do(f"POST {MESSAGE}/move", {"folder": "archive"})
        reply = f"From: ken@penncloud\r\nReferences: {first}\r\nSubject: Re: Budget\r\n\r\nNow?"
        self.ken.do(f"SMTP ken@penncloud ann@penncloud {reply}")
        self.world.settle()
        self.assertIn("assigned-to-bob", self.bob.ask(f"IMAP SELECT {INBOX} ; FETCH 1 FLAGS").body)
        self.ann.do(f"IMAP APPEND Sent {{{len(reply)}+}}\r\n{reply}")
        self.ann.do(f"PUT {BOX}/folders/sent/messages/1/assignee", {"user": "ann"})
        self.assertNotIn("ann assigned a conversation to you", self.notifications(self.bob))

    def test_an_assignment_stays_in_its_mailbox(self):
        self.ann.do(f"PUT {MESSAGE}/assignee", {"user": "bob"})
        self.ann.do("IMAP SELECT INBOX ; STORE 1 +FLAGS (urgent) ; MOVE 1 Shared/lab/INBOX")
        moved = self.ann.do(f"GET {MESSAGE.replace('/ann/', '/lab/')}/teamwork").json
        labels = self.wait(self.cloud.mail.mailbox("lab").labels())
        self.assertEqual((moved["assignee"], [each.title for each in labels]), (None, ["Urgent"]))

    def test_the_next_owner_of_a_name_has_neither_its_conversations_nor_its_notes(self):
        self.bob.do(f"PUT {MESSAGE}/assignee", {"user": "bob"})
        note = self.bob.do(f"POST {MESSAGE}/notes", {"text": "a"}).json["id"]
        self.wait(self.cloud.deletions.start("bob", actor="admin", erase_now=True))
        self.wait(self.cloud.deletions.complete("bob"))
        self.world.admin.do("POST /api/v1/deletions/bob/release", {})
        self.world.admin.do("POST /api/v1/users", {"name": "bob", "password": PASSWORD})
        self.world.log_in("bob", "bob")
        bob = self.world.clients["bob"]
        self.grant()
        found = bob.do(f"GET {MESSAGE}/teamwork").json
        [action] = self.ann.items("/mail/delegate-actions", "actions")
        names = [found["assignee"], found["notes"][0]["author"], action["user"]]
        self.assertEqual(names, ["bob (former member)"] * 3)
        self.assertEqual(bob.ask(f"DELETE {MESSAGE}/notes/{note}").status, 403)
        self.assertNotIn("Delete note", bob.get("/mail/@ann/inbox/1"))
        assigned = self.ann.do(f"PUT {MESSAGE}/assignee", {"user": "bob"}).json
        self.assertEqual(assigned["assignee"], "bob")
        self.assertIn("ann assigned a conversation to you", self.notifications(bob))
        self.assertIn("Budget", bob.get("/mail/@ann/search?q=label:@bob"))
        titles = [each.title for each in self.wait(self.mailbox.labels())]
        self.assertEqual(titles, ["@bob (former member)", "@bob"])

    def test_a_personal_mailbox_has_no_panel(self):
        self.assertIn('id="teamwork"', self.ann.get("/mail/inbox/1"))
        self.assertNotIn('id="teamwork"', self.ken.get("/mail/sent/1"))
