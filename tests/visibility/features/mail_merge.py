"""Mail merges, after docs/using/mail-merge.md. Each recipient gets only the values of their own row."""

from attrs import define

from tests.visibility.client import Mismatch
from tests.visibility.model import Message, Thing
from tests.visibility.observers import View
from tests.visibility.world import OUTSIDERS, TEAM, address_of

_DRAFT = "Subject: {{Value}}\r\n\r\nHello"


@define(eq=False)
class Merge(Thing):
    user: str
    sender: str
    values: dict[str, str]  # by recipient
    url: str
    is_sent: bool = False

    def shows(self, actor):
        return set(self.values.values()) if actor == self.user else set()


def prepare_merge(world):
    client = world.user()
    is_member = client.actor in world.model.people.groups[TEAM]
    sender = TEAM if is_member and world.sometimes() else client.actor
    recipients = {world.pick(world.active_users), world.pick(OUTSIDERS)}
    values = {each: world.mark() for each in sorted(recipients)}
    appended = client.do(f"IMAP APPEND Drafts {{{len(_DRAFT)}+}}\r\n{_DRAFT}")
    body = {
        "table": {
            "csv": "Email,Value\n" + "\n".join(f"{address_of(x)},{y}" for x, y in values.items())
        },
        "folder": "drafts",
        "uid": int(appended.find(r"APPENDUID \d+ (\d+)")),
        "sender": address_of(sender),
    }
    created = client.do("POST /api/v1/mail/merges", body).json
    world.model.add(Merge, client.actor, sender, values, f"/mail/merges/{created['id']}")


def send_merge(world):
    merge = world.pick(
        x
        for x in world.model.all(Merge)
        if not x.is_sent and x.values.keys().isdisjoint(world.model.people.disabled)
    )
    client, request = world.user({merge.user}), f"POST /api/v1{merge.url}/send"
    if merge.user not in world.model.people.members(merge.sender):
        if client.ask(f"{request} {{}}").is_ok:
            raise Mismatch(f"{merge.user} can still send as {merge.sender}")
        return
    client.do(request, {})
    merge.is_sent = True
    for recipient, value in merge.values.items():
        world.model.mail.send(Message(value, {value}, merge.sender, {recipient}))


def observe(world, client):
    for merge in world.model.all(Merge):
        shown = merge.shows(client.actor)
        yield View(f"results of {merge.url}", client.get(f"{merge.url}/results.csv"), shown)
        yield View(f"preview of {merge.url}", client.get(merge.url))
        if client.has_account:
            yield View(f"API of {merge.url}", client.items(f"{merge.url}/rows", "rows"), shown)


ACTIONS = (prepare_merge, send_merge)
