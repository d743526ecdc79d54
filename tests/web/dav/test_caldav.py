"""CalDAV: calendars, their objects, and the reports."""

from penncloud.services.calendars.calendars import busy_item
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.collections.collections import MAX_OBJECT_BYTES, Header, batches
from penncloud.web.dav.homes import tree
from tests.harness.memory_table import READS
from tests.harness.unknown_fields import add_unknown_fields, structs_without_unknown
from tests.web.dav.client import DAV, properties, statuses
from tests.web.dav.homes import (
    CAL,
    DEFAULT,
    HOME,
    CalendarCase,
    calendar,
    change,
    component,
    event,
    failures,
    names,
    time_range,
    xml,
)

APPLE = "{http://apple.com/ns/ical/}"
MARCH = 'start="20260301T000000Z" end="20260401T000000Z"'
WEEKLY = calendar(
    component(
        "weekly",
        "SUMMARY:Team",
        "DTSTART;TZID=Europe/Berlin:20260323T090000",
        "DTEND;TZID=Europe/Berlin:20260323T100000",
        "RRULE:FREQ=WEEKLY",
        *("BEGIN:VALARM", "ACTION:DISPLAY", "TRIGGER:-PT30M", "END:VALARM"),
    ),
    component(
        "weekly",
        "SUMMARY:Moved",
        "RECURRENCE-ID;TZID=Europe/Berlin:20260406T090000",
        "DTSTART:20260407T120000Z",
        "DTEND:20260407T130000Z",
    ),
)


def having(name, text, attributes=""):
    match = f"<c:text-match {attributes}>{text}</c:text-match>"
    return f'<c:prop-filter name="{name}">{match}</c:prop-filter>'


class CollectionTests(CalendarCase):
    async def test_calendar_is_created_changed_and_deleted(self):
        settings = (
            "<displayname>Tasks &amp; more</displayname><a:calendar-color>#f80</a:calendar-color>"
            '<c:supported-calendar-component-set><c:comp name="VTODO"/>'
            "</c:supported-calendar-component-set>"
        )
        body, path = xml("c:mkcalendar", f"<set><prop>{settings}</prop></set>"), f"{HOME}tasks/"
        await self.check(201, "MKCALENDAR", path, body)
        await self.check(405, "MKCALENDAR", path, body)
        view = await self.cloud.calendars.open("ann", "tasks")
        self.assertEqual(
            (view.title, view.color, view.kinds), ("Tasks & more", "#ff8800", ["VTODO"])
        )
        await self.refused(403, f"{CAL}supported-calendar-component", "PUT", f"{path}a", event("a"))
        await self.check(207, "PROPPATCH", path, change("<a:calendar-order>3</a:calendar-order>"))
        self.assertEqual(await self.value(path, "a:calendar-order"), "3")
        self.assertIn(path, await self.find(HOME, "<resourcetype/>", "1"))
        await self.check(204, "DELETE", path)
        await self.check(404, "PROPFIND", path)
        await self.check(403, "DELETE", DEFAULT)

    async def test_wrong_settings_change_nothing(self):
        wrong = '<displayname>New</displayname><a:calendar-color>reddish</a:calendar-color><source xmlns=""/>'
        expected = {f"{DAV}displayname": 424, f"{APPLE}calendar-color": 409, "source": 403}
        answer = await self.check(207, "PROPPATCH", DEFAULT, change(wrong))
        self.assertEqual(statuses(answer), expected)
        self.assertEqual(await self.value(DEFAULT, "displayname"), "Calendar")
        body = xml("c:mkcalendar", f"<set><prop>{wrong}</prop></set>")
        self.assertEqual(
            statuses(await self.check(403, "MKCALENDAR", f"{HOME}new", body)), expected
        )
        await self.refused(403, f"{DAV}valid-resourcetype", "MKCOL", f"{HOME}new")
        await self.refused(
            403, f"{CAL}calendar-collection-location-ok", "MKCALENDAR", f"{DEFAULT}x"
        )
        await self.check(404, "PROPFIND", f"{HOME}new")

    async def test_object_keeps_its_bytes_and_changes_only_under_its_conditions(self):
        data, path = event("a", "X-OWN;X=1:é"), f"{DEFAULT}a%40b.ics"
        etag = (await self.check(201, "PUT", path, data, if_none_match="*")).header("etag")
        answer = await self.check(200, "GET", path)
        self.assertEqual((answer.body, answer.header("etag")), (data, etag))
        await self.check(412, "PUT", path, data, if_none_match="*")
        await self.check(204, "PUT", path, event("a"), if_match=etag)
        await self.check(412, "DELETE", path, if_match=etag)
        await self.check(201, "MKCALENDAR", f"{HOME}other")
        await self.check(201, "MOVE", path, destination=f"{HOME}other/a")
        await self.check(404, "GET", path)
        self.assertEqual((await self.check(200, "GET", f"{HOME}other/a")).body, event("a"))

    async def test_copied_event_keeps_unknown_fields(self):
        await self.put(a=event("a"))
        await self.check(201, "MKCALENDAR", f"{HOME}other/")
        await add_unknown_fields(self.table)
        await self.check(201, "COPY", f"{DEFAULT}a", destination=f"{HOME}other/a")
        self.assertEqual(structs_without_unknown(self.table, Header), [])

    async def test_refusals_name_their_condition(self):
        await self.put(a=event("a"))
        two = calendar(*(component(uid, "DTSTART:20260101T000000Z") for uid in "xy"))
        for status, condition, data in (
            (409, "no-uid-conflict", event("a")),
            (403, "valid-calendar-data", b"hello"),
            (403, "valid-calendar-object-resource", two),
            (403, "max-instances", event("b", "RRULE:FREQ=SECONDLY")),
            (403, "max-resource-size", event("b", "SUMMARY:" + "x" * MAX_OBJECT_BYTES)),
        ):
            await self.refused(status, CAL + condition, "PUT", f"{DEFAULT}b", data)
        await self.check(409, "PUT", f"{HOME}missing/b", event("b"))
        await self.check(403, "PUT", f"{HOME}b", event("b"))


