"""Priorities, reminders, subtasks and assignees, and tasks outside their own pages."""

import html
import json
import re
from base64 import b64decode
from datetime import datetime
from functools import partial
from random import Random
from zoneinfo import ZoneInfo

from penncloud.services.calendars import alarms_of_others
from penncloud.services.calendars.calendars import CLEANUP
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical import objects
from penncloud.services.calendars.ical.fields import EventFields
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.todo_details import reminder_times
from penncloud.services.calendars.time_index import MAX_DUE_TASKS
from penncloud.store.table import Unavailable
from tests.services.calendars.case import component, event, ics
from tests.services.calendars.reminder_case import alarm
from tests.web.calendars.pages_case import JSON, LIST, TASK, WEEKLY, GroupCase, TaskCase


class FieldTests(TaskCase):
    async def test_priorities_order_a_day_and_keep_their_values_until_they_are_changed(self):
        for name, priority in (("none", "0"), ("low", "7"), ("one", "3"), ("medium", "5")):
            await self.task(f"PRIORITY:{priority}", name=name)
        self.assertEqual((await self.listed())[1:], ["one", "medium", "low", "none"])
        await self.edit(notes="New")
        self.assertIn("PRIORITY:3", await self.data())
        await self.edit(priority="9")
        self.assertIn("PRIORITY:9", await self.data())
        await self.edit(priority="0")
        self.assertNotIn("PRIORITY", await self.data())

    async def test_missing_fields_keep_their_values(self):
        await self.task("PRIORITY:1", *alarm(";VALUE=DATE-TIME:20231120T140000Z"))
        await self.browser.post(TASK, {"opened": (await self.opened())["opened"], "title": "New"})
        self.assertRegex(await self.data(), "(?s)SUMMARY:New.*PRIORITY:1.*VALARM")

    async def test_a_refusal_is_a_page_or_json(self):
        await self.task()
        for kind in ("text/html", JSON):
            answer = await self.browser.post(TASK, {"opened": '{"title": "one"}'}, accept=kind)
            self.assertEqual(answer.status, 400)
            self.assertIn(kind, answer.header("content-type"))
            self.assertIn("needs a title", answer.text)

    async def test_a_reminder_changes_only_its_own_alarm(self):
        at_place = alarm(";VALUE=DATE-TIME:19760401T005545Z", "DISPLAY", "X-APPLE-PROXIMITY:ARRIVE")
        first = alarm(";RELATED=END:-PT1H", "DISPLAY", "X-WR-ALARMUID:7")
        await self.task("DUE:20231120T140000Z", *at_place, *first, *alarm(";RELATED=END:P1D"))
        self.assertEqual((await self.opened())["reminder_time"], "14:00")
        await self.edit(reminder_time="08:30")
        self.assertIn("DATE-TIME:20231120T073000Z\r\nX-WR-ALARMUID:7", await self.data())
        await self.edit(reminder_date="")
        self.assertEqual(
            re.findall(r"TRIGGER.*:(\w+)", await self.data()), ["19760401T005545Z", "P1D"]
        )

    async def test_a_reminder_follows_a_series_and_outlasts_the_due_date(self):
        await self.task(*WEEKLY)
        await self.edit(reminder_date="2023-11-19")
        self.assertIn("TRIGGER;RELATED=END:-PT900M", await self.data())
        await self.tick("20231120")
        await self.edit(due_date="", repeat="")
        self.assertIn("TRIGGER;VALUE=DATE-TIME:20231126T080000Z", await self.data())

    async def test_a_reminder_keeps_its_time_when_the_task_gets_or_loses_one(self):
        for lines in (["DUE;VALUE=DATE:20231120"], WEEKLY):
            await self.task(*lines)
            await self.edit(reminder_date="2023-11-20")
            for day, time in (("2023-11-20", "17:00"), ("2023-11-22", "")):
                await self.edit(due_date=day, due_time=time)
                form = await self.opened()
                self.assertEqual((form["reminder_date"], form["reminder_time"]), (day, "09:00"))

    async def triggers_after(self, due, triggers, **fields):
        await self.task(due, *(line for each in triggers for line in alarm(each)))
        await self.edit(**fields)
        return re.findall(r"TRIGGER(\S+)", await self.data())

    async def test_further_alarms_keep_their_times_too(self):
        fixed = [f";VALUE=DATE-TIME:202311{day}T080000Z" for day in (19, 20)]
        found = await self.triggers_after(
            "DUE;VALUE=DATE:20231120", [*fixed, ";RELATED=END:PT12H"], due_time="17:00"
        )
        self.assertEqual(found, [*fixed, ";RELATED=END:-PT300M"])

    async def test_alarms_that_mean_the_due_time_follow_it(self):
        triggers = [f";RELATED=END:{each}" for each in ("PT0S", "-PT15M", "-P1D")]
        found = await self.triggers_after("DUE;VALUE=DATE:20231120", triggers, due_time="17:00")
        self.assertEqual(found, triggers)

    async def test_a_reminder_keeps_its_time_when_the_task_moves_into_summer(self):
        found = await self.triggers_after(
            "DUE;VALUE=DATE:20231120", [";VALUE=DATE-TIME:20231120T080000Z"], due_date="2024-06-20"
        )
        self.assertEqual(found, [";VALUE=DATE-TIME:20240620T070000Z"])

    async def test_a_first_due_date_leaves_the_reminder(self):
        fixed = [";VALUE=DATE-TIME:20231121T080000Z"]
        found = await self.triggers_after("DTSTART:20231120T080000Z", fixed, due_date="2023-11-30")
        self.assertEqual(found, fixed)

    async def test_extreme_values_of_an_app_break_no_page(self):
        for time in ("00010101T000000Z", "99991231T235959Z"):
            lines = "PRIORITY:high", "URL:javascript:alert(1)", "RELATED-TO:" + "x" * 5000
            await self.task(f"DUE:{time}", *lines, *alarm(f";VALUE=DATE-TIME:{time}"))
            for path in (TASK, LIST, "/", "/calendar?view=day", "/search?q=one"):
                page = await self.browser.get(path)
                self.assertEqual((path, page.status), (path, 200))
                self.assertNotIn("javascript:", page.text)
            await self.edit(due_date="2023-11-20", due_time="")
            self.assertIn("DUE;VALUE=DATE:20231120", await self.data())


