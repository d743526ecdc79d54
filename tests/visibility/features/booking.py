"""Booking pages, after docs/using/booking.md."""

import re
from datetime import datetime

from tests.visibility.client import Mismatch
from tests.visibility.features.calendars import calendar_of
from tests.visibility.model import VISITOR, Booking, BookingPage
from tests.visibility.observers import View

_API = "/api/v1/booking-pages"


def create_page(world):
    client = world.user()
    page = world.model.add(BookingPage, client.actor, world.mark())
    body = {"title": page.title, "time_zone": "UTC", "hours": ["03-09"] * 7, "calendar": "default"}
    created = client.do(f"POST {_API}", body).json
    page.id, page.url = created["key"], created["path"]


def _pick_open_page(world):
    return world.pick(each for each in world.model.all(BookingPage) if each.is_open)


def book(world):
    page = _pick_open_page(world)
    slot = world.clients[page.owner].items(f"/booking-pages/{page.id}/slots", "starts")[-1]
    start_s = int(datetime.fromisoformat(slot).timestamp())
    name, address = world.mark(), f"client{len(world.log)}@booking.test"
    browser = world.new_browser(address)
    browser.do(f"POST {page.url}", start=start_s, name=name, address=address)
    world.settle()
    link = re.search(r"/book/\w+/booking/\w+", "".join(world.outgoing[address]))
    if not link:
        raise Mismatch(f"outgoing mail: {address} has no link to confirm")
    browser.do(f"POST {link[0]}", start=start_s)
    world.model.add(Booking, calendar_of(world, page.owner), page.title, name)
    world.model.mail.allow(address, {page.title, name})


def revoke_link(world):
    page = _pick_open_page(world)
    world.clients[page.owner].do(f"DELETE {_API}/{page.id}/link")
    page.has_link = False


def observe(world, client):
    pages = world.model.all(BookingPage)
    if client.actor == VISITOR:
        expected = world.model.shows(BookingPage, VISITOR)
        yield View("public booking pages", [client.get(each.url) for each in pages], expected)
    elif pages:
        own = {each.title for each in pages if each.owner == client.actor}
        yield View("list of booking pages", client.get("/calendar/booking"), own)


ACTIONS = (create_page, book, revoke_link)
