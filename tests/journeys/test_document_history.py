"""People look at the history of a document, and restore a state."""

from playwright.sync_api import expect

from tests.journeys.document_case import DocumentJourney, run_in_editor, text_box, wait_for_state

TEXT = "\n# Plan 😀 <b>\n" + "".join(f"Step {number} of the plan\n" for number in range(30))
_MIDDLE = "view.state.doc.toString().indexOf('Step 15')"


def open_history(page):
    page.get_by_role("button", name="History").click()
    return page.get_by_role("dialog", name="History")


class HistoryTests(DocumentJourney):
    def test_changes_have_authors_and_a_restore_can_be_undone(self):
        ada, ben = self.open_together(TEXT, "hilda", "hauke")
        pages, changed = (ada.page, ben.page), "Hi" + TEXT.replace("😀", "😁") + "Done"
        run_in_editor(ada.page, "view.dispatch({changes: {from: 8, to: 10, insert: '😁'}})")
        self.type_at(ada.page, "Control+Home", "Hi")
        self.type_at(ben.page, "Control+End", "Done")
        self.wait_for_text(changed, *pages)
        run_in_editor(ada.page, f"view.dispatch({{selection: {{anchor: {_MIDDLE}}}}})")
        ben.slow_down()
        dialog = open_history(ben.page)
        expect(dialog.get_by_title("Added by hauke")).to_have_text("Done")
        expect(dialog.get_by_title("Deleted by hilda")).to_have_text("😀")
        expect(dialog.get_by_text("Unchanged text")).to_be_visible()
        self.check_page(ben)
        restore = dialog.get_by_role("button", name="Restore", exact=True)
        restore.click()
        expect(dialog.get_by_role("status")).to_have_text("The document has this text already.")
        notice = ben.page.locator("[data-notice]").get_by_role("button", name="Undo")
        for undo in (notice.click, lambda: text_box(ben.page).press("Control+z")):
            dialog.get_by_role("button", name="Initial state").click()
            restore.click()
            self.wait_for_text(TEXT, *pages)
            self.wait_for_file(ada, TEXT)
            self.assertTrue(run_in_editor(ada.page, f"view.state.selection.main.head == {_MIDDLE}"))
            undo()
            self.wait_for_text(changed, *pages)
            wait_for_state(ben.page, "saved")
            open_history(ben.page)
        expect(dialog.get_by_role("button", name="Restored an earlier state")).to_have_count(2)

    def test_a_reader_sees_a_change_from_outside_and_cannot_restore(self):
        ada, ben = self.open_together("old", "hedda", "henry")
        self.share(ada, ben.name, can_edit=False)
        self.put(ada, "new")
        self.wait_for_text("new", ben.page)
        expect(ben.page.get_by_text("You can only read this file.")).to_be_visible()
        dialog = open_history(ben.page)
        expect(dialog.get_by_role("button", name="Changed outside")).to_contain_text("hedda")
        expect(dialog.get_by_role("deletion")).to_have_text("old")
        expect(dialog.get_by_role("button", name="Restore")).to_be_hidden()
