"""A channel's document keeps its unsaved edits and its history when it moves to another member."""

from penncloud.services.files.documents.history.states import PAUSE_S
from penncloud.services.files.tree.entries import ROOT
from tests.web.files.documents.feature_cases import HistoryCase


class PassingOnTests(HistoryCase):
    def test_the_members_keep_everything_and_the_former_owner_nothing(self):
        chat = self.cloud.chat
        plans = self.do(chat.channels.create("bob", "plans", members=["ann", "eve"]))
        as_ann = self.do(chat.channels.open("ann", "plans"))
        document = self.do(chat.documents.create(as_ann, "Budget", "1"))
        address = document.path.rpartition("=")[2]
        self.document_id = self.open_page(address, "eve")
        editor = self.editor("eve")
        editor.type("first")
        self.settle()
        self.run_jobs_after(PAUSE_S)
        editor.type("second", replacing="first")
        self.settle()
        self.do(chat.channels.remove(plans, "ann"))
        self.run_jobs_after(0)
        editor.disconnect()

        self.assertEqual(self.open_page(address, "eve"), self.document_id)
        self.assertEqual(self.editor("eve").text, "second")
        for user in ("bob", "eve"):
            self.assertIn("first", "".join(self.pages(user)), user)
        self.assertIn("is not shared with you", self.history(user="ann").text)
        self.assertIsNone(self.do(self.home.find(ROOT, "Documents of #plans")))
