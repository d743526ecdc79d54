"""Tasks in the pages, beside what apps store."""

import re
from functools import partial

from penncloud.services.calendars import subtasks
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.subtasks import subtasks_of
from penncloud.services.calendars.tasks import Task
from tests.harness.costs import CostCase, count_reads
from tests.services.calendars.case import component, event, ics
from tests.web.calendars.pages_case import JSON, LIST, TASK, WEEKLY, TaskCase

OF_APP = "PRIORITY:1", "X-APPLE-SORT-ORDER:7", "RELATED-TO:parent", "CATEGORIES:Home"


class ListTests(TaskCase):
    async def test_tasks_are_grouped_by_their_due_dates_in_the_zone_of_the_reader(self):
        await self.task(name="<b>some day")
        await self.task("DUE:20231114T233000Z", name="night")
        await self.task("DUE;VALUE=DATE:20231114", name="today")
        await self.task("DUE:20231114T080000Z", name="morning")
        await self.task("STATUS:COMPLETED", name="over")
        await self.store("DTSTART:20231114T080000Z", "SUMMARY:Event", name="event")
        self.assertEqual(
            await self.listed(),
            [
                *("Overdue", "morning", "2023-11-14 09:00"),
                *("Today", "today", "2023-11-14"),
                *("Later", "night", "2023-11-15 00:30"),
                *("No due date", "<b>some day"),
            ],
        )
        self.assertEqual(await self.listed("done=1"), ["Done", "over"])

    async def test_each_way_of_apps_to_say_that_a_task_is_done(self):
        for lines, is_done in (
            (["PERCENT-COMPLETE:100"], True),
            (["COMPLETED:20231101T080000Z"], True),
            (["STATUS:completed", "PERCENT-COMPLETE:0"], True),
            (["STATUS:CANCELED"], True),
            (["PERCENT-COMPLETE:10"], False),
            (["STATUS:NEEDS-ACTION", "PERCENT-COMPLETE:100"], False),
        ):
            await self.task(*lines)
            self.assertEqual("one" in await self.listed("done=1"), is_done, lines)
            self.assertEqual("one" in await self.listed(), not is_done, lines)

    async def test_one_tick_brings_an_overdue_daily_task_to_today(self):
        for first, rule, due in (
            ("20231101", "DAILY", "2023-11-14"),
            ("20231101", "DAILY;COUNT=14", "2023-11-14"),
            ("20150101", "DAILY", "2023-11-14"),
            ("20231101", "DAILY;UNTIL=20231110", "2023-11-10"),
            ("20231114", "DAILY", "2023-11-15"),
            ("20231101", "DAILY;INTERVAL=2", "2023-11-15"),
            ("20231101", "WEEKLY;BYDAY=MO,TU,WE,TH,FR", "2023-11-14"),
            ("20231101T003000", "DAILY", "2023-11-14 00:30"),
            ("20231101T233000Z", "DAILY", "2023-11-14 00:30"),
            ("20230801", "MONTHLY", "2023-09-01"),
        ):
            value = f":{first}" if "T" in first else f";VALUE=DATE:{first}"
            await self.task(f"DTSTART{value}", f"DUE{value}", f"RRULE:FREQ={rule}")
            await self.listed()
            await self.tick(first)
            self.assertEqual((await self.listed())[-1], due, (first, rule))

    async def test_a_task_is_added_once_and_that_can_be_undone(self):
        await self.browser.get(LIST)
        fields = {"title": "Milk", "due_date": "2023-11-20", "nonce": "a"}
        for _ in range(2):
            added = await self.browser.post("/calendar/tasks", fields, accept=JSON)
        self.assertEqual(await self.listed(), ["Later", "Milk", "2023-11-20"])
        await self.undo(added)
        self.assertEqual(await self.listed(), [])

    async def test_forms_without_scripts_return_to_their_page(self):
        await self.task()
        await self.listed()
        for page, target in (("/tasks?view=today", "/tasks?view=today"), ("//other.test", "/")):
            answer = await self.browser.post("/calendar/default/tick/one", {"next": page})
            self.assertEqual(answer.header("location"), target)
        self.assertIn('name="undo"', (await self.browser.post(TASK, {"delete": "1"})).text)

    async def test_the_link_in_old_reminders_leads_here(self):
        answer = await self.browser.get("/calendar?view=tasks")
        self.assertEqual(answer.header("location"), "/tasks")

    async def test_bad_fields_get_a_reason(self):
        await self.task()
        for fields, reason in (
            ({"title": " "}, "needs a title"),
            ({"due_date": "soon"}, "such as 2027-01-31"),
            ({"due_time": "10:00"}, "such as 2027-01-31"),
            ({"repeat": "daily"}, "needs a due date"),
            ({"priority": "11"}, "one of the priorities"),
            ({"reminder_date": "soon"}, "a reminder date"),
            ({"reminder_date": "2023-11-14"}, "in the past"),
            ({"assignee": "grace"}, "member of its group"),
        ):
            answer = await self.edit(**fields)
            self.assertEqual(answer.status, 400)
            self.assertIn(reason, answer.text)

    async def test_readers_see_tasks_and_writers_tick_them_off_but_not_private_ones(self):
        await self.task()
        await self.task("CLASS:PRIVATE", name="secret")
        grace = await self.browser_of("grace")
        for right, seen, status in (
            ("busy", [], 404),
            ("read", ["one"], 403),
            ("write", ["one"], 200),
        ):
            await self.ada.call("PUT", "/calendars/default/shares/grace", {"right": right})
            self.assertEqual((await self.listed(browser=grace))[1:], seen)
            self.assertEqual((await self.tick(browser=grace, key="ada~default")).status, status)
        self.assertEqual(await self.listed(), ["No due date", "secret"])

    async def subtasks(self):
        view = await self.cloud.calendars.open("ada")
        return [x.item.uid for x in await subtasks_of(Task.of(view, await view.find("one")))]

    async def test_subtasks_are_found_without_reading_other_tasks(self):
        await self.task()
        await self.task("RELATED-TO:one", name="child")
        reads, costs = count_reads(self.cloud.table, b"calendars/"), []
        for name in ("a", "b"):
            await self.task(name=name)
            reads.clear()
            self.assertEqual(await self.subtasks(), ["child"])
            costs.append(reads["cells"])
        self.assertEqual(*costs)

    async def test_a_task_with_too_many_subtasks_is_not_changed_in_part(self):
        self.patch(subtasks, "MAX_SUBTASKS", 2)
        other = await self.cloud.calendars.create("ada", "Other")
        await self.task()
        for name in "abc":
            await self.task("RELATED-TO:one", name=name)
        before = await self.listed()
        tick = {"at": "", "is_done": "on", "subtasks": "1"}
        for answer in (
            await self.edit(delete="1"),
            await self.edit(calendar=other.key),
            await self.browser.post("/calendar/default/tick/one", tick),
        ):
            self.assertEqual(answer.status, 400)
            self.assertIn("more than 2 subtasks", answer.text)
        self.assertEqual((await self.listed(), len(await self.subtasks())), (before, 2))


