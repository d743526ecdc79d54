"""A delegate in the pages, the API, IMAP and submission. See docs/using/mail-delegation.md."""

import json
import re
from contextlib import closing
from pathlib import Path
from urllib.parse import urlencode

from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.migrations import DataVersion, UpgradePending
from penncloud.services.base.restoration import Restoration
from penncloud.services.mail.delegation import MAX_SEARCHED_AT_ONCE
from penncloud.services.mail.later.snoozing import snooze
from penncloud.services.mail.mailbox.withheld import PIECES
from tests.edits.open_form import OpenForm
from tests.harness.costs import count_reads
from tests.rights.servers import Servers
from tests.rights.world import PASSWORD
from tests.services.backups.restoring import back_up, restore
from tests.visibility.client import Client
from tests.web.core.case import FrontendCase
from tests.web.mail.delegation_case import BOX, INBOX, OUTSIDER, DelegationCase

SUBMISSION = (
    f"SMTP ann@penncloud {OUTSIDER} From: Ann <ann@penncloud>\r\n%sSubject: Hi\r\n\r\nHello"
)
TOKEN = "ab" * 24
LINK = f"http://localhost/reset?token={TOKEN}"


class GrantTests(DelegationCase):
    def test_the_form_gives_access_to_one_user(self):
        self.assertIn("password resets of other services", self.ann.get("/mail/delegates"))
        self.ann.do("POST /mail/delegates", user="Bob", last_day="2023-11-20")
        self.assertIn('value="2023-11-20"', self.ann.get("/mail/delegates"))
        self.assertIn('href="/mail/@ann"', self.bob.get("/mail"))
        self.assertIn("Budget", self.bob.get("/mail/@ann"))
        self.assertIn("You can read and answer the mail of ann", self.notifications(self.bob))
        self.assertEqual(self.ken.ask("GET /mail/@ann").status, 404)
        self.assertEqual(self.ann.ask("GET /mail/@bob").status, 404)

    def test_the_notification_of_an_ended_delegation_does_not_return(self):
        self.assertTrue(self.grant()["has_access"])
        self.revoke()
        later = self.cloud.environment.now() + 2
        self.servers.advance_until(lambda: self.cloud.environment.now() > later)
        self.grant()
        told = self.notifications(self.bob).count("You can read and answer the mail of ann")
        self.assertEqual(told, 1)

    def test_bad_input_is_explained(self):
        for user, day, problem in (
            ("ann", "2023-11-20", "your own delegate"),
            ("nobody", "2023-11-20", "no active user"),
            ("lab", "2023-11-20", "no active user"),
            ("bob, ken", "2023-11-20", "one user"),
            *(("bob", x, "last day") for x in ("", "2023-11-01", "0001-01-01", "9999-12-31")),
        ):
            answer = self.ann.ask(
                f"POST /mail/delegates {urlencode({'user': user, 'last_day': day})}"
            )
            self.assertEqual(answer.status, 409, (user, day))
            self.assertIn(problem, answer.find(r'(?s)class="problem"(.*?)</p>'))

    def test_a_renamed_owner_has_only_the_new_name(self):
        self.grant()
        self.world.admin.do("POST /api/v1/users/ann/rename", {"name": "anna"})
        self.assertIn('href="/mail/@anna"', self.bob.get("/mail"))
        self.assertIn("Budget", self.bob.get("/mail/@anna"))
        self.assertIn("Shared/anna/INBOX", self.bob.ask('IMAP LIST "" *').body)
        self.bob.do((SUBMISSION % "").replace("ann@", "anna@"))
        self.assertIn("Sender: bob@penncloud", self.sent_outside())

    def test_settings_and_filters_are_not_included(self):
        self.grant()
        for request in (
            "GET /mail/@ann/settings",
            "GET /mail/@ann/settings/filter",
            "POST /mail/@ann/settings/name name=x",
            "POST /mail/@ann/settings/signature text=x",
            "POST /mail/@ann/settings/junk off=1",
            "POST /mail/@ann/settings/vacation text=x&last_day=2023-12-01",
            "POST /mail/@ann/settings/filters field=subject&text=a&mark_read=1",
            "POST /mail/@ann/inbox/1/images show=1",
            f"GET {BOX}/filters",
            f"GET {BOX}/spam-filter",
            f'PUT {BOX}/filters {{"filters": []}}',
        ):
            self.assertEqual(self.bob.ask(request).status, 403, request)
        self.assertNotIn('/mail/@ann/settings"', self.bob.get("/mail/@ann"))
        self.assertFalse(self.bob.ask(f"IMAP GETACL {INBOX}").is_ok)
        self.assertEqual(self.bob.ask("POST /mail/@ann/settings/folders name=INBOX").status, 409)

    def test_the_owner_sees_what_was_done(self):
        self.grant()
        self.bob.do(f"IMAP SELECT {INBOX} ; FETCH 1 BODY[]")
        self.bob.do(SUBMISSION % "")
        self.bob.do(f"POST {BOX}/folders/inbox/messages/1/move", {"folder": "trash"})
        self.bob.do("POST /mail/@ann/trash/delete", uid=1, confirmed=1)
        self.ann.do(f"PATCH {BOX}/folders/sent/messages/1", {"starred": True})
        self.revoke()
        actions = self.ann.items("/mail/delegate-actions", "actions")
        self.assertEqual(
            [(each["user"], each["kind"], each["folder"], *each["subjects"]) for each in actions],
            [
                ("bob", "deleted", "trash", "Budget"),
                ("bob", "moved", "trash", "Budget"),
                ("bob", "sent", "sent", "Hi"),
                ("bob", "read", "inbox", "Budget"),
            ],
        )
        self.assertIn("bob deleted from Trash", self.ann.get("/mail/delegates"))
        self.servers.clock.advance(91 * 86_400)
        self.servers.run_jobs()
        self.assertEqual(self.wait(self.cloud.mail.delegation.actions("ann", None, 9)), ([], None))


