"""The history of a document, as its routes show it."""

import re
import zlib
from base64 import b85encode
from random import Random

from penncloud.services.files.documents.history import recording
from penncloud.services.files.documents.history.rows import INDEX
from penncloud.services.files.documents.history.states import MAX_STATES, MIN_BYTES, PAUSE_S
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.web.core.rendering import tone
from tests.web.files.documents.case import PASSWORD
from tests.web.files.documents.feature_cases import HistoryCase

FIRST = "one\ntwo\n"


def noise(seed, size_bytes):
    return b85encode(Random(seed).randbytes(size_bytes * 4 // 5))


class StateTests(HistoryCase):
    def test_a_new_document_has_its_initial_state(self):
        self.assertEqual((self.changes(), self.causes()), ([FIRST], ["initial"]))

    def test_simultaneous_edits_have_their_authors_before_and_after_the_save(self):
        ann, bob = self.editor("ann"), self.editor("bob", frontend=1)
        ann.type("é😀<b>", after="one")
        bob.type("2", replacing="two")
        self.wait()
        bob.type("", replacing="😀")
        self.wait()
        changed = "one[ins ann:é][del bob:😀][ins ann:&lt;b&gt;]\n[del bob:two][ins bob:2]\n"
        self.assertEqual((self.changes(), self.content()), ([FIRST, changed], FIRST.encode()))
        self.settle()
        self.assertEqual(self.changes(), [FIRST, changed])

    def test_a_new_user_with_the_name_of_an_author_is_another_one(self):
        self.editor("bob").type("1", after="one")
        self.settle()
        self.do(self.cloud.deletions.start("bob", actor="ann", erase_now=True))
        self.do(self.cloud.deletions.complete("bob"))
        self.do(self.cloud.deletions.release("bob", actor="ann"))
        account = self.do(self.cloud.accounts.create("bob", PASSWORD))
        self.sessions["bob"] = self.do(self.cloud.sessions.start(account))
        self.do(self.shares.share(self.folder, "bob", can_edit=True))
        self.editor("bob").type("2", after="two")
        self.settle()
        self.assertIn("[ins bob (former member):1]", "".join(self.changes("ann")))
        self.assertIn("[ins bob:2]", self.changes()[-1])

    def test_authors_whose_avatars_have_one_colour_get_two(self):
        self.assertEqual(tone("ann"), tone("nan"))
        account = self.do(self.cloud.accounts.create("nan", PASSWORD))
        self.sessions["nan"] = self.do(self.cloud.sessions.start(account))
        self.do(self.shares.share(self.folder, "nan", can_edit=True))
        for name in ("ann", "nan"):
            self.editor(name).type(name)
            self.settle()
        listed = set(re.findall(r'tone-(\d)">([\w-]+)<', self.history().text))
        self.assertEqual(len(dict(listed)), 2)
        marked = re.findall(r'tone-(\d)" data-author="(.*?)"', "".join(self.pages()))
        self.assertEqual(set(marked), listed)

    def test_saves_share_a_state_until_a_pause_and_own_corrections_are_not_shown(self):
        ann = self.editor("ann")
        for text, replaced, pause_s in (("ax", "", 0), ("b", "x", PAUSE_S), ("c", "", 0)):
            ann.type(text, replacing=replaced)
            self.settle()
            self.wait(pause_s)
        self.assertEqual(self.changes()[1:], [FIRST + "[ins ann:ab]", FIRST + "ab[ins ann:c]"])

    def test_the_unsaved_text_before_a_large_deletion_stays(self):
        ann = self.editor("ann")
        ann.type("three")
        ann.type("x", replacing=ann.text)
        self.settle()
        self.assertEqual(self.texts(), [FIRST, FIRST + "three", "x"])
        self.assertEqual(self.causes(), ["initial", "deletion"])

    def test_the_text_before_a_held_key_stays(self):
        ann = self.editor("ann")
        ann.type("0123456789")
        for digit in "9876543210":
            ann.type("", replacing=digit)
        self.settle()
        self.assertEqual(self.texts(), [FIRST, FIRST + "0123456789", FIRST])

    def test_the_text_before_each_restore_stays(self):
        ann = self.editor("ann")
        ann.type("a")
        for old, new in ("ab", "bc"):
            self.wait()
            self.history("/restore", "ann", "POST")
            ann.type(new, replacing=old)
        self.settle()
        self.assertEqual(self.texts(), [FIRST + each for each in ("", "a", "b", "c")])
        self.assertEqual(self.causes(), ["initial", "restore", "restore"])

    def test_a_change_from_outside_is_a_state_of_its_own(self):
        bob = self.editor("bob")
        bob.type("a")
        self.settle()
        bob.type("b", after="two")
        self.wait()
        self.put(b"one\ntwo\n")
        expected = [FIRST + "[ins bob:a]", FIRST + "[del ann:a]", "one\ntwo[ins bob:b]\n"]
        self.assertEqual((self.changes()[1:], self.causes()), (expected, ["initial", "outside"]))

    def test_states_outlast_a_renewal(self):
        ann = self.editor("ann")
        ann.type("a")
        self.settle()
        self.renew()
        ann.type("b")
        expected = [FIRST, FIRST + "[ins ann:a]", FIRST + "a[ins ann:b]"]
        for seconds in (0.5, 3):
            self.wait(seconds)
            self.assertEqual(self.changes(), expected)

    def test_long_unchanged_parts_are_folded(self):
        text = "".join(f"line {number}\n" for number in range(40))
        self.overwrite(text.encode())
        self.overwrite(text.replace("20", "20!").encode())
        self.assertEqual(
            re.sub("(?s)<details>.*?</details>", "…", self.changes()[-1]),
            "…line 18\nline 19\nline 20[ins ann:!]\nline 21\nline 22\n…",
        )
        self.assertEqual(self.texts()[-1], text.replace("20", "20!"))

    def test_an_unknown_state_gets_a_message(self):
        segment = self.history().find(r'data-segment="(\w+)"')
        for query in ("segment=x", f"segment={segment}&number=1"):
            self.assertIn("no longer in the history", self.history(f"/state?{query}").text)

    def test_guests_are_named_but_get_no_history(self):
        token = self.do(self.shares.create_link(self.folder, can_edit=True)).token
        self.editor(query=f"link={token}&guest=ann").type("a")
        self.settle()
        self.assertEqual(self.changes()[-1], FIRST + "[ins ann (visitor):a]")
        segment = self.history().find(r'data-segment="(\w+)"')
        for method, path in (("GET", ""), ("GET", "/state"), ("POST", "/restore")):
            answer = self.history(f"{path}?link={token}&segment={segment}", "eve", method)
            self.assertIn("link does not show the history", answer.text)


class SizeTests(HistoryCase):
    def test_old_states_are_thinned_to_a_size(self):
        contents = [noise(seed, 3000) for seed in range(170)]
        for each in contents:
            self.overwrite(each)
        texts = self.texts()
        self.assertLessEqual(self.stored_bytes(), MIN_BYTES)
        self.assertEqual([texts[0], *texts[-20:]], [FIRST, *(x.decode() for x in contents[-20:])])
        self.assertIn("earlier", self.causes())

    def test_the_number_of_states_is_bounded(self):
        for number in range(MAX_STATES + 1):
            self.overwrite(b"%d" % number)
        self.assertIn(len(self.causes()), range(MAX_STATES - 40, MAX_STATES))

    def test_the_largest_texts_fit(self):
        contents = [noise(seed, 1_000_000) for seed in range(3)]
        for each in contents:
            self.overwrite(each)
        self.assertTrue(self.texts()[1:] == [each.decode() for each in contents])

    def test_a_change_that_does_not_fit_into_its_save_leaves_a_gap(self):
        self.overwrite(b"a")
        no_room = self.patch(recording, "_MAX_VALUES_BYTES", 0)
        self.overwrite(b"b")
        no_room.restore()
        self.assertEqual(self.texts(), [FIRST, "a", "b"])
        self.overwrite(b"c")
        self.assertEqual(self.texts(), [FIRST, "a", "b", "c"])
        self.assertEqual(self.causes(), ["initial", "outside", "earlier", "outside"])


class DeletionTests(HistoryCase):
    def delete_versions(self, number="all"):
        form = f"folder={self.folder.id}&name=a.md&number={number}"
        self.request("ann", f"POST /file/delete-version {form}")

    def check_deletion(self, delete):
        ann = self.editor("ann")
        ann.type("", replacing="two\n")
        self.settle()
        self.assertEqual(self.texts(), [FIRST, "one\n"])
        delete()
        self.assertEqual((self.changes(), self.stored_bytes()), (["one\n"], 0))
        ann.type("a")
        self.check_text("one\na", ann)
        self.assertEqual(self.changes(), ["one\n", "one\n[ins ann:a]"])

    def test_it_goes_with_the_versions_of_its_file(self):
        self.check_deletion(self.delete_versions)

    def test_it_goes_with_a_single_version(self):
        self.check_deletion(
            lambda: self.delete_versions(self.do(self.home.versions(self.entry()))[0].number)
        )

    def test_it_goes_with_all_versions(self):
        self.check_deletion(lambda: self.request("ann", "POST /file/storage/delete-versions"))

    def test_it_stays_if_nothing_of_its_file_is_deleted(self):
        self.overwrite(b"new")
        self.put(b"other", "b.md")
        self.request(
            "ann", f"POST /file/delete-version folder={self.folder.id}&name=b.md&number=all"
        )
        self.delete_versions(1)
        self.assertEqual(self.texts(), [FIRST, "new"])

    def test_a_text_that_was_replaced_without_an_editor_does_not_return(self):
        self.put(b"new")
        self.delete_versions()
        self.assertEqual(self.changes(), ["new"])

    def cells_with(self, text):
        cells = self.do(self.table.scan(self.cloud.documents.row(self.document_id).name)).cells
        packed = b"state/", b"history-part/"
        return [
            each.col
            for each in cells
            if text in (zlib.decompress(each.value) if each.col.startswith(packed) else each.value)
        ]

    def test_old_text_leaves_the_log_and_earlier_generations(self):
        ann = self.editor("ann")
        ann.type("secret")
        self.settle()
        self.renew()
        ann.type(" secret")
        self.wait()
        ann.type("", replacing="secret secret")
        self.settle()
        kinds = {each.partition(b"/")[0] for each in self.cells_with(b"secret")}
        self.assertLessEqual({b"state", b"log", b"late"}, kinds)
        self.delete_versions()
        self.assertEqual(self.cells_with(b"secret"), [])
        ann.type("a")
        self.check_text(FIRST + "a", ann)

    def test_old_text_leaves_the_snapshot_of_a_replaced_file(self):
        self.put(b"new")
        self.delete_versions()
        self.assertEqual(self.cells_with(b"two"), [])

    def test_unsaved_edits_stay(self):
        ann = self.editor("ann")
        ann.type("a")
        self.wait()
        self.put(b"zero\n" + FIRST.encode())
        self.delete_versions()
        self.assertNotIn(FIRST.encode(), self.versions())
        self.check_text(f"zero\n{FIRST}a", ann)

    def test_a_text_that_was_replaced_by_no_text_does_not_return(self):
        self.put(b"\0\0\0\xff\x01")
        self.delete_versions()
        self.assertEqual((self.versions(), self.cells_with(b"two")), ([], []))
        self.put(b"new")
        self.assertEqual(self.changes(), ["new"])

    def test_old_text_leaves_the_snapshot_of_a_file_that_was_just_emptied(self):
        self.put(b"")
        self.delete_versions()
        self.assertEqual(self.cells_with(b"two"), [])

    def delete_versions_in_trash(self, item):
        """Return the cells that have the second line afterwards, and restore the item."""
        [trash_id] = self.do(self.home.delete([item])).trash_ids
        self.request("ann", "POST /file/storage/delete-versions")
        cells = self.cells_with(b"two")
        self.do(self.home.restore(trash_id))
        return cells

    def test_old_text_leaves_the_snapshot_of_a_file_in_the_trash(self):
        for item in (Item(self.folder.id, "a.md"), Item(ROOT, "Lab")):
            for content in (b"new", b"\0\0\0\xff\x01"):
                self.overwrite(FIRST.encode())
                self.put(content)
                self.assertEqual(self.delete_versions_in_trash(item), [])
                self.assertEqual(self.content(), content)

    def test_unsaved_edits_of_a_file_in_the_trash_stay(self):
        self.editor("ann").type("a")
        self.wait()
        self.put(b"one\n")
        self.assertEqual(self.delete_versions_in_trash(Item(ROOT, "Lab")), [])
        self.check_text("one\na", self.editor("ann"))

    def test_unsaved_edits_of_a_file_that_is_no_text_become_a_copy(self):
        self.editor("ann").type("a")
        self.wait()
        self.put(b"\0\0\0\xff\x01")
        self.delete_versions_in_trash(Item(self.folder.id, "a.md"))
        self.assertIsNone(self.entry("a (last edits).md"))
        self.delete_versions()
        self.assertEqual(self.content(self.entry("a (last edits).md")).decode(), FIRST + "a")
        self.assertEqual(self.cells_with(b"two"), [])

    def test_a_deleted_document_gets_no_cell(self):
        row = self.cloud.documents.row(self.document_id)
        self.do(row.delete_all())
        self.delete_versions()
        self.assertIsNone(self.do(row.get(INDEX)))
