"""Calendars, after docs/using/calendar-sharing.md and invitations.md."""

import re
from datetime import datetime

from bs4 import BeautifulSoup

from tests.rights.rows.calendars import QUERY
from tests.visibility.client import Mismatch
from tests.visibility.model import GUEST, VISITOR, Calendar, Event
from tests.visibility.observers import View, preview, search
from tests.visibility.world import MANAGER, OUTSIDERS, TEAM, USERS, address_of, require

_DAY = "2023-11-20"
DAYS = "start=2023-11-14T00:00:00Z&end=2023-11-30T00:00:00Z"


def prepare(world):
    for owner in (*USERS, TEAM):
        world.model.add(Calendar, owner)


def calendar_of(world, owner):
    return next(each for each in world.model.all(Calendar) if each.owner == owner)


def key_of(calendar, client):
    return "default" if calendar.owner == client.login.user else f"{calendar.owner}~default"


def api_of(calendar, client):
    return f"/api/v1/calendars/{key_of(calendar, client)}"


def pick_own_calendar(world):
    client = world.user()
    is_member = client.actor in world.model.people.groups[TEAM]
    owner = TEAM if is_member and world.sometimes(0.3) else client.actor
    return calendar_of(world, owner), client


def _pick_managed(world, is_suitable=lambda _: True):
    """Each event in a calendar makes its choice more likely."""
    used = [x for event in world.model.all(Event) for x in (event.calendar, *event.copies)]
    calendar = world.pick(filter(is_suitable, world.model.all(Calendar) + 3 * used))
    return calendar, world.user({MANAGER if calendar.owner == TEAM else calendar.owner})


def share(world):
    calendar, client = _pick_managed(world)
    recipient = world.recipient(client.actor, calendar.owner)
    right = world.pick(("busy", "read", "read", "write"))
    client.do(f"PUT {api_of(calendar, client)}/shares/{recipient}", {"right": right})
    calendar.rights[recipient] = right


def unshare(world):
    calendar, client = _pick_managed(world, lambda each: each.rights.keys() - {VISITOR})
    recipient = world.pick(calendar.rights.keys() - {VISITOR})
    client.do(f"DELETE {api_of(calendar, client)}/shares/{world.username(recipient)}")
    del calendar.rights[recipient]


def publish(world):
    calendar, client = _pick_managed(world)
    right = world.pick(("busy", "read", "read"))
    path = client.do(f"PUT {api_of(calendar, client)}/link", {"right": right}).json["path"]
    calendar.rights[VISITOR] = right
    if path not in calendar.urls:
        calendar.urls.append(path)


def unpublish(world):
    calendar, client = _pick_managed(world, lambda each: VISITOR in each.rights)
    client.do(f"DELETE {api_of(calendar, client)}/link")
    del calendar.rights[VISITOR]


def create_event(world):
    calendar, client = pick_own_calendar(world)
    _create(world, calendar, client, set(), is_private=world.sometimes())


def create_as_delegate(world):
    calendar, manager = _pick_managed(world)
    client = world.user(world.active_users - {manager.actor})
    manager.do(f"PUT {api_of(calendar, manager)}/shares/{client.actor}", {"right": "write"})
    calendar.rights[client.actor] = "write"
    _create(world, calendar, client, set(), is_private=False)


def invite(world):
    calendar, client = pick_own_calendar(world)
    attendees = {world.pick(world.active_users - {client.actor})}
    if world.sometimes():
        attendees.add(world.pick(OUTSIDERS))
    _create(world, calendar, client, attendees, is_private=world.sometimes(0.2))


def invite_group(world):
    """A group without guests, to which the organizer belongs, is replaced by its members."""
    members = world.model.people.groups[TEAM]
    client = world.user(members)
    require(members <= world.active_users and TEAM not in world.model.people.guest_groups)
    calendar = calendar_of(world, client.actor)
    event = _create(world, calendar, client, {TEAM}, is_private=False)
    event.copies = [calendar_of(world, each) for each in sorted(members - {client.actor})]