class SendingTests(DelegationCase):
    def test_a_reply_names_both_and_stays_with_the_owner(self):
        self.grant()
        path = "/mail/@ann/inbox/1/reply"
        page = self.bob.get(path)
        self.assertEqual(re.findall(r"<option[^>]*>(\S+@\S+)</option>", page), ["ann@penncloud"])
        form = OpenForm(None, path, page, "subject", "#compose")
        self.bob.do(f"POST {form.action} multipart {urlencode(form.fields, doseq=True)}")
        self.world.settle()
        self.assertIn(
            "From: ann@penncloud\r\nSender: bob@penncloud", self.ken.get("/mail/inbox/1/raw")
        )
        self.assertIn("Sent by bob@penncloud", self.ken.get("/mail/inbox/1"))
        self.assertRegex(self.ann.get("/mail"), "Replied to by (<[^>]*>)*bob")
        self.assertEqual(self.subjects(self.ann, "sent"), ["Re: Budget"])
        self.assertEqual(self.subjects(self.bob, "sent", "bob"), [])

    def test_a_draft_from_a_group_of_the_owner_says_that_its_sender_has_changed(self):
        self.world.admin.do("POST /api/v1/groups", {"name": "board", "members": ["ann"]})
        self.grant()
        draft = "From: board@penncloud\r\n\r\nHello"
        self.ann.do(f"IMAP APPEND Drafts {{{len(draft)}+}}\r\n{draft}")
        note = "cannot send from board@penncloud here, so ann@penncloud was chosen"
        self.assertIn(note, self.bob.get("/mail/@ann/drafts/1"))
        self.assertNotIn("cannot send from", self.ann.get("/mail/drafts/1"))

    def test_a_mail_app_cannot_hide_the_delegate(self):
        self.grant()
        self.bob.do(SUBMISSION % "Sender: ken@penncloud\r\n")
        sent = self.sent_outside()
        self.assertEqual(re.findall("(?m)^Sender: (.*)", sent), ["bob@penncloud"])
        self.assertIn("From: Ann <ann@penncloud>", sent)
        self.assertEqual(sent.split()[-1], "Hello")
        both = f"SMTP bob@penncloud {OUTSIDER} From: bob@penncloud, ann@penncloud\r\n\r\nHello"
        self.assertFalse(self.bob.ask(both).is_ok)

    def test_the_groups_of_the_owner_are_not_included(self):
        self.world.admin.do("POST /api/v1/groups", {"name": "board", "members": ["ann"]})
        self.grant()
        request = f'POST /api/v1/mail/send {{"from": "board@penncloud", "to": ["{OUTSIDER}"]}}'
        self.assertFalse(self.bob.ask(request).is_ok)


