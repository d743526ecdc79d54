from tests.edits.table import Editable, NoEdit, TestedBy

_DESIGN = {"title": "Fair", "title-a": "Food", "title-b": "Note", "kind-b": "paragraph"}


async def _editor(browser):
    path = (await browser.post("/forms", {"title": "Fair"})).header("location")
    await browser.post(path, _DESIGN)
    return path


async def _first_answer(browser):
    return (await _editor(browser)).removesuffix("/edit") + "?change=1"


async def _answer(browser):
    path = await _first_answer(browser)
    await browser.post(path, {"q-a": "Soup", "q-b": "None"})
    return path


_EDITOR, _ANSWER = "/forms/<address>/edit", "/forms/<address>"
ROWS = [
    Editable("settings", _EDITOR, _editor, ("description", "In May", "In June"), ("places", "20")),
    Editable("question", _EDITOR, _editor, ("title-a", "Meal", "Dish"), ("help-a", "Only one")),
    Editable("answer", _ANSWER, _answer, ("q-a", "Cake", "Tea"), ("q-b", "Late")),
    Editable("first_answer", _ANSWER, _first_answer, ("q-b", "Early", "Late"), ("q-a", "Tea")),
    TestedBy(
        "/forms/<address>/link",
        "tests/web/test_forms.py: test_an_old_page_lifts_no_limit_of_the_link",
    ),
    NoEdit("creates", "/forms /forms/date"),
    NoEdit(
        "deletes",
        "/forms/<address>/delete /forms/<address>/withdraw /forms/<address>/answers/<answer_id>/delete",
    ),
    NoEdit("sets one state", "/forms/<address>/closed /forms/<address>/password"),
    TestedBy(
        "/polls/<poll_id>", "tests/web/test_polls.py: test_ticks_from_two_devices_are_combined"
    ),
    NoEdit("sets one state", "/forms/<address>/sheet"),
    TestedBy(
        "/forms/<address>/answers/<answer_id>/decision",
        "tests/web/test_form_requests.py: test_a_claim_is_edited_reviewed_and_locked_in_the_pages",
    ),
    NoEdit("a second choice is refused", "/forms/<address>/date"),
]
