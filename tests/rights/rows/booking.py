"""Booking pages, after docs/using/booking.md."""

import hashlib

from penncloud.services.calendars.booking.rows import OWNER_ROWS, REQUESTS, BookingRequest
from tests.rights.table import (
    ANYBODY,
    MANAGE,
    MANAGER,
    MANAGERS,
    OWNER,
    READ,
    VISITORS,
    Section,
    Thing,
    changes,
    does,
    sees,
)

OWN = Thing("booking_page", OWNER, {READ: {OWNER}, MANAGE: {OWNER}})
GROUP = Thing("group_booking_page", MANAGER, {READ: MANAGERS, MANAGE: MANAGERS})

API = "/api/v1/booking-pages"
START_S = 1_700_103_600  # 03:00 UTC, two days after that of the world
_SECRET = "b" * 32
_FORM = (
    "title=New&time_zone=UTC&hours-0=03-04&duration_minutes=30&horizon_days=9&calendar=$calendar"
)


def _settings(title):
    hours = ", ".join(['"03-04"'] * 7)
    return (
        f'{{"title": "{title}", "time_zone": "UTC", "hours": [{hours}], "calendar": "$calendar"}}'
    )


def build(world):
    for thing, calendar in ((GROUP, "lab~default"), (OWN, "own")):
        world.define(thing, calendar=calendar)
        page = world.make(thing, f"POST {API} {_settings('$secret')}").json
        world.make(thing, f"DELETE {API}/{page['key']}/link")
        linked = world.make(thing, f"POST {API} {_settings('Hours')}").json
        world.define(thing, key=page["key"], linked=linked["key"], public=linked["path"])
    add_request(world, _SECRET, START_S, "eve@example.org")


def add_request(world, secret, start_s, address):
    """Add a visitor's wish for a time on the owner's page, which the mailed `secret` confirms."""
    request = BookingRequest(
        secret=world.fill("$public", OWN, OWNER)[-32:],
        start_s=start_s,
        name="Eve",
        address=address,
        time_zone="UTC",
        expires_s=start_s,
    )
    column = REQUESTS[hashlib.sha256(secret.encode()).hexdigest()[:32]]
    world.servers.wait(
        OWNER_ROWS.open(world.servers.cloud.table, world.key(OWNER)).put(column, request)
    )


ROWS = [
    sees(f"GET (/calendar/booking|/calendar/booking-page?key=$key|{API})", READ),
    does(f"GET {API}/$key/slots", READ),
    changes(f"POST /calendar/booking-page(|?key=$key) {_FORM}", MANAGE),
    changes(
        "POST /calendar/booking key=($key&action=start|$key&action=delete|$linked&action=end)",
        MANAGE,
    ),
    changes(f"(POST {API}|PUT {API}/$key) {_settings('New')}", MANAGE),
    changes(f"(PUT {API}/$key/link|DELETE {API}/$linked/link|DELETE {API}/$key)", MANAGE),
    changes("POST /calendar/booking key=$linked&action=save-link&expires=2040-01-01", MANAGE),
    changes(f'PATCH {API}/$linked/link {{"last_day": "2040-01-01"}}', MANAGE),
]
VISITS = [
    does(f"GET ($public|/book/owner/booking/{_SECRET})", ANYBODY),
    changes(f"POST $public start={START_S}&name=Eve&address=eve@example.org", VISITORS),
    changes(f"POST /book/owner/booking/{_SECRET} start={START_S}", VISITORS),
]

SECTIONS = [
    Section("booking_pages", [OWN, GROUP], "calendars", ROWS),
    Section("bookings", [OWN], "calendars", VISITS),
]