class EndTests(DelegationCase):
    def assert_ended_by(self, end):
        self.grant()
        later = {"from": "ann@penncloud", "to": [OUTSIDER], "send_at": self.time(7300)}
        self.bob.do("POST /api/v1/mail/send", later)
        selected = self.begin(self.bob, f"IMAP SELECT {INBOX} ; FETCH 1 BODY.PEEK[]")
        live = self.begin(self.bob, "LIVE mailbox:ann")
        self.assertIn('href="/mail/@ann"', self.bob.get("/mail"))
        end()
        self.assertNotIn("Budget", selected.finish().body)
        self.assertEqual(self.bob.ask("GET /mail/@ann").status, 404)
        self.assertNotIn('href="/mail/@ann"', self.bob.get("/mail"))
        self.assertFalse(self.bob.ask(SUBMISSION % "").is_ok)
        self.wait(self.cloud.mail.mailbox("ann").editor.mark("inbox", [1], unread=False))
        self.assertNotIn("event: mailbox:ann", live.finish().body)
        self.servers.clock.advance(7400)
        self.assertEqual(self.sent_outside(), "")
        self.assertEqual(len(self.subjects(self.bob, "drafts", "bob")), 1)

    def test_revocation(self):
        self.assert_ended_by(self.revoke)

    def test_date_without_the_job(self):
        def let_expire():
            self.servers.clock_error_s = 7201

        self.assert_ended_by(let_expire)

    def test_disabled_owner(self):
        self.assert_ended_by(
            lambda: self.world.admin.do("PATCH /api/v1/users/ann", {"enabled": False})
        )

    def test_password_reset_of_the_owner(self):
        self.assert_ended_by(lambda: self.wait(self.cloud.mail.revoke("ann", ())))

    def test_the_stream_has_events_before_the_end(self):
        self.grant()
        live = self.begin(self.bob, "LIVE mailbox:ann")
        self.wait(self.cloud.mail.mailbox("ann").editor.mark("inbox", [1], unread=False))
        self.assertIn("event: mailbox:ann", live.finish().body)

    def test_a_delegate_who_was_disabled_does_not_get_it_back(self):
        self.grant()
        for is_enabled in (False, True):
            self.world.admin.do("PATCH /api/v1/users/bob", {"enabled": is_enabled})
        self.assertEqual(self.ann.items("/mail/delegates", "delegates"), [])

    def test_a_restore_does_not_bring_it_back(self):
        self.grant()
        with closing(back_up(self.cloud, self.wait, Path(self.mktemp()))) as repository:
            self.revoke()
            restore(self.cloud, self.wait, repository)
        after = Servers(self.servers.snapshot())
        bob = Client("bob", self.bob.login, after, [])
        self.assertEqual(bob.ask("GET /api/v1/mail/mailboxes").status, 200)
        self.assertEqual(bob.ask(f"GET {BOX}/folders/inbox/messages").status, 404)


