"""Refusals that no other check repeats."""

from tests.imap.test_shared import INBOX, SharedCase
from tests.imap.world import HELLO


class RefusalTests(SharedCase):
    async def test_examined_folder_cannot_be_changed(self):
        await self.world.deliver(HELLO)
        await self.bob.command("EXAMINE INBOX")
        await self.assert_refused(
            self.bob, "READ-ONLY", r"STORE 1 +FLAGS (\Deleted)", "EXPUNGE", "MOVE 1 Trash"
        )

    async def test_reader_is_not_asked_for_the_message(self):
        carol = await self.world.client("carol")
        carol.sendLine(f"x APPEND {INBOX} {{100000}}".encode())
        self.assertIn("x NO [NOPERM]", await carol.line())

    async def test_others_have_no_rights_to_a_personal_folder(self):
        self.assertTrue((await self.bob.command("LISTRIGHTS INBOX alice"))[0].endswith(' ""'))
