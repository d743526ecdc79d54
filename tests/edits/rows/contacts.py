from tests.edits.table import Editable, NoEdit, TestedBy

_CARD = "/contacts/books/<key>/cards/<name>"


async def _contact(browser):
    answer = await browser.post("/contacts/new", {"first_name": "Kim", "phone_value": "1"})
    return answer.header("location").partition("?")[0] + "/edit"


ROWS = [
    Editable(
        "contact",
        f"{_CARD}/edit",
        _contact,
        field=("phone_value", "2", "3"),
        other=("last_name", "Lee"),
    ),
    Editable(
        "address_book",
        "/contacts/books/<key>/rename",
        "/contacts/books",
        field=("title", "Friends", "Family"),
        selector="form[action$=rename]",
    ),
    TestedBy(
        "/contacts/groups",
        "tests/edits/test_contacts.py: test_a_group_that_has_another_name_by_now",
    ),
    NoEdit("creates", f"/contacts/books /contacts/new /contacts/sender {_CARD}/undo"),
    NoEdit("copies from a file", "/contacts/import"),
    NoEdit("deletes", f"/contacts/books/<key>/delete {_CARD}/delete"),
]
