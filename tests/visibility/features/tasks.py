"""Tasks, after docs/using/tasks.md. The views of `calendars` also show them."""

from tests.rights.rows.calendars import QUERY, event
from tests.visibility.features.calendars import calendar_of, key_of, pick_own_calendar
from tests.visibility.model import Task
from tests.visibility.observers import View, search
from tests.visibility.world import TEAM


def add_from_app(world):
    calendar, client = pick_own_calendar(world)
    task = world.model.add(Task, calendar, client.actor, world.mark(), world.sometimes())
    task.id = f"task-{len(world.log)}.ics"
    privacy = "CLASS:PRIVATE" if task.is_private else "CLASS:PUBLIC"
    text = event(task.id, privacy, title=task.title, kind="VTODO").replace("DTEND", "DUE")
    client.do(f"PUT /calendars/{client.actor}/{key_of(calendar, client)}/{task.id} {text}")


def assign(world):
    members = world.model.people.groups[TEAM]
    client, assignee, calendar = world.user(members), world.user(members), calendar_of(world, TEAM)
    task = world.model.add(Task, calendar, client.actor, world.mark())
    key = key_of(calendar, client)
    client.do("POST /calendar/tasks", calendar=key, title=task.title, assignee=assignee.actor)


def observe(world, client):
    tasks = world.model.all(Task)
    if not tasks:
        return
    expected = world.model.shows(Task, client.actor)
    if not client.has_account:  # Guests get other tasks only in the export of a calendar.
        groups = world.model.people.guest_groups
        expected &= {each.title for each in tasks if each.calendar.owner in groups}
    keys = sorted({key_of(each.calendar, client) for each in tasks})
    yield View("pages of tasks", [client.get(f"/tasks?list={key}") for key in keys], expected)
    yield from search(client, "task", expected)
    if client.has_account:
        home = f"/calendars/{client.login.user}"
        reports = [client.ask(f"REPORT {home}/{key} {QUERY}").body for key in keys]
        yield View("CalDAV of tasks", reports, expected)


ACTIONS = (add_from_app, assign)