class SubtaskTests(TaskCase):
    async def tree(self, path=LIST):
        page = (await self.browser.get(path)).text
        return re.findall(r'/tasks/([^"]+)" data-depth="(\d+)"', page)

    async def family(self, *lines):
        await self.task(*lines)
        await self.task("RELATED-TO:one", name="child")
        await self.task("RELATED-TO;RELTYPE=parent:child", name="grandchild")
        return await self.tree()

    async def tick_all(self, at=""):
        fields = {"at": at, "is_done": "on", "subtasks": "1"}
        return await self.browser.post("/calendar/default/tick/one", fields, accept=JSON)

    async def test_a_family_is_listed_where_its_first_task_is_due(self):
        self.assertEqual(await self.family(), [("one", "0"), ("child", "1"), ("grandchild", "2")])
        fields = {"title": "Now", "parent": "one", "due_date": "2023-11-14"}
        await self.browser.post("/calendar/tasks", fields)
        self.assertEqual((await self.listed())[:3], ["Today", "one", "Now"])
        self.assertIn("Subtask of “one”", (await self.browser.get("/tasks?view=today")).text)

    async def test_other_relations_and_missing_parents_hide_nothing(self):
        await self.task("RELATED-TO:one")
        await self.task("RELATED-TO:gone", name="orphan")
        await self.task("RELATED-TO;RELTYPE=CHILD:one", name="above")
        self.assertCountEqual(await self.tree(), [("one", "0"), ("orphan", "0"), ("above", "0")])

    async def test_a_cycle_is_listed_and_ticked_off_once(self):
        self.assertEqual([x for _, x in await self.family("RELATED-TO:grandchild")], list("012"))
        self.assertEqual(len(await self.tree(TASK)), 2)
        await self.tick_all()
        self.assertEqual(await self.tree(), [])

    async def test_subtasks_are_ticked_off_deleted_and_restored_with_their_parent(self):
        before = await self.family()
        for change in (self.tick_all, lambda: self.edit(delete="1")):
            answer = await change()
            self.assertEqual(await self.tree(), [])
            await self.undo(answer)
            self.assertEqual(await self.tree(), before)

    async def test_subtasks_come_again_with_a_repeating_parent(self):
        await self.task(*WEEKLY)
        await self.task("RELATED-TO:one", "STATUS:COMPLETED", name="child")
        self.assertEqual(await self.tree(TASK), [("child", "0")])
        await self.tick_all("20231120")
        self.assertEqual(await self.listed(), ["Later", "one", "2023-11-27", "child"])

    async def test_a_family_moves_to_a_new_list_and_back(self):
        before = await self.family()
        for _ in range(2):
            await self.browser.post(LIST, {"title": "Garden", "nonce": "a"})
        _, garden = await self.cloud.calendars.of("ada")
        moved = await self.edit(calendar=garden.key, title="Moved")
        self.assertEqual(await self.tree(f"/tasks?list={garden.key}"), before)
        self.assertEqual(await self.tree("/tasks?list=default"), [])
        await self.undo(moved)
        self.assertEqual((await self.listed())[1:], ["one", "child", "grandchild"])


