"""A script that reads and writes documents as the editor's page does. All calls block."""

import asyncio
import json
import re
from base64 import b64decode, b64encode
from secrets import token_hex
from urllib.parse import urlsplit

from pycrdt import Doc, Text

from bench.documents.sockets import connected
from tests.event_loops import run
from tests.waiting import PATIENCE_S


def document_path(user, page):
    """Return the path below which the document of an editor's page has its routes."""
    return "/file/document/" + re.search('data-document="(.+?)"', user.get(page).decode())[1]


def visit(user, path, appended=""):
    """Return the text of a document, after `appended` is stored at its end."""
    return run(asyncio.wait_for(_visit(user, path, appended), PATIENCE_S))


async def _visit(user, path, appended):
    cookie = "; ".join(f"{name}={value}" for name, value in user.cookies.items())
    async with connected(urlsplit(user.url).port, f"{path}/socket", cookie) as socket:
        state = await _ask(socket, "state", type="hello", tab=token_hex(4), generation="", known="")
        doc = Doc({"text": (text := Text())})
        doc.apply_update(b64decode(state["update"]))
        if appended:
            before = doc.get_state()
            text += appended
            update = b64encode(doc.get_update(before)).decode()
            await _ask(
                socket, "stored", type="update", generation=state["generation"], update=update
            )
        return str(text)


async def _ask(socket, awaited, **message):
    socket.send(json.dumps(message))
    while (answer := json.loads(await socket.receive()))["type"] != awaited:
        assert answer["type"] not in ("refused", "ended"), answer
    return answer