def _create(world, calendar, client, attendees, is_private):
    title, place, description = world.mark(), world.mark(), world.mark()
    event = world.model.add(Event, calendar, client.actor, title, {place, description}, is_private)
    event.is_meeting = bool(attendees)
    event.outsiders = attendees & set(OUTSIDERS)
    event.copies = [calendar_of(world, each) for each in sorted(attendees - event.outsiders)]
    body = {"title": title, "place": place, "description": description, "private": is_private}
    body |= {"start": f"{_DAY}T10:00:00", "end": f"{_DAY}T11:00:00"}
    body["rule"] = "FREQ=DAILY;COUNT=2"
    body["alarms"] = [{"minutes_before": _minutes_until_soon(world), "action": "EMAIL"}]
    body["attendees"] = [{"address": address_of(each)} for each in sorted(attendees)]
    event.id = client.do(f"POST {api_of(calendar, client)}/events", body).json["name"]
    _tell_outsiders(world, event)
    return event


def _minutes_until_soon(world):
    """Choose a reminder that is due a few steps later."""
    start_s = datetime.fromisoformat(f"{_DAY}T10:00:00Z").timestamp()
    return int(start_s - world.servers.cloud.environment.now()) // 60 - 3


def _tell_outsiders(world, event):
    for address in event.outsiders:
        world.model.mail.notify(address, {event.title, *event.details})


def _pick_event(world, is_suitable=lambda _: True):
    """Return an event, its author, and its URL. The author can still edit its calendar."""
    events = [each for each in world.model.all(Event) if each.id and not each.is_deleted]
    event = world.pick(filter(is_suitable, events))
    client = world.user({event.author} & event.calendar.holders("write"))
    return event, client, f"{api_of(event.calendar, client)}/events/{event.id}"


def change_privacy(world):
    event, client, url = _pick_event(world)
    require(event.calendar.owner in (event.author, TEAM))
    client.do(f"PATCH {url}", {"private": not event.is_private})
    event.is_private = not event.is_private


def make_occurrence_private(world):
    """That makes the whole series private."""
    event, client, url = _pick_event(world, lambda each: not each.is_private)
    require(event.calendar.owner in (event.author, TEAM))
    listed = client.items(f"/calendars/{key_of(event.calendar, client)}/events?{DAYS}", "events")
    last = [each["occurrence"] for each in listed if each["name"] == event.id][-1]
    client.do(f"PATCH {url}?occurrence={last}&scope=this", {"private": True})
    event.is_private = True


def rename_event(world):
    event, client, url = _pick_event(world)
    event.past.add(event.title)
    event.title = world.mark()
    client.do(f"PATCH {url}", {"title": event.title})
    _tell_outsiders(world, event)


def accept(world):
    event = world.pick(x for x in world.model.all(Event) if x.copies and not x.is_deleted)
    client = world.user({each.owner for each in event.copies})
    events = client.items(f"/calendars/default/events?{DAYS}", "events")
    names = [each["name"] for each in events if each["title"] == event.title]
    if not names:
        raise Mismatch(f"own calendar: {client.actor} does not see {event.title}")
    client.do(f"PUT /api/v1/calendars/default/events/{names[0]}/answer", {"answer": "ACCEPTED"})


def move_event(world):
    """For the former owner, it is a deletion."""
    event, client, url = _pick_event(world, lambda each: not each.is_meeting)
    require(client.actor in world.model.people.groups[TEAM])
    require(event.calendar.owner in (client.actor, TEAM))
    target = calendar_of(world, client.actor if event.calendar.owner == TEAM else TEAM)
    event.id = client.do(f"PATCH {url}?move_to={key_of(target, client)}", {}).json["name"]
    _leave_deleted_copy(world, event, event.calendar)
    event.calendar = target