class AssignmentTests(GroupCase):
    async def test_a_request_that_is_repeated_after_a_crash_tells_the_member_once(self):
        async def crash(*_):
            raise Unavailable("the server has ended")

        fields = {"title": "Poster", "calendar": "lab~default", "assignee": "grace", "nonce": "a"}
        add = partial(self.browser.post, "/calendar/tasks", fields)
        for send in (partial(self.assign, "grace"), add):
            patch = self.patch(type(self.cloud.scheduling), "follow", crash)
            self.assertEqual((await send()).status, 503)
            patch.restore()
            for _ in range(2):
                await send()
                self.assertEqual(await self.news(), ["Poster"])
            await self.cloud.notifications.mark_read("grace", None)
            await send()
            self.assertEqual(await self.news(), [])

    async def test_a_subtask_of_a_private_task_is_private(self):
        await self.put("CLASS:PRIVATE")
        fields = {"title": "Secret", "calendar": "lab~default", "parent": "one"}
        await self.browser.post("/calendar/tasks", fields)
        self.assertEqual((await self.browser.get(LIST)).text.count('aria-label="Private"'), 2)
        self.assertEqual(await self.listed(browser=self.of_grace), [])

    async def test_a_member_is_told_once_and_sees_the_task_only_while_a_member(self):
        for name in ("grace", "", "grace", "grace"):
            await self.assign(name)
            self.assertEqual(await self.news(), ["Poster"] if name else [])
        self.assertEqual(await self.listed("view=today"), [])
        paths = "/", "/tasks?view=assigned", "/search?q=poster", "/notifications"
        for path in paths:
            self.assertIn("Poster", (await self.of_grace.get(path)).text, path)
        await self.cloud.groups.remove("lab", "grace")
        for path in paths:
            self.assertNotIn("Poster", (await self.of_grace.get(path)).text, path)

    async def test_only_members_get_tasks_and_no_private_ones(self):
        self.assertEqual((await self.assign("admin")).status, 400)
        await self.put(f"ATTENDEE:mailto:admin@{self.cloud.cluster.domain}")
        self.assertEqual(await self.news("admin"), [])
        await self.put("CLASS:PRIVATE")
        self.assertEqual((await self.assign("grace")).status, 400)

    async def test_an_app_assigns_with_an_attendee_and_completion_ends_the_notification(self):
        await self.put(f"ATTENDEE;CN=G:MAILTO:Grace@{self.cloud.cluster.domain}")
        self.assertEqual(await self.news(), ["Poster"])
        await self.tick(key="lab~default")
        self.assertEqual(await self.news(), [])

    async def test_taking_a_task_tells_nobody_and_keeps_outside_attendees(self):
        await self.assign("ada")
        self.assertEqual(await self.news("ada"), [])
        item = await (await self.cloud.calendars.as_owner("lab")).get("one")
        self.assertIn(b"grace@elsewhere.test", item.data)


