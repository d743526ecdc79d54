"""No request about one person grows with the number of people. `one_person` prints the counts."""

from twisted.trial.unittest import SynchronousTestCase

from tests.cells.one_person import MEMBERSHIP_CHANGES, Organization
from tests.tiers import second_tier

# With the smaller number, the pages and the list of recent changes are full.
SMALL, LARGE = 120, 240
# Larger numbers have more digits, and ids differ.
SPARE_BYTES, SPARE_LINES = 100, 50
MEMBER_BYTES = len('"person00000",')
# These list the forwards and recovery emails that lead to the person, which only each user's own rows have.
DELETION_PREVIEWS = "GET /admin/deletions/$who", "COMMAND user delete $who --dry-run"
PREVIEW_READS_PER_USER = 3


@second_tier
class OnePersonTests(SynchronousTestCase):
    def test_requests_cost_the_same_with_more_people(self):
        small, large = map(Organization().costs, (SMALL, LARGE))
        for request in DELETION_PREVIEWS:
            more = large[request].round_trips - small.pop(request).round_trips
            self.assertLessEqual(more, PREVIEW_READS_PER_USER * (LARGE - SMALL))
        grown = {}
        for request, old in small.items():
            new = large[request]
            cell_bytes = MEMBER_BYTES * (LARGE - SMALL) if request in MEMBERSHIP_CHANGES else 0
            if (
                new.round_trips > old.round_trips
                or new.cells > old.cells
                or new.read_bytes > old.read_bytes + cell_bytes + SPARE_BYTES
                or new.lines > old.lines + SPARE_LINES
            ):
                grown[request] = old, new
        self.assertEqual(grown, {})
