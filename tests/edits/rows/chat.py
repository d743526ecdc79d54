from tests.edits.table import Editable, NoEdit, TestedBy

_CHANNEL = "/chat/c/<name>"
_MESSAGE = f"{_CHANNEL}/messages/<message_id>"


def _below(start, ends):
    return " ".join(f"{start}/{each}" for each in ends.split())


async def _details(browser):
    await browser.post("/chat/new", {"name": "lab"})
    return (await browser.post("/chat/c/lab/settings", {"topic": "Mice"})).header("location")


ROWS = [
    Editable(
        "topic", f"{_CHANNEL}/settings", _details, ("topic", "Rats", "Flies"), ("name", "zoo")
    ),
    Editable(
        "name", f"{_CHANNEL}/settings", _details, ("name", "zoo", "farm"), ("visibility", "private")
    ),
    Editable(
        "status",
        "/chat/status",
        "/chat/status",
        ("text", "At lunch", "Away"),
        selector=".channel-page form",
    ),
    TestedBy(_MESSAGE, "tests/static/chat/chat.test.js: two edits of a message meet"),
    NoEdit("creates", "/chat/new /chat/direct /hooks/<path:token>"),
    NoEdit(
        "creates", _below(_CHANNEL, "messages attachments attachments/copy document poll webhooks")
    ),
    NoEdit("creates", f"{_MESSAGE}/forward"),
    NoEdit("deletes", f"{_MESSAGE}/delete {_CHANNEL}/webhooks/revoke /chat/saved/remove"),
    NoEdit("adds or removes the named people", _below(_CHANNEL, "add remove join leave")),
    NoEdit("sets one state", _below(_CHANNEL, "archive unarchive close level read unread")),
    NoEdit("sets one state", _below(_MESSAGE, "pin reactions")),
    NoEdit("sets one state", "/chat/saved /chat/threads/read /chat/c/<channel>/typing"),
    NoEdit("sets one state", "/chat/threads/follow"),
    NoEdit("only reads", f"/chat/previews {_CHANNEL}/outsiders"),
]
