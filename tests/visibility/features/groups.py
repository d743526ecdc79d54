"""A group's guests and its address book, after docs/using/guests.md and contacts.md.

The other modules observe what the guest gets.
"""

from tests.rights.rows.documents import ADDRESS
from tests.visibility.features.calendars import calendar_of
from tests.visibility.features.contacts import add_to
from tests.visibility.features.documents import read_in_editor, type_marker
from tests.visibility.model import GUEST, VISITOR, Contact, MeetingNotes, Task
from tests.visibility.observers import View
from tests.visibility.world import ARCHIVED_LIST, LIST, TEAM, require

_GROUPS = {TEAM, ARCHIVED_LIST, LIST}


def start(world):
    world.admin.do(f"PATCH /api/v1/groups/{TEAM}", {"address_book": True})
    _add(world, TEAM)


def add_guest(world):
    _add(world, world.pick(_GROUPS - world.model.people.guest_groups))


def _add(world, group):
    world.admin.do(f"PUT /api/v1/groups/{group}/members/{GUEST}")
    world.model.people.guest_groups.add(group)


def remove_guest(world):
    group = world.pick(world.model.people.guest_groups)
    world.admin.do(f"DELETE /api/v1/groups/{group}/members/{GUEST}")
    world.model.people.guest_groups.remove(group)


def assign_to_guest(world):
    _add_task(world, world.user(world.model.people.groups[TEAM]), world.username(GUEST))


def add_task_as_guest(world):
    _add_task(world, world.clients[GUEST], world.user(world.model.people.groups[TEAM]).actor)


def _add_task(world, client, assignee):
    require(TEAM in world.model.people.guest_groups)
    task = world.model.add(Task, calendar_of(world, TEAM), client.actor, world.mark())
    client.do(
        "POST /calendar/tasks", calendar=f"{TEAM}~default", title=task.title, assignee=assignee
    )


def add_group_contact(world):
    require(TEAM not in world.model.people.without_address_book)
    add_to(world, TEAM, world.user(world.model.people.groups[TEAM]))


def switch_address_book(world):
    require(any(each.owner == TEAM for each in world.model.all(Contact)))
    off = world.model.people.without_address_book
    world.admin.do(f"PATCH /api/v1/groups/{TEAM}", {"address_book": TEAM in off})
    off ^= {TEAM}


def write_notes(world):
    """The invitation alone does not give the guest the notes."""
    client = world.user()
    body = {"title": "Board", "start": "2023-11-21T10:00:00", "end": "2023-11-21T11:00:00"}
    body["attendees"] = [{"address": GUEST}]
    name = client.do("POST /api/v1/calendars/default/events", body).json["name"]
    file_id = client.do(f"POST /calendar/default/notes/{name}").find(ADDRESS)
    notes = world.model.add(MeetingNotes, calendar_of(world, client.actor), id=file_id)
    notes.url = f"/api/v1/calendars/default/events/{name}"
    notes.text = type_marker(world, client, file_id)


def _pick_notes(world, *, is_given):
    notes = world.pick(x for x in world.model.all(MeetingNotes) if x.is_given == is_given)
    return notes, world.user({notes.calendar.owner})


def give_notes(world):
    notes, client = _pick_notes(world, is_given=False)
    client.do(f"PUT {notes.url}/notes/guests")
    notes.is_given = True


def take_notes_back(world):
    """Inviting a removed attendee again does not bring the notes back."""
    notes, client = _pick_notes(world, is_given=True)
    if world.sometimes():
        client.do(f"DELETE {notes.url}/notes/guests")
    else:
        client.do(f"PATCH {notes.url}", {"attendees": []})
        client.do(f"PATCH {notes.url}", {"attendees": [{"address": GUEST}]})
    notes.is_given = False


def observe(world, client):
    if client.actor != VISITOR:
        for notes in world.model.all(MeetingNotes):
            text = read_in_editor(client, notes.id)
            yield View(f"meeting notes {notes.id}", text, notes.shows(client.actor))


def check_dialogs(world):
    """The guest sees the members of its own groups, and users see which groups have guests."""
    people, user = world.model.people, world.clients[min(world.active_users)]
    for group in sorted(_GROUPS):
        is_member = group in people.guest_groups
        page = world.clients[GUEST].ask(f"GET /account/groups/{group}")
        listed = {each for each in people.users if page.is_ok and f"<bdi>{each}<" in page.body}
        if listed != (people.groups[group] if is_member else set()):
            yield f"page of {group}: the guest sees the members {sorted(listed)}"
        if ("with guests" in user.get(f"/people/owners?q={group}")) != is_member:
            yield f"picker: {group} is marked wrongly"


ACTIONS = (
    add_guest,
    remove_guest,
    assign_to_guest,
    add_task_as_guest,
    add_group_contact,
    switch_address_book,
    write_notes,
    give_notes,
    take_notes_back,
)