class QueryTests(CalendarCase):
    async def test_filters(self):
        await self.put(
            weekly=WEEKLY,
            lunch=event("lunch", "SUMMARY:Café\\, Köln", "ATTENDEE;PARTSTAT=ACCEPTED:mailto:x@y"),
            task=calendar(component("task", "DUE:20260310T090000Z", kind="VTODO")),
            note=calendar(component("note", "SUMMARY:Team", kind="VJOURNAL")),
        )
        alarm = '<c:comp-filter name="VALARM">{}</c:comp-filter>'.format
        attendee = (
            '<c:prop-filter name="ATTENDEE"><c:param-filter name="PARTSTAT">'
            "<c:text-match>{}</c:text-match></c:param-filter></c:prop-filter>"
        ).format
        for conditions, expected in (
            ("", "lunch weekly"),
            (time_range("0310T0959", "0311T0000"), "lunch"),
            (time_range("0310T1000", "0311T0000"), ""),
            (time_range("0406T0000", "0407T0000"), ""),
            (time_range("1228T0000", "1229T0000"), "weekly"),
            (having("SUMMARY", "CAFé, k"), "lunch"),
            (having("SUMMARY", "CAFÉ", 'collation="i;unicode-casemap"'), "lunch"),
            (having("SUMMARY", "team", 'collation="i;octet"'), ""),
            (having("UID", "lunch", 'negate-condition="yes"'), "weekly"),
            (having("SUMMARY", "Moved") + time_range("0407T0000", "0408T0000"), "weekly"),
            (having("SUMMARY", "Moved") + time_range("0330T0000", "0331T0000"), ""),
            ('<c:prop-filter name="ATTENDEE"><c:is-not-defined/></c:prop-filter>', "weekly"),
            (attendee("accepted"), "lunch"),
            (attendee("declined"), ""),
            (alarm(time_range("0330T0630", "0330T0631")), "weekly"),
            (alarm(time_range("0330T0631", "0330T0800")), ""),
        ):
            self.assertEqual(names(await self.query(conditions)), expected.split(), conditions)
        self.assertEqual(names(await self.query(f"<c:time-range {MARCH}/>", "VTODO")), ["task"])
        self.assertEqual(names(await self.query(kind="VJOURNAL")), ["note"])
        self.assertEqual(names(await self.query("<c:is-not-defined/>")), ["note", "task"])
        self.assertEqual(names(await self.query(path=f"{DEFAULT}task")), [])
        for wrong in (having("UID", "a", 'collation="x"'), '<c:time-range start="soon"/>'):
            await self.query(wrong, status=403)

    async def test_days_begin_in_the_zone_of_the_user(self):
        await self.put(day=calendar(component("day", "DTSTART;VALUE=DATE:20260310")))
        evening_before = time_range("0309T2000", "0309T2100")
        self.assertEqual(names(await self.query(evening_before)), [])
        await self.cloud.people.update("ann", time_zone="Asia/Tokyo")
        self.assertEqual(names(await self.query(evening_before)), ["day"])

    async def test_contents_are_expanded_limited_or_selected(self):
        await self.put(weekly=WEEKLY)
        expand = '<c:expand start="20260301T000000Z" end="20260408T000000Z"/>'
        self.assertEqual(
            await self.lines(expand, "DTSTART", "RRULE"),
            ["DTSTART:20260323T080000Z", "DTSTART:20260330T070000Z", "DTSTART:20260407T120000Z"],
        )
        self.assertEqual((await self.lines(expand, "RECUR"))[-1], "RECURRENCE-ID:20260406T070000Z")
        limit = f"<c:limit-recurrence-set {MARCH}/>"
        self.assertEqual(await self.lines(limit, "SUMMARY"), ["SUMMARY:Team"])
        part = (
            '<c:comp name="VCALENDAR"><c:comp name="VEVENT"><c:prop name="UID"/></c:comp></c:comp>'
        )
        self.assertEqual(await self.lines(part, "UID", "SUMMARY", "TRIGGER"), ["UID:weekly"] * 2)

    async def test_busy_times(self):
        await self.put(a=event("a"), b=event("b", "TRANSP:TRANSPARENT", start="20260311T090000Z"))
        answer = await self.report(DEFAULT, "c:free-busy-query", f"<c:time-range {MARCH}/>", 200)
        self.assertEqual(
            [each for each in answer.text.split() if each.startswith("FREEBUSY")],
            ["FREEBUSY;FBTYPE=BUSY:20260310T090000Z/20260310T100000Z"],
        )


