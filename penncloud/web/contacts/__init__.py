"""Contacts: `_lists` finds them, `_cards` shows and edits one, `_books` has address books and files.

`_form` reads the form of a contact, and `_api` has the endpoints.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import NotAllowed
from penncloud.services.base.trash import CannotRestore
from penncloud.services.collections.collections import BadCollection, BadObject, NoSuchCollection
from penncloud.services.contacts.books import contact_path
from penncloud.services.contacts.contacts import NoSuchContact, StaleContact
from penncloud.services.contacts.imports import MAX_IMPORT_BYTES
from penncloud.services.previews.portraits import MAX_PICTURE_BYTES
from penncloud.web.contacts._api import api
from penncloud.web.contacts._books import BookPages
from penncloud.web.contacts._cards import CardPages
from penncloud.web.contacts._lists import ListPages
from penncloud.web.contacts._offline import ContactCopies
from penncloud.web.core.application import FORM_BYTES, Application
from penncloud.web.core.context import WebContext

_ERRORS: Final = {
    NoSuchCollection: 404,
    NoSuchContact: 404,
    NotAllowed: 403,
    StaleContact: 409,
    BadCollection: 422,
    BadObject: 422,
    CannotRestore: 422,
}
_CARD: Final = "/contacts/books/<key>/cards/<name>"


def mount(app: Application, context: WebContext) -> None:
    context.offline.add("contacts", ContactCopies(context))
    context.templates.globals["contact_path"] = contact_path
    context.navigation.add(tr("Contacts"), "/contacts", icon="people")
    api.mount(app, context)
    get = partial(app.route, errors=_ERRORS)
    post = partial(get, methods=["POST"])
    # A picture that is somewhat too large gets a message in its form.
    post_card = partial(post, csrf_in_body=True, max_body_bytes=2 * MAX_PICTURE_BYTES)

    lists = ListPages(context)
    get("/contacts")(lists.show)
    post("/contacts/groups")(lists.change_group)

    cards = CardPages(context)
    get("/contacts/new")(cards.form)
    post_card("/contacts/new")(cards.save)
    post("/contacts/sender")(cards.add_sender)
    get(_CARD)(cards.show)
    get(f"{_CARD}/photo")(cards.photo)
    get(f"{_CARD}/download")(cards.download)
    get(f"{_CARD}/edit")(cards.form)
    post_card(f"{_CARD}/edit")(cards.save)
    post(f"{_CARD}/delete")(cards.delete)
    post(f"{_CARD}/undo")(cards.undo)

    books = BookPages(context)
    get("/contacts/books")(books.show)
    post("/contacts/books")(books.create)
    post("/contacts/books/<key>/rename")(books.rename)
    post("/contacts/books/<key>/delete")(books.delete)
    get("/contacts/books/<key>/export")(books.export)
    post("/contacts/import", csrf_in_body=True, max_body_bytes=MAX_IMPORT_BYTES + FORM_BYTES)(
        books.import_file
    )