class RemindersOfOthersTests(GroupCase):
    async def setUp(self):
        await super().setUp()
        await self.listed(browser=self.of_grace)
        await self.change(self.of_grace, reminder_date="2023-11-20")

    async def change(self, browser, key="lab~default", **fields):
        path = f"/calendar/{key}/tasks/one"
        return await browser.post(path, {"opened": "{}"} | fields, accept=JSON)

    async def alarms(self, user="grace", key="lab~default"):
        item = await (await self.cloud.calendars.open(user, key)).get("one")
        return item.data.count(b"BEGIN:VALARM")

    async def share(self, owner, user):
        view = await self.cloud.calendars.open(owner)
        await self.cloud.feature(CalendarsFeature).sharing.share(view, [user], "write")

    async def test_undo_restores_them_without_showing_them(self):
        for fields in ({"delete": "1"}, {"calendar": "default"}):
            answer = await self.change(self.browser, **fields)
            step = json.loads(json.loads(answer.text)["undo"])[0]
            self.assertNotIn(b"VALARM", b64decode(step["earlier"]))
            await self.undo(answer)
            self.assertEqual((await self.alarms(), await self.alarms("ada")), (1, 0))
        await self.change(self.of_grace, opened='{"reminder_date": "?"}', reminder_date="")
        await self.undo(await self.change(self.browser, delete="1"))
        self.assertEqual(await self.alarms(), 0)

    async def test_those_of_an_event_outlast_an_undo_and_a_move(self):
        view = await self.cloud.calendars.open("grace", "lab~default")
        await view.delete("one")
        item = await view.put("one", event("DTSTART:20231120T100000Z", *alarm()))
        path = "/calendar/lab~default/delete/one"
        await self.undo(await self.browser.post(path, {"etag": item.etag}, accept=JSON))
        self.assertEqual((await self.alarms(), await self.alarms("ada")), (1, 0))
        await self.share("ada", "grace")
        source, target = [
            await self.cloud.calendars.open("ada", x) for x in ("lab~default", "default")
        ]
        await self.cloud.feature(CalendarsFeature).editor.update(
            source, "one", EventFields(), target=target
        )
        self.assertEqual(await self.alarms(key="ada~default"), 1)
        self.assertEqual(await self.alarms("ada", "default"), 0)

    async def test_they_move_between_owners_and_are_deleted_with_their_user(self):
        await self.share("grace", "ada")
        await self.share("ada", "grace")
        await self.change(self.browser, calendar="grace~default")
        self.assertEqual(await self.alarms(key="default"), 1)
        await self.change(self.browser, "grace~default", calendar="default")
        self.assertEqual(await self.alarms(key="ada~default"), 1)
        self.assertEqual(await self.alarms("ada", "default"), 0)
        await self.cloud.feature(CalendarsFeature).delete("grace")
        self.assertEqual(await self.alarms(key="ada~default"), 0)

    async def test_they_do_not_move_into_a_list_that_their_user_cannot_see(self):
        await self.change(self.browser, calendar="default")
        await self.share("ada", "grace")
        self.assertEqual(await self.alarms(key="ada~default"), 0)

    async def test_those_of_a_deleted_task_are_kept_only_for_a_while(self):
        clean_up = self.cloud.feature(CalendarsFeature).jobs()[CLEANUP]
        for kept_s, count in ((60, 1), (0, 0)):
            self.patch(alarms_of_others, "_KEPT_S", kept_s)
            answer = await self.change(self.browser, delete="1")
            await clean_up("lab")
            await self.undo(answer)
            self.assertEqual(await self.alarms(), count)