class SyncTests(CalendarCase):
    async def test_multiget_of_more_objects_than_other_bodies_can_name(self):
        await self.put(a=event("a"))
        missing = [f"{DEFAULT}{number:030}" for number in range(5001)] + ["/dav/a"]
        hrefs = "".join(f"<href>{each}</href>" for each in (f"{DEFAULT}a", *missing))
        content = f"<prop><c:calendar-data/></prop>{hrefs}"
        answer = await self.report(DEFAULT, "c:calendar-multiget", content)
        self.assertEqual(failures(answer), dict.fromkeys(missing, 404))
        data = properties(answer)[f"{DEFAULT}a"][f"{CAL}calendar-data"].text
        self.assertEqual(data.encode(), event("a"))

    async def test_changes_come_in_pages_and_with_limits(self):
        self.patch(tree.Folder, "page_size", 2)
        await self.put(**{name: event(name) for name in "abcdef"})
        await self.check(204, "DELETE", f"{DEFAULT}f")
        self.assertEqual(len(await self.find(DEFAULT, "<getetag/>", "1")), 1 + 5)
        answer, whole = await self.sync(DEFAULT)
        self.assertEqual((names(answer), failures(answer)), (list("abcde"), {}))
        self.assertEqual(await self.value(DEFAULT, "cs:getctag"), whole)
        answer, token = await self.sync(DEFAULT, limit=3)
        self.assertEqual((names(answer), failures(answer)), (list("abc"), {DEFAULT: 507}))
        self.assertEqual(names((await self.sync(DEFAULT, token))[0]), list("de"))
        await self.check(204, "PUT", f"{DEFAULT}a", event("a", "SUMMARY:New"))
        await self.check(204, "DELETE", f"{DEFAULT}b")
        answer, token = await self.sync(DEFAULT, whole)
        self.assertEqual((names(answer), failures(answer)), (["a"], {f"{DEFAULT}b": 404}))
        self.assertEqual(properties((await self.sync(DEFAULT, token))[0]), {})
        answer, _ = await self.sync(DEFAULT, "urn:other:1", status=403)
        self.assertIn("valid-sync-token", answer.text)


