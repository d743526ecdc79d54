"""The search for words that are in many events."""

from datetime import UTC, datetime, timedelta
from random import Random

from penncloud.services.base.text_index.query import parse_search
from penncloud.services.calendars import search
from penncloud.services.calendars.feature import CalendarsFeature
from tests.harness.clouds import cloud_on
from tests.services.calendars.case import CalendarCase, event


class CommonWordTests(CalendarCase):
    def put(self, name, days, title, *lines):
        start = datetime.fromtimestamp(self.cloud.environment.now(), UTC) + timedelta(days)
        content = event(f"DTSTART:{start:%Y%m%dT%H%M%SZ}", f"SUMMARY:{title}", *lines, uid=name)
        self.do(self.view.put(name, content))

    def page(self, text, after="", user="ann", limit=7):
        """Ask a server that has kept nothing."""
        feature = cloud_on(self.table, self.cloud.environment).feature(CalendarsFeature)
        return self.do(feature.search(user, parse_search(text), limit, search.EVENT, after))

    def titles(self, text):
        pages = [self.page(text)]
        while pages[-1].has_more:
            pages.append(self.page(text, pages[-1].next))
        return [each.title for page in pages for each in page.results]

    def check_costs(self, *lines):
        costs = []
        for numbers in (range(110), range(110, 330)):
            for number in numbers:
                self.put(f"{number:03}", -1 - number, f"Team meeting {number}", *lines)
            self.table.cost.clear()
            for text in ("meet", "team meeting"):
                titles = [each.title for each in self.page(text).results]
                self.assertEqual(titles, [f"Team meeting {x}" for x in range(7)])
            costs.append((self.table.cost["requests"], self.table.cost["cells"]))
        self.assertEqual(*costs)

    def test_long_description_and_many_people_do_not_hide_each_other(self):
        text = " ".join(f"word{number}" for number in range(3000))
        people = [f"ATTENDEE;SCHEDULE-AGENT=NONE:mailto:p{x}@far.example" for x in range(200)]
        kim = "ATTENDEE;SCHEDULE-AGENT=NONE;CN=Kim:mailto:k@far.example"
        self.put("a", 1, "Review", "LOCATION:Hall", f"DESCRIPTION:Budget {text}", kim, *people)
        for word in ("review", "hall", "budget", "kim"):
            self.assertEqual(self.titles(word), ["Review"], word)

    def test_first_search_costs_the_same_with_more_events(self):
        self.check_costs()

    def test_first_search_costs_the_same_with_more_anniversaries(self):
        self.check_costs("RRULE:FREQ=YEARLY")

    def test_pages_have_all_matches_by_their_distance(self):
        chance, events = Random(1), []
        for number in range(170):
            days, is_endless = (2 + 4 * number) * chance.choice((1, -1)), chance.random() < 0.2
            words = chance.choice(("team meets", "team meeting", "team meeting", "team", "meets"))
            name = f"{chance.random():.9f}"
            self.put(name, days, f"{words} {number}", *["RRULE:FREQ=YEARLY"] * is_endless)
            events.append((max(days, 0) if is_endless else abs(days), name, f"{words} {number}"))
        for text, part in (("meet", "meet"), ("team meet", "m m"), ("-meeting meet", "meets")):
            self.assertEqual(self.titles(text), [x for _, _, x in sorted(events) if part in x])

    def test_nearest_are_found_beyond_the_limit_of_hits(self):
        self.patch(search, "MAX_HITS", 105)
        for number in range(120):
            self.put(f"{999 - number}", 1 + 30 * number, f"Meeting {number}")
        self.assertEqual(self.titles("meeting"), [f"Meeting {x}" for x in range(120)])
        self.assertIn("Too many", self.page("meeting", "50").note)

    def test_private_events_take_no_positions_for_others(self):
        for number in range(110):
            self.put(str(number), number, "Lawyer", *["CLASS:PRIVATE"] * (number < 3))
        self.do(self.cloud.feature(CalendarsFeature).sharing.share(self.view, ["bob"], "read"))
        self.assertEqual(self.page("lawyer", user="bob", limit=2).next, "2")