class ClocksOfOthersTests(TaskCase):
    """Grace has a reminder on a task of Ada."""

    async def setUp(self):
        await super().setUp()
        view = await self.cloud.calendars.open("ada")
        await self.cloud.feature(CalendarsFeature).sharing.share(view, ["grace"], "write")

    async def remind(self, lines=WEEKLY, time="09:00", zone="Europe/Berlin"):
        await self.task(*lines)
        self.of_grace = await self.browser_of("grace", zone)
        await self.cloud.people.note_browser("grace", "en-GB,en", zone)
        await self.as_grace(reminder_date="2023-11-20", reminder_time=time)

    async def as_grace(self, **fields):
        path = "/calendar/ada~default/tasks/one"
        answer = await self.of_grace.post(path, {"opened": "{}"} | fields, accept=JSON)
        self.assertEqual(answer.status, 200)

    async def reminders(self, user="grace", key="ada~default", zone="Europe/Berlin"):
        item = await (await self.cloud.calendars.open(user, key)).get("one")
        times = reminder_times(item.content, ZoneInfo(zone))
        return [f"{datetime.fromtimestamp(each, ZoneInfo(zone)):%d %H:%M}" for each in times]

    async def test_it_stays_in_any_zone_when_a_series_gets_or_loses_a_time(self):
        for zone in ("Europe/Berlin", "America/New_York", "Asia/Tokyo"):
            await self.remind(zone=zone)
            for day, time in ((20, "17:00"), (22, "")):
                await self.edit(due_date=f"2023-11-{day}", due_time=time)
                self.assertEqual(await self.reminders(zone=zone), [f"{day} 09:00"], zone)
        self.assertNotIn("VALARM", await self.data())

    async def test_one_late_in_the_evening_stays_too(self):
        await self.remind(time="22:30")
        await self.edit(due_time="23:00")
        self.assertEqual(await self.reminders(), ["20 22:30"])

    async def test_it_stays_after_an_undo(self):
        await self.remind()
        await self.listed()
        await self.browser.post(LIST, {"title": "Garden", "nonce": "a"})
        _, garden = await self.cloud.calendars.of("ada")
        for key in ("default", garden.key):
            await self.undo(await self.edit(due_time="17:00", calendar=key))
            self.assertEqual(await self.reminders(), ["20 09:00"], key)

    async def test_it_stays_when_an_app_gives_one_occurrence_a_time(self):
        await self.remind()
        override = "RECURRENCE-ID;VALUE=DATE:20231119", "DUE:20231120T160000Z"
        parts = (component(*each, uid="one", kind="VTODO") for each in (WEEKLY, override))
        await (await self.cloud.calendars.open("ada")).put("one", CalendarObject(ics(*parts)))
        self.assertEqual(await self.reminders(), ["20 09:00"])
        await self.listed()
        await self.tick("20231120T160000Z")
        self.assertEqual(await self.reminders(), ["27 09:00"])

    async def test_those_of_the_owner_stay_unless_they_mean_the_due_time(self):
        await self.cloud.people.note_browser("ada", "en-GB,en", "Europe/Berlin")
        await self.remind([*WEEKLY, *alarm(";RELATED=END:PT8H"), *alarm(";RELATED=END:-PT15M")])
        await self.as_grace(due_date="2023-11-20", due_time="17:00")
        self.assertEqual(await self.reminders("ada", "default"), ["20 08:00", "20 16:45"])
        self.assertEqual(await self.reminders(), ["20 09:00"])

    async def test_a_fixed_time_does_not_follow_the_task(self):
        await self.remind(["DUE;VALUE=DATE:20231120"])
        await self.edit(due_date="2023-11-22", due_time="17:00")
        self.assertEqual(await self.reminders(), ["20 09:00"])


