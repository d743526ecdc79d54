import re
from functools import partial

from tests.edits.open_form import OpenForm
from tests.edits.rows.files import add_user
from tests.edits.table import Editable, NoEdit, TestedBy

_MORE = "tests/edits/test_calendars.py"
_SHARING = "/calendar/default/sharing"


async def _event(browser, repeat=""):
    form = await OpenForm.load(browser, "/calendar/new?start=2023-12-04T09:00", "title")
    await form.fill("repeat", repeat).submit()
    page = await browser.get("/calendar?view=month&date=2023-12-01")
    found = re.findall(r"/calendar/default/events/([\w.%?=-]+)", page.text)
    return f"/calendar/default/edit/{found[-1]}"


async def _task(browser):
    await browser.post("/calendar/tasks", {"title": "Milk"})
    return re.search(r"/calendar/default/tasks/[\w.-]+", (await browser.get("/tasks")).text)[0]


async def _share(browser):
    await add_user(browser, "bob")
    await browser.post(_SHARING, {"names": "bob", "right": "write"})
    return _SHARING


ROWS = [
    Editable(
        "event",
        "/calendar/<key>/edit/<path:name>",
        _event,
        field=("description", "Bring tea", "Bring cake"),
        other=("place", "Lab"),
    ),
    Editable(
        "occurrence",
        "/calendar/<key>/edit/<path:name>",
        partial(_event, repeat="weekly"),
        field=("end_time", "11:00", "12:00"),
        other=("title", "Tea"),
    ),
    Editable(
        "task",
        "/calendar/<key>/tasks/<path:name>",
        _task,
        field=("due_date", "2023-12-01", "2023-12-02"),
        other=("notes", "Oat"),
        selector="#task-form",
    ),
    Editable(
        "settings",
        "/calendar/<key>/settings",
        "/calendar/default/settings",
        field=("title", "Home", "Work"),
        other=("color", "#123456"),
    ),
    Editable(
        "preferences",
        "/calendar/preferences",
        "/calendar/preferences",
        field=("work_start", "08:00", "10:00"),
        other=("reminder_minutes", "15"),
    ),
    Editable(
        "share",
        "/calendar/<key>/sharing",
        _share,
        field=("right", "busy", "read"),
        selector="li form",
    ),
    TestedBy("/calendar/<key>/link", f"{_MORE}: test_an_old_page_revives_no_share_or_link"),
    TestedBy(
        "/calendar/<key>/reminders /calendar/<key>/reminders/<path:name>",
        f"{_MORE}: test_the_reminders_of_a_reader",
    ),
    TestedBy(
        "/calendar/<key>/move/<path:name> /calendar/undo",
        "tests/web/calendars/test_pages.py: test_neither_a_move_nor_an_undo_overwrites_a_newer_change",
    ),
    NoEdit(
        "creates",
        "/calendar/add /calendar/new /calendar/tasks /tasks /tasks/from-message /calendar/subscriptions"
        " /calendar/<key>/notes/<path:name> /calendar/<key>/notes-guests/<path:name>",
    ),
    NoEdit("copies from a file or feed", "/calendar/import /calendar/subscriptions/refresh"),
    NoEdit(
        "deletes",
        "/calendar/<key>/delete /calendar/<key>/delete/<path:name> /calendar/<key>/leave"
        " /calendar/subscriptions/remove",
    ),
    NoEdit(
        "sets one named state",
        "/calendar/<key>/answer/<path:name> /calendar/<key>/proposal/<path:name> /calendar/rooms"
        " /calendar/<key>/tick/<path:name> /calendar/<key>/visibility",
    ),
    NoEdit("only reads", "/calendar/free-times /calendar/free-rooms"),
    NoEdit(
        "is for CalDAV apps", "/calendars/<user> /calendars/<user>/ /calendars/<user>/<path:path>"
    ),
]
