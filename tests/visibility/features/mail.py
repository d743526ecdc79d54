"""Mail, after docs/using/mail.md, shared-mailboxes.md and mailing-lists.md.

IMAP and outgoing mail are observed in every run, because all features send mail.
"""

from urllib.parse import urlencode

from tests.edits.open_form import OpenForm
from tests.visibility.client import Mismatch
from tests.visibility.model import Message
from tests.visibility.observers import View, search
from tests.visibility.world import ARCHIVED_LIST, LIST, MANAGER, OUTSIDERS, TEAM, address_of


def _recipient(world):
    return world.pick(world.model.people.users | {TEAM, *OUTSIDERS})


def _send(world, client, sender, to, bcc=()):
    subject, text = world.mark(), world.mark()
    # The name of a hidden recipient is a secret of its own.
    hidden = {each: world.mark() for each in bcc}
    body = {
        "from": address_of(sender),
        "to": [address_of(each) for each in sorted(to)],
        "bcc": [f"{name} <{address_of(each)}>" for each, name in hidden.items()],
        "subject": subject,
        "text": text,
    }
    client.do("POST /api/v1/mail/send", body)
    mail = world.model.mail
    mail.send(Message(subject, {subject, text}, sender, set(to)), bcc)
    mail.quotable[sender].update(hidden.values())


def send(world):
    client = world.user()
    _send(world, client, client.actor, {_recipient(world), _recipient(world)})


def send_with_bcc(world):
    client = world.user()
    _send(world, client, client.actor, {_recipient(world)}, [_recipient(world)])


def send_as_group(world):
    _send(world, world.user(world.model.people.groups[TEAM]), TEAM, {_recipient(world)})


def post_to_list(world):
    client = world.user()
    _send(world, client, client.actor, {world.pick((ARCHIVED_LIST, LIST))})


def submit_from_app(world):
    client, to, hidden = world.user(), _recipient(world), _recipient(world)
    subject, name, sender = world.mark(), world.mark(), address_of(client.actor)
    headers = f"From: {sender}\r\nTo: {address_of(to)}\r\nBcc: {name} <{address_of(hidden)}>"
    client.do(f"SMTP {sender} {address_of(to)} {headers}\r\nSubject: {subject}\r\n\r\nHello")
    mail = world.model.mail
    # An app stores its own copy.
    mail.deliver(Message(subject, {subject}, client.actor, {to}), {to})
    mail.quotable[client.actor] |= {subject, name}


def reply(world):
    client, mailbox, original = _pick_received(world)
    _answer(world, client, mailbox, original, "reply", recipients={original.sender})


def reply_to_all(world):
    client, mailbox, original = _pick_received(world)
    recipients = {original.sender, *original.visible_recipients} - {_sender(client, mailbox)}
    _answer(world, client, mailbox, original, "reply-all", recipients=recipients)


def forward(world):
    client, mailbox, original = _pick_received(world)
    to = _recipient(world)
    _answer(world, client, mailbox, original, "forward", recipients={to}, to=address_of(to))


def _pick_received(world):
    """Choose a user, one of their mailboxes, and one of the latest messages from others."""
    client, mail = world.user(), world.model.mail
    mailbox = world.pick(mail.mailboxes_of(client.actor))
    received = [x for x in mail.messages[mailbox] if x.sender not in (mailbox, client.actor)]
    return client, mailbox, world.pick(received[-2:])


def _answer(world, client, mailbox, original, kind, *, recipients, **typed):
    """Send the form as the page has filled it in, with a new subject and a line above the quote."""
    inbox = client.items(f"/mail/mailboxes/{mailbox}/folders/inbox/messages", "messages")
    uids = [each["uid"] for each in inbox if original.subject in each["subject"]]
    if not uids:
        raise Mismatch(f"inbox of {mailbox}: {client.actor} does not see {original.subject}")
    path = f"{_url(client, mailbox)}/inbox/{uids[0]}/{kind}"
    form = OpenForm(None, path, client.do(f"GET {path}").body, "subject", "#compose")
    subject = world.mark()
    quote = form.value("text").encode("ascii", "replace").decode()
    text = f"About {original.subject}\n{quote}"
    fields = form.fields | {"subject": subject, "text": text} | typed
    # The most telling fields come first, because the log shortens a request.
    fields = {name: fields.get(name, "") for name in ("sender", "to", "cc", "subject")} | fields
    client.do(f"POST {form.action} multipart {urlencode(fields, doseq=True)}")
    markers = {subject, *original.markers}
    world.model.mail.send(Message(subject, markers, _sender(client, mailbox), recipients))


def _sender(client, mailbox):
    """An answer to a list's post is personal, also in the archive."""
    return TEAM if mailbox == TEAM else client.actor


def _url(client, mailbox):
    return "/mail" if mailbox == client.login.user else f"/mail/@{mailbox}"


def change_forwarding(world):
    client, forwards = world.user(), world.model.mail.forwards
    addresses = [] if forwards.pop(client.actor, None) else [world.pick(OUTSIDERS)]
    client.do("PUT /api/v1/mail/forwarding", {"addresses": addresses, "keep_copy": True})
    if addresses:
        forwards[client.actor] = addresses[0]


def observe(world, client):
    if not client.has_account:
        yield View("pages of mail", client.get(f"/mail/@{TEAM}"))
        return
    mail = world.model.mail
    readable = mail.mailboxes_of(client.actor)
    for mailbox in sorted({client.login.user, MANAGER, TEAM, ARCHIVED_LIST}):
        messages = mail.messages[mailbox] if mailbox in readable else []
        subjects = {each.subject for each in messages}
        folders = [f"/mail/mailboxes/{mailbox}/folders/{x}/messages" for x in ("inbox", "sent")]
        listed = [client.items(each, "messages") for each in folders]
        yield View(f"API of the mailbox {mailbox}", listed, subjects, has_mail=True)
        pages = [client.get(f"{_url(client, mailbox)}/{each}") for each in ("inbox", "sent")]
        latest = {each.subject for each in messages[-1:]}
        yield View(f"pages of the mailbox {mailbox}", pages, latest, has_mail=True)
    own = {each.subject for each in mail.messages[client.actor]}
    yield from search(client, "mail", own, has_mail=True)


ACTIONS = (
    send,
    send_with_bcc,
    send_as_group,
    post_to_list,
    submit_from_app,
    reply,
    reply_to_all,
    forward,
    change_forwarding,
)