def _leave_deleted_copy(world, event, calendar, **facts):
    texts = {*event.details, *event.past}
    facts = {"author": event.author, "is_private": event.is_private, "is_deleted": True} | facts
    world.model.add(Event, calendar, title=event.title, details=texts, **facts)


def uninvite(world):
    """The former attendee may keep the canceled meeting as it is now."""
    event, client, url = _pick_event(world, lambda each: each.copies)
    body = {"attendees": [{"address": each} for each in sorted(event.outsiders)]}
    client.do(f"PATCH {url}", body)
    for calendar in event.copies:
        _leave_deleted_copy(world, event, calendar, author=calendar.owner, copies=[calendar])
    event.copies = []


def delete_event(world):
    event, client, url = _pick_event(world)
    client.do(f"DELETE {url}")
    event.is_deleted = True


def restore_event(world):
    """An event that is not in the trash is deleted first."""
    event = world.pick(each for each in world.model.all(Event) if each.id and not each.is_meeting)
    client = world.user({event.author} & event.calendar.holders("write"))
    require(event.calendar.owner in (event.author, TEAM))
    if not event.is_deleted:
        client.do(f"DELETE {api_of(event.calendar, client)}/events/{event.id}")
    items = [each for each in client.items("/trash", "items") if each["title"] == event.title]
    if not items:
        raise Mismatch(f"trash: {client.actor} does not see {event.title}")
    client.do(f"POST /api/v1/trash/{items[0]['id']}/restore", {})
    event.is_deleted = False


def observe(world, client):
    events = world.model.all(Event)
    expected = world.model.shows(Event, client.actor)
    titles = expected & {each.title for each in events}
    calendars = world.model.all(Calendar)
    if client.actor == VISITOR:
        urls = [url for each in calendars for url in each.urls]
        yield View("public calendars", [client.get(each) for each in urls], titles)
        yield View("public feeds", [client.get(f"{each}.ics") for each in urls], expected)
        return
    yield View("page of the week", client.get(f"/calendar?view=week&date={_DAY}"), titles)
    keys = [key_of(each, client) for each in calendars]
    yield View(
        "exports of calendars", [client.get(f"/calendar/{x}/export") for x in keys], expected
    )
    urls = [f"/calendar/{key_of(each.calendar, client)}/events/{each.id}" for each in events]
    yield View("pages of events", [client.get(each) for each in urls])
    yield preview(client, urls)
    yield from search(client, "event", titles)
    if client.has_account:
        listed = [client.items(f"/calendars/{key}/events?{DAYS}", "events") for key in keys]
        yield View("API of events", listed, expected)
        home = f"/calendars/{client.login.user}"
        yield View(
            "CalDAV", [client.ask(f"REPORT {home}/{x} {QUERY}").body for x in keys], expected
        )


def check_dialogs(world):
    people = world.model.people
    for calendar in world.model.all(Calendar):
        manager = MANAGER if calendar.owner == TEAM else calendar.owner
        if (not calendar.urls and not calendar.rights) or manager not in world.active_users:
            continue
        client = world.clients[manager]
        page = client.get(f"/calendar/{key_of(calendar, client)}/sharing")
        rows = BeautifulSoup(page, "html.parser").select("main .list .person")
        text = " ".join(each.get_text(" ") for each in rows)
        candidates = {*people.users, *people.groups, GUEST}
        listed = {each for each in candidates if re.search(rf"\b{each}\b", text)}
        if any(url in page for url in calendar.urls):
            listed.add(VISITOR)
        if listed != calendar.rights.keys():
            yield f"sharing of {calendar.owner}: {sorted(listed)}, not {sorted(calendar.rights)}"


ACTIONS = (
    share,
    unshare,
    publish,
    unpublish,
    create_event,
    create_as_delegate,
    invite,
    invite_group,
    change_privacy,
    make_occurrence_private,
    rename_event,
    accept,
    move_event,
    uninvite,
    delete_event,
    restore_event,
)
