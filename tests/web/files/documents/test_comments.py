"""Comments on a document: who writes and sees them, who is notified, and where they are."""

import re
from random import Random

from pycrdt import Doc, Text
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.files.documents.comments import copy_comments
from penncloud.services.files.documents.comments.copies import carry_anchors
from penncloud.services.files.documents.comments.rows import (
    MAX_THREAD_COMMENTS,
    MAX_THREADS,
    StoredThread,
)
from penncloud.services.files.documents.shared_text import find_ranges
from penncloud.store.table import Conflict
from tests.web.files.documents.case import PASSWORD
from tests.web.files.documents.feature_cases import CommentCase


class ThreadTests(CommentCase):
    def test_a_comment_that_is_edited_on_two_devices_can_keep_both_texts(self):
        self.write("ann", "Why?")
        base = re.search('data-base="([^"]+)"', self.ask("ann").json["threads"][0]["html"])[1]

        def edit(text, choice=""):
            body = {"thread": "t", "comment": "t", "text": text, "base": f"{base} {choice}"}
            return self.ask("ann", "/write", **body).json

        edit("Why now?")
        edit("Why?")
        question = edit("Why here?")["conflict"]
        self.assertEqual(self.texts(), ["Why now?"])
        edit("Why here?", re.search('value="([^"]+:both)"', question)[1])
        self.assertEqual(self.texts(), ["Why now?\n\nWhy here?"])

    def test_repeated_requests_change_nothing(self):
        editor = self.editor("ann", frontend=1)
        for _ in range(2):
            self.write("bob", " Why?\r\nNow? ")
            self.write("ann", "Because", "r")
            self.delete("ann", "r")
            self.ask("ann", "/resolve", thread="t", is_resolved=True)
        self.wait()
        self.assertEqual((self.texts(), editor.status["comments"]), (["Why?\nNow?"], 4))

    def test_listing_has_only_what_has_changed(self):
        self.write("bob", "first")
        self.write("bob", "<i>second</i>", thread="u")
        [thread] = self.ask("ann", query="since=1").json["threads"]
        self.assertIn("&lt;i&gt;second", thread["html"])

    def test_authors_edit_and_the_owner_also_deletes(self):
        self.write("ann", "first")
        self.write("bob", "second", "r")
        self.assertIn("only your own", self.write("ann", "other", "r")["error"])
        self.assertIn("only your own", self.delete("bob", "t")["error"])
        self.write("bob", "better", "r")
        self.assertEqual(self.texts(), ["first", "better"])
        self.delete("ann", "r")
        self.assertEqual(self.texts(), ["first"])
        self.delete("ann", "t")
        self.assertIn("has been deleted", self.write("bob", "late", "s")["error"])

    def test_reply_reopens(self):
        self.write("ann", "first")
        self.ask("ann", "/resolve", thread="t", is_resolved=True)
        self.write("bob", "not yet", "r")
        self.assertFalse(self.ask("ann").json["threads"][0]["is_resolved"])

    def test_later_account_of_the_name_is_somebody_else(self):
        self.write("bob", "mine")
        self.do(self.cloud.deletions.start("bob", actor="ann", erase_now=True))
        self.run_jobs_after(3600)
        self.run_jobs_after(3600)
        self.do(self.cloud.deletions.release("bob", actor="ann"))
        account = self.do(self.cloud.accounts.create("bob", PASSWORD))
        self.sessions["bob"] = self.do(self.cloud.sessions.start(account))
        self.do(self.shares.share(self.folder, "bob", can_edit=True))
        self.assertIn("only your own", self.write("bob", "other")["error"])
        self.assertIn("(former member)", self.ask("ann").json["threads"][0]["html"])
        self.write("ann", "reply", "r")
        self.assertEqual(self.news("bob"), [])

    def test_a_deleted_author_keeps_the_last_username(self):
        self.write("bob", "mine")
        self.do(self.cloud.renaming.rename("ann", "bob", "rob"))
        self.do(self.cloud.deletions.start("bob", actor="ann", erase_now=True))
        self.run_jobs_after(3600)
        self.assertIn("<bdi>rob</bdi> (former member)", self.ask("ann").json["threads"][0]["html"])

    def test_guests_edit_their_own_and_learn_no_names(self):
        token = self.link(can_edit=True)
        self.assertEqual(self.write((token, "a"), "@eve"), {"without_access": []})
        self.write((token, "a"), "better")
        self.assertIn("only your own", self.write((token, "b"), "other")["error"])
        self.assertEqual(self.ask((token, "a"), "/people", "q=@a").status, 403)
        self.assertEqual(
            self.news("ann"), [("Zoe (visitor) commented on your document", "a: better")]
        )

    def test_link_for_viewing_has_no_comments(self):
        self.write("ann", "first")
        guest = self.link(), "a"
        self.write(guest, "reply", "r")
        self.assertEqual((self.ask(guest).status, self.texts()), (404, ["first"]))

    def test_limits_have_messages(self):
        many = " ".join(f"@u{each}" for each in range(21))
        for text, message in ((" \n", "empty"), ("😀" * 4001, "4,000"), (many, "20 people")):
            self.assertIn(message, self.write("ann", text)["error"])
        self.write("ann", "😀" * 4000)
        for each in range(1, MAX_THREAD_COMMENTS):
            self.write("ann", "x", str(each))
        self.assertIn("thread is full", self.write("ann", "x", "r")["error"])
        for each in range(1, MAX_THREADS):
            self.write("ann", "x", thread=str(each))
        self.assertIn("500 threads", self.write("ann", "x", thread="u")["error"])
        self.assertEqual(len(self.ask("bob").json["threads"]), MAX_THREADS)

    def test_copy_adds_what_is_missing(self):
        self.write("bob", "first")
        source = self.row
        self.document_id = self.open_page(f"ann/{self.put(b'one', 'b.md').id}")
        self.do(copy_comments(source, self.row))
        self.write("ann", "reply", "r")
        self.do(copy_comments(source, self.row))
        self.assertEqual(self.texts(), ["first", "reply"])