class CostTests(CalendarCase):
    async def test_reads_do_not_grow_with_the_calendar(self):
        await self.put(a=event("a"))
        reads = self.table.record(READS)

        async def costs(uid):
            _, token = await self.sync(DEFAULT)
            counts = []
            for request in (
                lambda: self.sync(DEFAULT, token),
                lambda: self.query(f"<c:time-range {MARCH}/>"),
                lambda: self.query(kind="VTODO", conditions=f"<c:time-range {MARCH}/>"),
                lambda: self.put(**{uid: event(uid, start="20270101T000000Z")}),
            ):
                reads.clear()
                await request()
                counts.append(len(reads))
            return counts

        await costs("first")  # A process keeps some of what it has read.
        few = await costs("second")
        old = (CalendarObject(event(f"old{n}", start="20200101T000000Z")) for n in range(300))
        view = await self.cloud.calendars.open("ann")
        for batch in batches(view.as_put(each.uid, each) for each in old):
            await view.write(batch)
        self.assertEqual(await costs("third"), few)
        self.assertLessEqual(few[0], 3)


class RightsTests(CalendarCase):
    async def test_others_get_what_is_shared_with_them(self):
        await self.put(
            a=event("a", "SUMMARY:Lunch"), b=event("b", "SUMMARY:Doctor", "CLASS:PRIVATE")
        )
        await self.cloud.accounts.create("bob", "correct horse")
        self.log_in("bob", "correct horse")
        shared = "/calendars/bob/ann~default/"
        collection = (await self.cloud.calendars.open("ann")).collection
        await self.check(404, "GET", f"{shared}a")
        await self.query(path=shared, status=404)
        for item, can_edit, found, status in (
            (busy_item(collection), False, [], 403),
            (collection.id, False, ["a"], 403),
            (collection.id, True, ["a"], 201),
        ):
            await self.cloud.grants.give("calendars", "ann", item, "bob", can_edit=can_edit)
            listed = await self.find("/calendars/bob/", "<current-user-privilege-set/>", "1")
            (privileges,) = listed[shared].values()
            self.assertEqual(privileges.find(f"*/{DAV}write") is not None, can_edit)
            self.assertEqual(names(await self.query(having("SUMMARY", "c"), path=shared)), found)
            self.assertNotIn("Doctor", (await self.query(path=shared)).text)
            await self.check(status, "PUT", f"{shared}c", event("c"))
            await self.check(403, "MOVE", f"{shared}b", destination="/calendars/bob/default/b")
        await self.check(404, "GET", "/calendars/bob/default/b")
        own = "<a:calendar-color>teal</a:calendar-color><a:visible>1</a:visible>"
        await self.check(207, "PROPPATCH", shared, change(own))
        settings = ("a:calendar-color", "a:visible")
        self.assertEqual([await self.value(shared, each) for each in settings], ["#008080", "1"])
        self.log_in("ann", self.password)
        self.assertEqual([await self.value(DEFAULT, each) for each in settings], [None, None])
