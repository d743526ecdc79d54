import re

from tests.edits.table import Editable, NoEdit, TestedBy

_FORM = "/calendar/booking-page"


async def _settings(browser):
    numbers = {"duration_minutes": "30", "horizon_days": "7"}
    await browser.post(_FORM, {"title": "Hours", "time_zone": "UTC", "hours-0": "9-12", **numbers})
    return re.search(
        rf'href="({_FORM}\?key=[^"]*)"', (await browser.get("/calendar/booking")).text
    )[1]


ROWS = [
    Editable("booking_page", _FORM, _settings, ("title", "Tea", "Lunch"), ("location", "Hall")),
    TestedBy("/calendar/booking", "tests/edits/test_links.py: test_an_old_form_lifts_no_limit"),
    NoEdit("sets one state", "/book/<owner>/booking/<secret>"),
    NoEdit("creates", "/book/<owner>/<secret>"),
]