class DayTests(TaskCase):
    async def on_home_page(self, browser):
        return re.findall(r'data-task="[^"]*/([^"]+)"', (await browser.get("/")).text)

    async def in_grid(self, query):
        page = (await self.browser.get(f"/calendar?{query}")).text
        events = json.loads(html.unescape(re.search('data-state="([^"]*)"', page)[1]))["events"]
        return [f"{each['start'][8:]} {each['title']}" for each in events]

    async def test_what_is_due_follows_the_zone_of_the_reader(self):
        await self.task("DUE;VALUE=DATE:20200101", name="old")
        await self.task("DUE:20231114T233000Z", name="night")
        await self.task("DUE;VALUE=DATE:20231115", name="next")
        await self.task("DUE;VALUE=DATE:20231114", "STATUS:COMPLETED", name="done")
        await self.task(name="undated")
        week = ["14T00:00 old", "15T00:30 night", "15T00:00 next"]
        self.assertEqual(await self.in_grid("view=week"), week)
        self.assertEqual(await self.in_grid("view=day&date=2023-11-15"), week[1:])
        for zone, count in (("Europe/Berlin", 1), ("America/New_York", 2), ("Asia/Tokyo", 3)):
            shown = await self.on_home_page(await self.browser_of("ada", zone))
            self.assertEqual(shown, ["old", "night", "next"][:count])

    async def test_many_overdue_tasks_do_not_hide_those_of_today(self):
        for number in range(MAX_DUE_TASKS + 1):
            await self.task("DUE;VALUE=DATE:20200101", name=f"old{number}")
        await self.task("DUE;VALUE=DATE:20231114")
        self.assertIn("one", await self.on_home_page(self.browser))
        last = ["14T00:00 More overdue tasks", "14T00:00 one"]
        self.assertEqual((await self.in_grid("view=day"))[3:], last)

    async def test_after_a_change_only_the_changed_task_is_parsed(self):
        for number in range(20):
            await self.task("DUE;VALUE=DATE:20200101", name=f"old{number}")
        await self.listed()
        await self.in_grid("view=day")
        await self.task("DUE;VALUE=DATE:20231114", name="old7")
        parsed, parse = [], objects.parse_calendar
        self.patch(objects, "parse_calendar", lambda data: parsed.append(data) or parse(data))
        self.assertEqual((await self.listed())[-3:-1], ["Today", "old7"])
        self.assertEqual((await self.in_grid("view=day"))[-1], "14T00:00 old7")
        self.assertEqual(len(parsed), 2)

    async def test_kept_rows_equal_new_ones_after_any_changes(self):
        chance, names = Random(1), set()
        details = "DUE;VALUE=DATE:20200101", "DUE:20231115T080000Z", "STATUS:COMPLETED"

        async def pages():
            lists = [await self.listed(each) for each in ("", "done=1")]
            return lists, await self.in_grid("view=week")

        for _ in range(20):
            name = chance.choice("abcd")
            if name in names and chance.random() < 0.3:
                await (await self.cloud.calendars.open("ada")).delete(name)
                names.remove(name)
            else:
                await self.task(
                    chance.choice(details), f"PRIORITY:{chance.randrange(9)}", name=name
                )
                names.add(name)
            kept = await pages()
            self.cloud.renamed.version += 1  # All rows depend on it.
            self.assertEqual(kept, await pages())

    async def test_many_tasks_of_a_day_leave_room_for_its_hours(self):
        for name in "abcdef":
            await self.task("DUE;VALUE=DATE:20231115", name=name)
        self.assertEqual((await self.in_grid("view=week"))[3:], ["15T00:00 More tasks"])

    async def test_the_search_finds_open_tasks_first_also_among_many_events(self):
        await self.task("DESCRIPTION:Budget", "STATUS:COMPLETED", name="done")
        await self.task("DESCRIPTION:Budget")
        for count in (1, 40):
            for number in range(count):
                await self.store("SUMMARY:Budget", "DTSTART:20231114T080000Z", name=f"e{number}")
            results = (await self.ada.call("GET", "/search?q=budg"))["results"]
            self.assertEqual([x["title"] for x in results if x["kind"] == "task"], ["one", "done"])
