"""Short sequences of actions for the faults that seeds have found."""

from twisted.trial.unittest import SynchronousTestCase

from tests.visibility.features import booking, calendars
from tests.visibility.model import VISITOR, Booking
from tests.visibility.observers import markers_in
from tests.visibility.world import World


class BookingTests(SynchronousTestCase):
    def test_calendar_that_is_published_later_does_not_show_who_has_booked(self):
        world = World(1)
        calendars.prepare(world)
        booking.create_page(world)
        booking.book(world)
        [booked] = world.model.all(Booking)
        owner, visitor = world.clients[booked.calendar.owner], world.clients[VISITOR]
        path = owner.do("PUT /api/v1/calendars/default/link", {"right": "read"}).json["path"]
        for url in (f"{path}.ics", f"{path}?month=2023-12"):
            self.assertEqual(markers_in(visitor.get(url)), {booked.title})
        own = owner.get("/calendar?view=month&date=2023-12-15")
        self.assertEqual(markers_in(own), {booked.title, booked.name})