class ChangeTests(TaskCase):
    async def test_editing_and_ticking_keep_what_an_app_has_set(self):
        alarm = (
            "BEGIN:VALARM",
            "ACTION:DISPLAY",
            "TRIGGER;VALUE=DATE-TIME:20231120T140000Z",
            "END:VALARM",
        )
        await self.task("DUE;TZID=America/New_York:20231120T090000", *OF_APP, *alarm)
        await self.edit(title="Taxes", due_date="2023-11-21")
        await self.tick()
        self.assertEqual(await self.listed("done=1"), ["Done", "Taxes", "2023-11-21 15:00"])
        changed = "DUE;TZID=America/New_York:20231121T090000", "DATE-TIME:20231121T140000Z"
        for line in (*OF_APP, *changed, "STATUS:COMPLETED", "COMPLETED:20231114T"):
            self.assertIn(line, await self.data())
        await self.tick(is_done="")
        self.assertEqual(await self.listed(), ["Later", "Taxes", "2023-11-21 15:00"])
        self.assertNotIn("COMPLETED", await self.data())

    async def test_a_form_keeps_what_an_app_has_changed_meanwhile(self):
        await self.task()
        form = await self.opened()
        await self.task("DESCRIPTION:From the phone")
        await self.browser.post(TASK, form | {"title": "Taxes"})
        self.assertRegex(await self.data(), "SUMMARY:Taxes\r\nDESCRIPTION:From the phone")

    async def test_the_start_stays_before_the_due_date_and_of_its_kind(self):
        for fields, start in (
            ({"due_date": "2023-11-25"}, "DTSTART;VALUE=DATE:20231119"),
            ({"due_date": "2023-11-16"}, "DTSTART;VALUE=DATE:20231116"),
            ({"due_time": "10:00"}, "DTSTART;TZID=Europe/Berlin:20231119T000000"),
        ):
            await self.task(*WEEKLY[:2])
            await self.edit(**fields)
            self.assertIn(start, await self.data())

    async def test_a_repeating_task_moves_on_once_for_each_occurrence_until_it_ends(self):
        await self.task(*WEEKLY, *OF_APP)
        await self.listed()
        first = await self.tick("20231120")
        await self.undo(first)
        self.assertEqual(await self.listed(), ["Later", "one", "2023-11-20"])
        for _ in range(2):
            await self.tick("20231120")
        self.assertEqual(await self.listed(), ["Later", "one", "2023-11-27"])
        for line in ("DTSTART;VALUE=DATE:20231126", "COUNT=2", *OF_APP):
            self.assertIn(line, await self.data())
        await self.tick("20231127")
        await self.tick("20231204")
        self.assertEqual(await self.listed(), [])
        await self.tick(is_done="")
        self.assertEqual(await self.listed(), ["Later", "one", "2023-12-04"])

    async def test_the_tick_of_a_rescheduled_occurrence_is_not_confirmed(self):
        await self.task(*WEEKLY)
        await self.edit(due_date="2023-11-22")
        post = partial(self.browser.post, "/calendar/default/tick/one", accept=JSON)
        fields = {"at": "20231120", "is_done": "1", "subtasks": "1"}
        for headers, status in (({"x_action_id": "a" * 32}, 409), ({}, 200)):
            answer = await post(fields, **headers)
            self.assertEqual(answer.status, status)
            self.assertIn("The task has been changed in the meantime.", answer.text)
        self.assertEqual(await self.listed(), ["Later", "one", "2023-11-22"])
        for status in (200, 204):
            answer = await post(fields | {"at": "20231122"}, x_action_id="b" * 32)
            self.assertEqual(answer.status, status)

    async def test_occurrences_that_thunderbird_has_completed_or_moved_count(self):
        part = partial(component, "SUMMARY:one", kind="VTODO")
        done = part("RECURRENCE-ID;VALUE=DATE:20231119", *WEEKLY[:2], "STATUS:COMPLETED")
        moved = part("RECURRENCE-ID;VALUE=DATE:20231126", "DUE;VALUE=DATE:20231129")
        view = await self.cloud.calendars.open("ada")
        await view.put("one", CalendarObject(ics(part(*WEEKLY), done, moved)))
        self.assertEqual(await self.listed(), ["Later", "one", "2023-11-29"])
        await self.tick("20231129")
        self.assertEqual(await self.listed(), ["Later", "one", "2023-12-04"])
        await self.edit(due_date="2023-12-06")
        self.assertEqual(await self.listed(), ["Later", "one", "2023-12-06"])
        await self.tick("20231206")
        self.assertEqual(await self.listed(), [])
        self.assertEqual((await self.data()).count("STATUS:COMPLETED"), 3)

    async def test_a_task_is_postponed_beyond_the_end_or_the_next_date_of_its_series(self):
        for line in ("RRULE:FREQ=WEEKLY;UNTIL=20231126", "RDATE;VALUE=DATE:20231126"):
            await self.task(*WEEKLY[:2], line)
            await self.edit(due_date="2024-01-02")
            self.assertEqual(await self.listed(), ["Later", "one", "2024-01-02"])
            await self.tick("20240102")
            self.assertEqual(await self.listed(), ["Later", "one", "2023-11-27"])

    async def test_an_alarm_at_a_place_keeps_its_placeholder(self):
        lines = "ACTION:DISPLAY", "TRIGGER;VALUE=DATE-TIME:19760401T005545Z", "PROXIMITY:ARRIVE"
        await self.task(*WEEKLY, "BEGIN:VALARM", *lines, "END:VALARM")
        await self.listed()
        await self.tick("20231120")
        self.assertRegex(await self.data(), "(?s)20231127.*19760401T005545Z")

    async def test_a_task_that_a_search_has_found_leads_to_its_form(self):
        await self.task()
        page = (await self.browser.get("/calendar/default/events/one")).text
        self.assertIn(f'href="{TASK}"', page)

    async def test_a_repetition_is_set_and_removed(self):
        await self.task()
        await self.edit(due_date="2023-11-20", due_time="09:00", repeat="monthly")
        await self.tick("20231120T080000Z")
        self.assertEqual(await self.listed(), ["Later", "one", "2023-12-20 09:00"])
        await self.edit(due_date="", due_time="", repeat="")
        self.assertEqual(await self.listed(), ["No due date", "one"])