class PrivateMailTests(DelegationCase):
    def send_link(self):
        text = f"Private:\n\nhttp://localhost/reset?name=ann&token={TOKEN}\n"
        self.wait(self.cloud.mail.notices.send("ann@penncloud", "Private", text))

    def append(self, headers):
        message = f"{headers}\r\nSubject: Private\r\n\r\nhttp://localhost/reset?token={TOKEN}\r\n"
        self.ann.do(f"IMAP APPEND Archive {{{len(message)}+}}\r\n{message}")

    def everything(self, client):
        pages = ["/", "/notifications", "/offline/items", "/search?q=reset&kind=mail"]
        pages += ["/offline/items/mail?key=ann/inbox", "/mail/@ann/search?q=reset"]
        requests = []
        for folder, name in (("inbox", "INBOX"), ("archive", "Archive"), ("sent", "Sent")):
            pages += [f"/mail/@ann/{folder}", f"{BOX}/folders/{folder}/messages"]
            pages += [f"/mail/@ann/{folder}/{n}{x}" for n in (1, 2, 3) for x in ("", "/raw")]
            requests.append(f"IMAP EXAMINE Shared/ann/{name} ; UID FETCH 1:* BODY.PEEK[]")
        return "".join([*map(client.get, pages), *(client.ask(x).body for x in requests)])

    def assert_withheld(self, count):
        seen = self.everything(self.bob)
        self.assertIn("Budget", seen)
        self.assertNotIn("Private", seen)
        self.assertNotIn(TOKEN[:20], seen)
        withheld = self.ann.items("/mail/withheld", "messages")
        self.assertEqual(len(withheld), count)
        for each in withheld:
            path = f"/mail/delegates/withheld/{each['id']}"
            self.assertIn(TOKEN, self.ann.get(path))
            self.assertEqual(self.bob.ask(f"GET {path}").status, 404)

    def test_earlier_and_later_links(self):
        self.send_link()
        self.assertIn("Private", self.everything(self.ann))  # This also fills the indexes.
        self.world.settle()
        self.grant()
        self.send_link()
        self.assert_withheld(2)

    def fill_mailbox(self):
        self.send_link()
        for _ in range(MAX_SEARCHED_AT_ONCE):
            self.ann.do("IMAP APPEND Junk {14+}\r\nSubject: a\r\n\r\n")

    def test_access_to_a_large_mailbox_begins_after_the_job(self):
        self.fill_mailbox()
        body_reads = count_reads(self.servers.table, b"message/")
        self.grant()
        self.assertLess(body_reads["requests"], 10)
        self.assertEqual(self.bob.ask("GET /mail/@ann").status, 404)
        self.world.settle()
        self.assert_withheld(1)
        self.assertIn("You can read and answer the mail of ann", self.notifications(self.bob))

    def test_the_page_and_the_api_say_that_the_access_has_not_begun(self):
        self.fill_mailbox()
        self.assertFalse(self.grant()["has_access"])
        page = self.ann.get("/mail/delegates")
        self.assertIn("The access begins in a moment", page)
        self.assertNotIn("There is no such mail", page)
        self.world.settle()
        self.assertNotIn("The access begins in a moment", self.ann.get("/mail/delegates"))
        self.assertTrue(self.ann.items("/mail/delegates", "delegates")[0]["has_access"])

    def test_a_real_reset_that_a_colleague_forwards(self):
        self.ann.do("POST /account/recovery", address="ken@penncloud", password=PASSWORD)
        self.ken.do("PUT /api/v1/mail/forwarding", {"addresses": ["ann"], "keep_copy": False})
        self.grant()
        self.world.new_browser("visitor").do("POST /forgot", name="ann")
        self.world.settle()
        self.assertNotIn("/reset?", self.everything(self.bob))
        [withheld] = self.ann.items("/mail/withheld", "messages")
        self.assertEqual(withheld["subject"], "Choose a new password")

    def test_a_reply_and_a_forward_that_quote_the_link(self):
        self.send_link()
        for how in ("reply", "forward"):
            path = f"/mail/inbox/2/{how}"
            form = OpenForm(None, path, self.ann.get(path), "subject", "#compose")
            fields = form.fields | {"to": OUTSIDER}
            self.ann.do(f"POST {form.action} multipart {urlencode(fields, doseq=True)}")
        self.world.settle()
        self.servers.clock_error_s = 29 * 86_400
        for user in ("ann", "bob"):
            self.world.log_in(user, user)
        self.ann, self.bob = self.world.clients["ann"], self.world.clients["bob"]
        self.grant()
        self.assert_withheld(3)

    def test_a_link_that_somebody_has_pasted(self):
        body = {"to": ["ann"], "subject": "Private", "text": f"http://a/reset?token={TOKEN}"}
        self.ken.do("POST /api/v1/mail/send", body)
        self.grant()
        self.ken.do("POST /api/v1/mail/send", body)
        self.assert_withheld(2)

    def test_links_whose_message_id_a_provider_has_replaced(self):
        self.append("From: Cloud <postmaster@penncloud>\r\nMessage-ID: <1@ses.test>")
        self.grant()
        self.append("From: postmaster@penncloud\r\nMessage-ID: <2@ses.test>")
        self.assert_withheld(2)

    def test_other_notices_stay(self):
        self.grant()
        self.wait(self.cloud.mail.notices.send("ann@penncloud", "Reminder", "At nine"))
        self.assertEqual(self.subjects(self.bob), ["Reminder", "Budget"])

    def test_the_mail_returns_whole_after_the_last_day(self):
        self.send_link()
        self.ann.do(f"PATCH {BOX}/folders/inbox/messages/2", {"starred": True})
        raw = self.ann.get("/mail/inbox/2/raw")
        before = self.ann.items("/mail/mailboxes/ann/folders/inbox/messages", "messages")[0]
        usage = self.wait(self.cloud.mail.usage("ann"))
        self.grant()
        self.world.settle()
        self.servers.clock.advance(7300)
        self.world.settle()
        after = self.ann.items("/mail/mailboxes/ann/folders/inbox/messages", "messages")[0]
        self.assertEqual(after, before | {"uid": 3})
        self.assertEqual(self.ann.get("/mail/inbox/3/raw"), raw)
        self.assertEqual(self.wait(self.cloud.mail.usage("ann")), usage)
        self.assertFalse(self.wait(self.cloud.mail.mailbox("ann").row.has_any(PIECES)))

    def test_every_copy_returns_to_its_folder(self):
        to_herself = {"to": ["ann"], "subject": "Private", "text": LINK}
        self.ann.do("POST /api/v1/mail/send", to_herself)
        self.world.settle()
        self.ann.do("IMAP SELECT INBOX ; COPY 2 Archive")
        self.grant()
        self.ann.do("POST /api/v1/mail/send", to_herself)
        self.world.settle()
        self.assert_withheld(5)
        self.revoke()
        found = [self.subjects(self.ann, each) for each in ("inbox", "sent", "archive")]
        self.assertEqual([each.count("Private") for each in found], [2, 2, 1])

    def test_a_snoozed_message_wakes_when_it_has_returned(self):
        self.send_link()
        until = self.cloud.environment.now() + 60
        self.wait(snooze(self.cloud.mail.mailbox("ann"), [("inbox", 2)], until))
        self.grant()
        self.servers.clock.advance(120)
        self.servers.run_jobs()
        self.revoke()
        self.servers.run_jobs()
        self.assertEqual(self.subjects(self.ann), ["Private", "Budget"])

    def test_a_scheduled_link_is_refused_instead_of_never_being_sent(self):
        later = {"to": [OUTSIDER], "subject": "Private", "text": LINK, "send_at": self.time(600)}
        self.ann.do("POST /api/v1/mail/send", later)
        until = json.dumps({"until": self.time(7200)})
        self.assertIn("“Private”", self.ann.ask(f"PUT /api/v1/mail/delegates/bob {until}").body)
        self.servers.clock.advance(700)
        self.assertIn("Subject: Private", self.sent_outside())
        self.grant()
        later["send_at"] = self.time(600)
        answer = self.ann.ask(f"POST /api/v1/mail/send {json.dumps(later)}")
        self.assertEqual(answer.status, 409)
        self.assertIn("private link", answer.body)

    def compose(self, action):
        form = OpenForm(None, "/mail/compose", self.ann.get("/mail/compose"), "subject", "#compose")
        fields = form.fields | {"to": OUTSIDER, "subject": "Private", "text": LINK}
        return self.ann.ask(f"POST {action} multipart {urlencode(fields, doseq=True)}")

    def test_a_draft_with_a_link_is_refused(self):
        self.grant()
        self.assertIn("private link", self.compose("/mail/save").body)
        message = f"Subject: Private\r\n\r\n{LINK}\r\n"
        answer = self.ann.ask(f"IMAP APPEND Drafts {{{len(message)}+}}\r\n{message}")
        self.assertIn("NO [CANNOT]", answer.body)
        self.assertEqual(self.subjects(self.bob, "drafts"), [])
        self.assert_withheld(0)

    def test_sending_a_link_can_be_undone(self):
        self.grant()
        token = self.compose("/mail/send").find(r"sent=([\w-]+)")
        self.ann.do("POST /mail/undo-send", token=token)
        self.assertEqual((self.sent_outside(), self.subjects(self.bob, "drafts")), ("", []))
        self.revoke()
        self.assertEqual(self.subjects(self.ann, "drafts"), ["Private"])

    def test_restoring_the_mailbox_adds_no_second_copy(self):
        self.send_link()
        saved = Servers(self.servers.snapshot()).cloud.mail
        self.grant()
        self.wait(self.cloud.mail.restore(saved, Restoration("ann", "", lambda *_: None)))
        self.assert_withheld(1)

    def test_it_is_restored_once_from_a_backup_in_which_it_is_withheld(self):
        self.send_link()
        raw = self.ann.get("/mail/inbox/2/raw")
        self.grant()
        saved = Servers(self.servers.snapshot()).cloud.mail
        self.revoke()
        self.wait(self.cloud.mail.mailbox("ann").editor.delete("inbox", [3]))
        for _ in range(2):
            self.wait(self.cloud.mail.restore(saved, Restoration("ann", "", lambda *_: None)))
        self.assertEqual(self.subjects(self.ann), ["Private", "Budget"])
        self.assertEqual(self.ann.get("/mail/inbox/4/raw"), raw)

    def test_it_is_withheld_from_the_delegates_of_a_new_owner(self):
        self.send_link()
        self.grant()
        self.ken.do("PUT /api/v1/mail/delegates/bob", {"until": self.time(7200)})
        self.wait(self.cloud.mail.hand_over("ann", "ken"))
        self.assertEqual(self.bob.ask("GET /mail/@ann").status, 404)
        found = self.bob.items("/mail/mailboxes/ken/search?q=reset", "messages")
        self.assertEqual((found, len(self.ken.items("/mail/withheld", "messages"))), ([], 1))

    def test_only_the_owner_exports_it(self):
        async def exported(user):
            files = [each async for each in self.cloud.mail.export(user)]
            return b"".join([piece for each in files async for piece in each.content])

        self.grant()
        self.send_link()
        self.assertIn(b"Subject: Private", self.wait(exported("ann")))
        self.assertNotIn(b"Private", self.wait(exported("bob")))


class UpgradeTests(FrontendCase):
    async def test_delegates_wait_for_the_finalization(self):
        """The previous release would deliver private mail to the mailbox."""
        cloud = self.frontend.context.cloud
        await cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3))
        ann, _ = [await cloud.accounts.create(each, PASSWORD) for each in ("ann", "bob")]
        with self.assertRaises(UpgradePending):
            await cloud.mail.delegation.grant("ann", "bob", cloud.environment.now() + 60, ann)
