"""Documents and spreadsheets, after docs/using/documents.md and spreadsheets.md. They are files, too."""

import re

from tests.rights.sockets import SocketClient
from tests.visibility.features.files import add_node, path_of, pick_node
from tests.visibility.model import VISITOR, Node
from tests.visibility.observers import View
from tests.web.files.documents.case import Editor

_SAVING_DELAY_S = 60


def create_document(world):
    add_node(world, ".md", world.mark())


def create_spreadsheet(world):
    add_node(world, ".csv", world.mark())


def type_in_document(world):
    node, client = pick_node(world, lambda each: each.suffix == ".md")
    node.content.add(type_marker(world, client, node.id))


def type_marker(world, client, file_id):
    """Type a new marker in the editor, and return it."""
    path, marker = f"{_document_url(client, file_id)}/socket", world.mark()
    world.log.append(f"    {client.actor} types {marker} in {file_id}")
    cookies = "; ".join(map("=".join, client.login.cookies.items()))
    headers = {"cookie": cookies, "origin": "http://localhost"}.items()
    editor = Editor(lambda: SocketClient(world.servers, path, headers), len(world.log))
    _exchange_until(world, editor, lambda: editor.doc is not None)
    editor.type(f" {marker}")
    _exchange_until(world, editor, lambda: not editor.unconfirmed)
    editor.disconnect()
    world.servers.clock.advance(_SAVING_DELAY_S)
    return marker


def read_in_editor(client, file_id):
    """Return the text that the editor gets, which is empty without access."""
    url = _document_url(client, file_id)
    return client.ask(f"FOLLOW {url}/socket").head if url else ""


def _exchange_until(world, editor, is_done):
    def exchange():
        editor.exchange()
        return is_done()

    world.servers.advance_until(exchange)


def append_row(world):
    node, client = pick_node(world, lambda each: each.suffix == ".csv")
    marker = world.mark()
    client.do(f"POST /api/v1/cells?path={path_of(node)}", {"values": [[marker]]})
    world.servers.clock.advance(_SAVING_DELAY_S)
    node.content.add(marker)


def comment(world):
    """It mentions a user who may have no access."""
    node, client = pick_node(world, lambda each: each.suffix == ".md")
    marker = world.mark()
    body = {
        "thread": f"t{len(world.log)}",
        "comment": f"t{len(world.log)}",
        "text": f"{marker} @{world.user().actor}",
        "place": {"passage": {"quote": "z", "length": 1}},
    }
    client.do(f"POST {_document_url(client, node.id)}/comments/write", body)
    node.comments.add(marker)


def _document_url(client, file_id):
    found = re.search('data-document="(.+?)"', client.get(f"/file/edit?id={file_id}"))
    return f"/file/document/{found[1]}" if found else ""


def observe(world, client):
    if client.actor == VISITOR:
        return
    for node in world.model.all(Node):
        if node.suffix not in (".md", ".csv") or not node.id:
            continue
        url = _document_url(client, node.id)
        is_reader = client.actor in node.readers
        if node.suffix == ".csv":
            workbook = client.get(f"{url}/workbook") if url else ""
            yield View(f"spreadsheet {node.name}", workbook, node.content if is_reader else set())
        else:
            texts = [client.get(f"{url}/{each}") for each in ("comments", "history") if url]
            texts.append(read_in_editor(client, node.id))
            expected = node.content | node.comments if is_reader else set()
            yield View(f"editor of {node.name}", texts, expected)


ACTIONS = (create_document, create_spreadsheet, type_in_document, append_row, comment)
