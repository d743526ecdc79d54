"""Contacts, after docs/using/contacts.md and trash.md."""

from tests.rights.rows.contacts import QUERY
from tests.visibility.model import Contact
from tests.visibility.observers import View, search


def api_of(owner, client):
    key = "default" if owner == client.actor else f"{owner}~default"
    return f"/api/v1/contacts/books/{key}/contacts"


def add_contact(world):
    client = world.user()
    add_to(world, client.actor, client)


def add_to(world, owner, client):
    contact = world.model.add(Contact, owner, world.mark())
    body = {"full_name": contact.name, "emails": [{"value": f"{contact.name}@outside.test"}]}
    contact.id = client.do(f"POST {api_of(owner, client)}", body).json["name"]


def delete_contact(world):
    contact = world.pick(each for each in world.model.all(Contact) if not each.is_deleted)
    client = world.user({each for each in world.active_users if contact.shows(each)})
    client.do(f"DELETE {api_of(contact.owner, client)}/{contact.id}")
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
        keys = ["default", *(f"{each}~default" for each in owners)]
        home = f"/addressbooks/{client.login.user}"
        books += [client.ask(f"REPORT {home}/{key} {QUERY}").body for key in keys]
        yield View("CardDAV", books, expected)
        for name in sorted(each.name for each in contacts):
            suggested = client.get(f"/mail/recipients?q={name}")
            yield View("suggested recipients", suggested, expected & {name})
        exports = [client.get(f"/contacts/books/{key}/export") for key in keys]
        yield View("exports of contacts", exports, expected)


ACTIONS = (add_contact, delete_contact)
