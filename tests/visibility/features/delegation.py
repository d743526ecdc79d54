"""Delegates and internal notes, after docs/using/mail-delegation.md and shared-mailboxes.md."""

from collections import defaultdict
from datetime import UTC, datetime

from attrs import Factory, asdict, define

from tests.visibility.features import people
from tests.visibility.model import Mail, Message, Thing
from tests.visibility.observers import View
from tests.visibility.world import OUTSIDERS, TEAM, USERS, address_of

_DAY_S = 86_400


@define
class DelegatedMail(Mail):
    """`delegations` has pairs of an owner and a delegate. `private` has the markers of each owner's links."""

    delegations: set[tuple[str, str]] = Factory(set)
    private: dict[str, set[str]] = Factory(lambda: defaultdict(set))

    def _owners(self, actor):
        return sorted(owner for owner, delegate in self.delegations if delegate == actor)

    def readable_by(self, actor):
        return [*self.mailboxes_of(actor), *self._owners(actor)]

    def shows(self, actor):
        messages = [each for box in self.readable_by(actor) for each in self.messages[box]]
        is_withheld = any(owner == actor for owner, _ in self.delegations)
        private = set() if is_withheld else self.private[actor]
        return private.union(*(each.markers for each in messages))

    def allows(self, actor):
        return self.shows(actor).union(*(self.quotable[x] for x in self.readable_by(actor)))


def start(world):
    model = world.model
    model.mail = DelegatedMail(**asdict(model.mail, recurse=False))


@define(eq=False)
class Note(Thing):
    mail: DelegatedMail
    mailbox: str
    text: str
    path: str

    def shows(self, actor):
        return {self.text} if self.mailbox in self.mail.readable_by(actor) else set()


def _set_end(world, owner, delegate, ahead_s):
    until = datetime.fromtimestamp(world.servers.cloud.environment.now() + ahead_s, UTC)
    world.clients[owner].do(f"PUT /api/v1/mail/delegates/{delegate}", {"until": until.isoformat()})


def add_delegate(world):
    owner = world.user(set(USERS)).actor
    delegate = world.pick(world.active_users - {owner})
    _set_end(world, owner, delegate, _DAY_S)
    world.model.mail.delegations.add((owner, delegate))


def end_delegation(world):
    owner, delegate = world.pick(world.model.mail.delegations)
    if world.sometimes():
        world.clients[owner].do(f"DELETE /api/v1/mail/delegates/{delegate}")
    else:
        _set_end(world, owner, delegate, 5)  # The step takes longer.
    world.model.mail.delegations.remove((owner, delegate))


def disable(world):
    people.disable(world)
    mail, disabled = world.model.mail, world.model.people.disabled
    mail.delegations = {each for each in mail.delegations if disabled.isdisjoint(each)}


def send_on_behalf(world):
    owner, delegate = world.pick(world.model.mail.delegations)
    to, subject = world.pick({*USERS, *OUTSIDERS} - world.model.people.disabled), world.mark()
    body = {"from": address_of(owner), "to": [address_of(to)], "subject": subject}
    world.clients[delegate].do("POST /api/v1/mail/send", body)
    world.model.mail.send(Message(subject, {subject}, owner, {to}))


def receive_private_link(world):
    mail, marker = world.model.mail, world.mark()
    owner = world.user({each for each in USERS if each not in mail.forwards}).actor
    text = f"{marker}\n\nhttp://localhost/reset?name={owner}&token={'0' * 48}\n"
    world.servers.wait(world.servers.cloud.mail.notices.send(address_of(owner), marker, text))
    mail.private[owner].add(marker)


def add_note(world):
    client, mail = world.user(), world.model.mail
    shared = {TEAM, *(owner for owner, _ in mail.delegations)}
    mailbox = world.pick(shared.intersection(mail.readable_by(client.actor)))
    inbox = f"/mail/mailboxes/{mailbox}/folders/inbox/messages"
    # A private message gets another UID when it returns.
    messages = [x for x in client.items(inbox, "messages") if "postmaster@" not in x["from"]]
    path, text = f"/api/v1{inbox}/{world.pick(messages)['uid']}", world.mark()
    client.do(f"POST {path}/notes", {"text": text})
    world.model.add(Note, mail, mailbox, text, path)


def observe(world, client):
    notes = [client.get(f"{each.path}/teamwork") for each in world.model.all(Note)]
    yield View("internal notes", notes, world.model.shows(Note, client.actor))
    mail = world.model.mail
    for owner in sorted(set(USERS) - {client.actor}):
        is_delegate = (owner, client.actor) in mail.delegations
        latest = {each.subject for each in mail.messages[owner][-1:] if is_delegate} - {""}
        pages = [client.get(f"/mail/@{owner}/{each}") for each in ("inbox", "sent")]
        yield View(f"delegated mailbox of {owner}", pages, latest, has_mail=True)


ACTIONS = (
    add_delegate,
    end_delegation,
    send_on_behalf,
    receive_private_link,
    add_note,
    disable,
    people.enable,
)