class MessageTests(TaskCase):
    async def add(self, title="Budget\n 2024", link="/mail/inbox/1"):
        fields = {"title": title, "link": link}
        return await self.browser.post("/tasks/from-message", fields, accept=JSON)

    async def test_a_message_becomes_one_task_and_that_can_be_undone(self):
        await self.listed()
        added = await self.add()
        self.assertIn("already", (await self.add()).text)
        self.assertEqual(await self.listed(), ["No due date", "Budget 2024"])
        url = re.search('data-task="(.*?)"', (await self.browser.get(LIST)).text)[1]
        self.assertIn('href="/mail/inbox/1"', (await self.browser.get(url)).text)
        await self.undo(added)
        self.assertEqual(await self.listed(), [])

    async def test_the_link_stays_in_this_cloud(self):
        await self.listed()
        for link in ("//other.test/", "javascript:alert(1)", "/a\r\nSTATUS:COMPLETED", ""):
            self.assertEqual((await self.add(link=link)).status, 400)


class CostTests(CostCase):
    async def add(self, number):
        view = await self.cloud.calendars.open(self.user)
        await view.put(f"e{number}", event("DTSTART:20231114T120000Z", uid=f"e{number}"))
        status = "STATUS:COMPLETED" if number else "SUMMARY:Milk"
        await view.put(f"t{number}", event(status, uid=f"t{number}", kind="VTODO"))

    async def requests(self):
        return {"tasks": ("Milk", "GET", LIST)}

    async def test_the_list_costs_the_same_with_more_events_and_more_done_tasks(self):
        await self.check_costs(5, 40)

    async def test_the_search_for_tasks_shares_the_reads_of_that_for_events(self):
        await self.add(0)
        reads, counts = count_reads(self.table, b"calendars/"), []
        for query in ("mi&kind=event", "mx&kind=event", "mil&kind=event", "milk"):
            reads.clear()
            page = await self.send("GET", f"/search?q={query}")
            counts.append(reads["requests"])
        self.assertIn("/tasks/t0", page)
        self.assertEqual(counts[-1], counts[-2])