class NotificationTests(CommentCase):
    def test_owner_and_participants_are_told_while_the_comment_exists(self):
        self.write("bob", "Why?")
        self.write("ann", "Because", "r")
        self.assertEqual(self.news("ann"), [("bob commented on your document", "a: Why?")])
        for _ in range(3):
            self.assertEqual(self.news("bob"), [("ann replied to a comment", "a: Because")])
        self.delete("ann", "r")
        self.ask("ann", "/resolve", thread="t", is_resolved=True)
        self.assertEqual(self.news("bob"), [("ann resolved a comment", "a: Why?")])

    def test_mention_needs_the_right_to_read(self):
        text = "(@Bob), @nobody and @eve."
        self.assertEqual(self.write("ann", text), {"without_access": ["eve"]})
        for _ in range(3):
            self.assertEqual(self.news("bob"), [("ann mentioned you in a comment", f"a: {text}")])
        self.do(self.shares.unshare(self.folder.id, "bob"))
        self.assertEqual(self.news("bob") + self.news("eve"), [])

    def test_edits_add_and_remove_mentions(self):
        for text, count in (("me@bob https://example.org/@bob", 0), ("@bob", 1), ("no", 0)):
            self.write("ann", text)
            self.assertEqual(len(self.news("bob")), count, text)


class AnchorTests(CommentCase):
    def test_renewal_carries_anchors(self):
        editor = self.editor("ann")
        editor.type("é😀ab😀 gone")
        editor.type("🙂", after="one")
        editor.type("", replacing="gone")
        self.wait()
        old = self.place([[1, 1], [1, 6]])
        self.write("ann", "x", place=old)
        self.write("ann", "x", thread="gone", place=self.place([[1, 8], [1, 11]]))
        self.write("ann", "x", thread="unknown", place=self.place([[7, 0], [1, 2**40]]))
        for _ in range(2):
            self.renew()
            self.write("ann", "x", thread="late", place=old)
            self.ask("ann", "/move", thread="t", place=old)
            anchors = self.ask("ann").json["anchors"]
            self.assertEqual([clock for _, clock in anchors.pop("t")], [11, 16])
            self.assertEqual(anchors, dict.fromkeys(["gone", "unknown", "late"]))

    def test_renewal_and_comment_exclude_each_other(self):
        cut = self.do(self.cloud.documents.save(self.document_id)).cut()
        for thread in "tu":
            operations = self.do(carry_anchors(self.cloud.environment, cut, 1))
            self.write("ann", "x", thread=thread)
            self.assertRaises(Conflict, self.do, self.row.mutate(operations))
        stored = self.do(StoredThread.read(self.row, "t"))
        self.renew()
        self.assertRaises(Conflict, self.do, self.row.mutate(stored.replace(stored.thread)))


class RangeTests(SynchronousTestCase):
    def test_ranges_after_random_edits_of_several_clients(self):
        for seed in range(50):
            random, ids, documents = Random(seed), {}, []
            for client in (0, 5, 2**32 - 1):
                documents.append(Doc({"text": Text()}, client_id=client))
            clocks = [0, 0, 0]
            for number in range(40):
                document = documents[writer := random.randrange(3)]
                document.apply_update(random.choice(documents).get_update())
                character, text = (
                    chr(random.choice((0x100, 0x1F600)) + number),
                    str(document["text"]),
                )
                at = random.choice((len(text), random.randint(0, len(text))))
                document["text"].insert(len(text[:at].encode()), character)
                ids[character] = document.client_id, clocks[writer]
                clocks[writer] += units(character)
            for each in documents:
                document.apply_update(each.get_update())
            whole, deleted = str(document["text"]), random.sample(list(ids), 15)
            for each in deleted:
                at = str(document["text"]).encode().index(each.encode())
                del document["text"][at : at + len(each.encode())]
            starts = [sum(units(x) for x in whole[:at] if x not in deleted) for at in range(41)]
            pairs = [sorted(random.choices(range(40), k=2)) for _ in range(20)]
            found = find_ranges(
                document.get_update(), [(ids[whole[a]], ids[whole[b]]) for a, b in pairs]
            )
            self.assertEqual(found, [range(starts[a], starts[b + 1]) for a, b in pairs], seed)


def units(text):
    return len(text.encode("utf-16-le")) // 2
