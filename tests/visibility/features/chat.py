"""Chat, after docs/using/chat.md and guests.md."""

from tests.rights.rows.documents import ADDRESS
from tests.visibility.features.documents import read_in_editor, type_marker
from tests.visibility.model import GUEST, Channel, ChannelDocument
from tests.visibility.observers import View, preview, search
from tests.visibility.world import MANAGER, TEAM, require

_API = "/api/v1/chat/channels"
_MAX_CHANNELS = 5


def prepare(world):
    channel_id = world.clients[MANAGER].ask(f"GET {_API}/{TEAM}").json["id"]
    world.model.add(Channel, {TEAM}, id=channel_id)


def create_channel(world):
    """Only the manager of the groups creates channels, because that user is never disabled."""
    require(len(world.model.all(Channel)) < _MAX_CHANNELS)
    client, topic = world.clients[MANAGER], world.mark()
    body = {"name": f"room-{len(world.log)}", "private": True, "topic": topic}
    channel = world.model.add(Channel, {client.actor}, client.actor, topic={topic})
    channel.id = client.do(f"POST {_API}", body).json["id"]
    _post(world, client, channel)


def start_conversation(world):
    client = world.user()
    people = {client.actor, world.pick(world.active_users - {client.actor})}
    body = {"people": sorted(people - {client.actor})}
    channel_id = client.do("POST /api/v1/chat/conversations", body).json["id"]
    known = [each for each in world.model.all(Channel) if each.id == channel_id]
    _post(world, client, known[0] if known else world.model.add(Channel, people, id=channel_id))


def _managed(world):
    channel = world.pick(each for each in world.model.all(Channel) if each.manager)
    return channel, world.clients[channel.manager]


def add_member(world):
    channel, client = _managed(world)
    user = world.pick(world.active_users - channel.members)
    client.do(f"PUT {_API}/{channel.id}/members/{user}")
    channel.principals.add(user)


def add_guest(world):
    channel, client = _managed(world)
    require(not channel.is_public and GUEST not in channel.members)
    client.do(f"PUT {_API}/{channel.id}/members/{GUEST}")
    channel.principals.add(GUEST)


def remove_member(world):
    channel, client = _managed(world)
    member = world.pick(channel.members - {channel.manager})
    client.do(f"DELETE {_API}/{channel.id}/members/{world.username(member)}")
    channel.principals.remove(member)


def change_privacy(world):
    channel = world.pick(
        x for x in world.model.all(Channel) if x.manager and GUEST not in x.members
    )
    body = {"private": channel.is_public, "confirm_public": True}
    world.clients[channel.manager].do(f"PATCH {_API}/{channel.id}", body)
    channel.is_public = not channel.is_public


def _pick_member(world, channel):
    return world.clients[world.pick(channel.members & {*world.active_users, GUEST})]


def post(world):
    channel = world.pick(world.model.all(Channel))
    _post(world, _pick_member(world, channel), channel)


def _post(world, client, channel):
    """The message mentions a user who may be no member."""
    marker = world.mark()
    body = {"id": f"{len(world.log):032x}", "text": f"{marker} @{world.user().actor}"}
    client.do(f"POST /chat/c/{channel.id}/messages", body)
    _note_latest(world, client, channel, {marker})


def _note_latest(world, author, channel, markers):
    reader = world.clients[min(channel.members & world.active_users)]
    message_id = reader.items(f"/chat/channels/{channel.id}/messages", "messages")[-1]["id"]
    channel.messages[message_id] = markers
    channel.authors[message_id] = author.actor


def _pick_own_message(world):
    channel = world.pick(each for each in world.model.all(Channel) if each.messages)
    client = _pick_member(world, channel)
    message_id = world.pick(x for x in channel.messages if channel.authors[x] == client.actor)
    return channel, client, message_id


def edit_message(world):
    channel, client, message_id = _pick_own_message(world)
    marker = world.mark()
    client.do(f"POST /chat/c/{channel.id}/messages/{message_id}", {"text": marker})
    channel.messages[message_id] = {marker}


def delete_message(world):
    channel, client, message_id = _pick_own_message(world)
    client.do(f"POST /chat/c/{channel.id}/messages/{message_id}/delete")
    del channel.messages[message_id]


def forward_message(world):
    source = world.pick(each for each in world.model.all(Channel) if each.messages)
    client, message_id = world.user(source.members), world.pick(source.messages)
    target = world.pick(x for x in world.model.all(Channel) if client.actor in x.members)
    body = {"id": f"{len(world.log):032x}", "to": target.id}
    client.do(f"POST /chat/c/{source.id}/messages/{message_id}/forward", body)
    _note_latest(world, client, target, source.messages[message_id])


def save_for_later(world):
    """The list of saved messages must follow edits, deletions and the end of access."""
    channel = world.pick(each for each in world.model.all(Channel) if each.messages)
    client, message_id = _pick_member(world, channel), world.pick(channel.messages)
    client.do("POST /chat/saved", channel=channel.id, message=message_id)


def write_document(world):
    channel = world.pick(world.model.all(Channel))
    client = world.user(channel.members)
    number = len(world.log)
    created = client.do(f"POST /chat/c/{channel.id}/document", id=number, title=f"Plan-{number}")
    file_id = created.find(ADDRESS)
    world.model.add(ChannelDocument, channel, type_marker(world, client, file_id), file_id)


def observe(world, client):
    found = set()
    for channel in world.model.all(Channel):
        shown = channel.shows(client.actor)
        found |= shown - channel.topic
        yield View(f"page of the channel {channel.id}", client.get(f"/chat/c/{channel.id}"), shown)
        if client.has_account:
            messages = client.get(f"{_API}/{channel.id}/messages")
            yield View(f"API of the channel {channel.id}", messages, shown - channel.topic)
    for document in world.model.all(ChannelDocument):
        text = read_in_editor(client, document.id)
        yield View(f"editor of {document.id}", text, document.shows(client.actor))
    yield View("lists of chat", [client.get(f"/chat/{x}") for x in ("channels", "saved")])
    channels = [each for each in world.model.all(Channel) if each.messages]
    yield preview(client, [f"/chat/c/{each.id}?m={max(each.messages)}" for each in channels])
    yield from search(client, "message", found)


ACTIONS = (
    create_channel,
    start_conversation,
    add_member,
    add_guest,
    remove_member,
    change_privacy,
    post,
    edit_message,
    delete_message,
    forward_message,
    save_for_later,
    write_document,
)
