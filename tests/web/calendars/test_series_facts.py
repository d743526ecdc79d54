"""What pages and the API say about series, meetings and shares, while others change them."""

import html
import re
from unittest import mock

from penncloud.services.calendars.view import CalendarView
from tests.web.api.case import basic
from tests.web.calendars.pages_case import PagesCase
from tests.web.calendars.sharing_case import SharingCase

EVENING = "DTSTART;TZID=America/New_York:20231204T210000", "DURATION:PT1H"
EVENTS = "/calendars/default/events"


class RuleTextTests(PagesCase):
    async def repeats(self, browser=None):
        page = await (browser or self.browser).get("/calendar/default/events/one")
        return html.unescape(re.search("Repeats</dt><dd>(.*?)</dd>", page.text)[1])

    async def test_the_days_are_those_of_the_reader(self):
        await self.store(*EVENING, "RRULE:FREQ=WEEKLY;BYDAY=MO,SU;UNTIL=20231219T020000Z")
        self.assertRegex(await self.repeats(), "^Every week on Monday and Tuesday, until .*19")
        at_home = await self.browser_of("ada", "America/New_York")
        self.assertRegex(
            await self.repeats(at_home), "^Every week on Monday and Sunday, until .*18"
        )

    async def test_other_rules_name_their_zone(self):
        await self.store(*EVENING, "RRULE:FREQ=MONTHLY;BYDAY=1MO")
        self.assertEqual(await self.repeats(), "Every month on the first Monday (America/New York)")

    async def test_the_form_shows_the_date_of_its_weekdays(self):
        await self.store("DTSTART:20231204T233000Z", "RRULE:FREQ=WEEKLY;BYDAY=MO;COUNT=2")
        form = await self.form()
        shown = [form.fields[name] for name in ("start_date", "days", "zone")]
        self.assertEqual(shown, [["2023-12-04"], ["MO"], ["UTC"]])
        await self.save(form, title="Tea", scope="all", days=["MO", "WE"])
        self.assertEqual(await self.shown(), ["12-05T00:30 Tea", "12-07T00:30 Tea"])

    async def test_a_shortened_series_does_not_end_on_its_first_deleted_day(self):
        await self.store("DTSTART;TZID=Europe/Berlin:20231204T090000", "RRULE:FREQ=WEEKLY")
        await self.ada.call("DELETE", f"{EVENTS}/one?occurrence=20231218T080000Z&scope=following")
        self.assertEqual((await self.form()).fields["until"], ["2023-12-17"])


class MeetingTests(SharingCase):
    async def setUp(self):
        await super().setUp()
        guests = [{"address": f"{x}@{self.cloud.cluster.domain}"} for x in ("grace", "admin")]
        body = {"title": "Secretword", "start": "2023-11-20T09:00", "rule": "FREQ=DAILY;COUNT=4"}
        body |= {"place": "Secretword", "description": "Secretword", "attendees": guests}
        self.event = await self.ada.call("POST", EVENTS, body)
        self.path = f"{EVENTS}/{self.event['name']}"

    async def test_turning_on_private_hides_the_copy_of_an_attendee_everywhere(self):
        await self.cloud.accounts.create("lin", "a long password of lin")
        await self.grace.call("PUT", "/calendars/default/shares/lin", {"right": "read"})
        link = await self.grace.call("PUT", "/calendars/default/link", {"right": "read"})
        lin, browser = self.client(basic("lin", "a long password of lin")), self.frontend.browser()
        await browser.log_in("lin", "a long password of lin")
        theirs, visitor = "/calendars/grace~default", self.frontend.browser()

        async def sightings():
            name = self.event["name"]
            pages = [
                await visitor.get(f"{link['path']}?view=agenda&date=2023-11-20"),
                await visitor.get(f"{link['path']}.ics"),
                await browser.get(f"/calendar/grace~default/events/{name}"),
                await lin.send("GET", f"{theirs}/events/{name}"),
                await lin.send("GET", f"{theirs}/export"),
                await lin.send("GET", "/search?q=secret"),
                await lin.browser.send("GET", f"/calendars/lin/grace~default/{name}"),
            ]
            return ["Secretword" in each.text for each in pages]

        self.assertEqual(await sightings(), [True] * 7)
        await self.ada.call("PATCH", self.path, {"private": True})
        self.assertEqual(await sightings(), [False] * 7)
        busy = await lin.call("GET", f"{theirs}/busy-times?start=2023-11-01&end=2023-12-01")
        self.assertEqual(len(busy["busy_times"]), 4)

    def while_admin_answers(self, answer):
        """Let a reply arrive between the next read and write of the meeting."""
        put, waiting = CalendarView.put, [answer]

        async def put_after_reply(view, *arguments, **options):
            if waiting:
                await self.admin.call("PUT", f"{self.path}/answer", {"answer": waiting.pop()})
            return await put(view, *arguments, **options)

        return mock.patch.object(CalendarView, "put", put_after_reply)

    async def test_a_reply_fails_only_a_request_that_names_an_etag(self):
        with self.while_admin_answers("ACCEPTED"):
            changed = await self.ada.call("PATCH", self.path, {"title": "New"})
        self.assertEqual(
            (changed["title"], changed["attendees"][-1]["status"]), ("New", "ACCEPTED")
        )
        with self.while_admin_answers("TENTATIVE"):
            refusal = await self.ada.refusal(
                "PATCH", f"{self.path}?etag={changed['etag']}", {"title": "Newer"}
            )
        self.assertEqual(refusal, (409, "event_changed"))
        with self.while_admin_answers("ACCEPTED"):
            await self.grace.call("PUT", f"{self.path}/answer", {"answer": "ACCEPTED"})
        with self.while_admin_answers("TENTATIVE"):
            await self.ada.call("DELETE", f"{self.path}?occurrence=20231121T090000Z")
        with self.while_admin_answers("ACCEPTED"):
            following = f"{self.path}?occurrence=20231122T090000Z&scope=following"
            await self.ada.call("PATCH", following, {"title": "Last"})
        listed = await self.ada.call("GET", f"{EVENTS}?start=2023-11-01&end=2023-12-01")
        self.assertEqual([x["title"] for x in listed["events"]], ["New", "Last", "Last"])


class ShareListTests(SharingCase):
    async def effective(self):
        shares = (await self.ada.call("GET", "/calendars/default/shares"))["shares"]
        return {x["name"]: x["effective_right"] for x in shares if "effective_right" in x}

    async def remove(self, name):
        browser = await self.logged_in("ada")
        answer = await browser.post("/calendar/default/sharing", {"remove": name})
        return (await browser.get(answer.header("location"))).text

    async def test_access_through_a_group_is_shown_and_outlasts_a_removal(self):
        for name, right in (("lab", "write"), ("grace", "busy"), ("admin", "busy")):
            await self.share(name, right)
        self.assertEqual(await self.effective(), {"grace": "write"})
        page = await self.remove("admin")
        self.assertIn("Sharing stopped.", page)
        self.assertIn("Sees and edits events through a group.", page)
        self.assertIn("still has access through a group", await self.remove("grace"))

    async def test_it_does_not_tell_who_is_in_a_foreign_group(self):
        await self.cloud.groups.create("board", members=["grace"])
        for name, right in (("board", "write"), ("grace", "busy"), ("admin", "busy")):
            await self.share(name, right)
        self.assertEqual(await self.effective(), {})
        for name in ("grace", "admin"):
            self.assertIn("Members of the groups below still", await self.remove(name))
