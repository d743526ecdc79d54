from penncloud.services.files.tree.entries import ROOT
from tests.edits.table import Editable, NoEdit, TestedBy

_DOCUMENT = "/file/document/<document_id>"
_FOLDER = {"folder": ROOT, "name": "Plans"}


async def add_user(browser, name):
    cookies, csrf = browser.cookies, browser.csrf
    browser.cookies = {}
    await browser.sign_up(name)
    browser.cookies, browser.csrf = cookies, csrf


async def shared_folder(browser):
    await add_user(browser, "bob")
    await browser.post("/file/folder", _FOLDER)
    await browser.post("/file/share", _FOLDER | {"do": "share", "user": "bob", "role": "edit"})
    await browser.post("/file/share", _FOLDER | {"do": "create-link"})
    return f"/file/share?folder={ROOT}&name=Plans"


ROWS = [
    Editable(
        "share",
        "/file/share",
        shared_folder,
        field=("expires", "2030-01-01", "2031-01-01"),
        other=("hide_download", "yes"),
        selector=".people details form",
    ),
    Editable(
        "link",
        "/file/share",
        shared_folder,
        field=("access", "upload", "add-edit"),
        other=("note", "For the trip"),
        selector=".link form",
    ),
    TestedBy(
        "/file/edit", "tests/web/files/test_notes.py: test_both_versions_are_kept_after_a_conflict"
    ),
    TestedBy(
        "/file/rename /file/move /file/delete", "tests/web/files/test_files.py: test_stale_versions"
    ),
    TestedBy(
        f"{_DOCUMENT}/comments/write",
        "tests/web/files/documents/test_comments.py: test_a_comment_that_is_edited_on_two_devices",
    ),
    TestedBy(
        f"{_DOCUMENT}/word/content",
        "tests/web/files/test_word.py: test_a_save_after_a_replacement_becomes_a_copy",
    ),
    # The comments of cells are sent through the WebSocket of their spreadsheet.
    TestedBy("", "tests/static/sheets/replica.test.js: a comment that crosses another is returned"),
    NoEdit(
        "creates",
        "/file/ask /file/copy /file/folder /file/note /file/sheet /file/sheet/convert /file/trash/restore"
        f" {_DOCUMENT}/picture /file/word /s/<token>/upload /share",
    ),
    NoEdit(
        "adds a file or a version, and what it replaces stays in the history",
        f"/file/upload /files/tus /files/tus/<upload_id> /file/restore-version {_DOCUMENT}/history/restore",
    ),
    NoEdit("chooses how the file is read, and leaves its bytes", f"{_DOCUMENT}/encoding"),
    NoEdit(
        "deletes",
        "/file/delete-version /file/storage/delete-versions /file/trash/delete /file/trash/empty"
        f" /file/shared /file/transfers {_DOCUMENT}/comments/delete",
    ),
    NoEdit(
        "sets one named state",
        "/file/star /file/unstar /file/request /s/<token>/unlock"
        f" {_DOCUMENT}/comments/resolve {_DOCUMENT}/comments/move {_DOCUMENT}/word/lock",
    ),
    NoEdit("only reads", "/file/edit/preview /file/endings /file/selection /file/zip"),
]
