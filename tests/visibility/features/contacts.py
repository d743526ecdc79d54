"""Contacts, after docs/using/contacts.md and trash.md."""

from tests.rights.rows.contacts import QUERY
from tests.visibility.model import Contact
from tests.visibility.observers import View, search

_API = "/api/v1/contacts/books/default/contacts"


def add_contact(world):
    client = world.user()
    contact = world.model.add(Contact, client.actor, world.mark())
    contact.id = client.do(f"POST {_API}", {"full_name": contact.name}).json["name"]


def delete_contact(world):
    contact = world.pick(each for each in world.model.all(Contact) if not each.is_deleted)
    world.user({contact.owner}).do(f"DELETE {_API}/{contact.id}")
    contact.is_deleted = True


def observe(world, client):
    contacts = world.model.all(Contact)
    if not contacts:
        return
    expected = world.model.shows(Contact, client.actor)
    yield View("list of contacts", client.get("/contacts"), expected)
    cards = [client.get(f"/contacts/books/{x.owner}~default/cards/{x.id}") for x in contacts]
    yield View("pages of contacts", cards)
    if client.has_account:
        yield View("API of contacts", client.items("/contacts", "contacts"), expected)
        yield from search(client, "contact", expected)
        owners = sorted({each.owner for each in contacts})
        books = [client.ask(f"REPORT /addressbooks/{x}/default {QUERY}").body for x in owners]
        yield View("CardDAV", books, expected)
        keys = ["default", *(f"{each}~default" for each in owners)]
        exports = [client.get(f"/contacts/books/{key}/export") for key in keys]
        yield View("exports of contacts", exports, expected)


ACTIONS = (add_contact, delete_contact)
