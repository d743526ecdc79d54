"""Owners can replace and delete the contacts and events that the store cannot read."""

import re

from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.view import SEPARATOR
from penncloud.services.damage.cells import list_cells, write_back
from penncloud.services.damage.naming import find_items
from tests.web.dav.homes import DEFAULT, HomeCase, card, event, names, time_range

BOOK = "/addressbooks/ann/default/"
HTML = {"Accept": "text/html"}


class DamagedObjectChecks:
    """`folder` has one object, `a`, which is damaged."""

    async def setUp(self):
        await super().setUp()
        self.url = self.folder + "a"
        answer = await self.check(201, "PUT", self.url, self.content("Old"))
        [self.etag] = answer.headers.getRawHeaders("etag")
        self.saved = (await self.table.get(self.row, b"object/default/a")).value
        self.table.damage(self.row, b"object/default/a")
        await self.check(500, "GET", self.url)

    async def assert_gone(self):
        await self.check(404, "GET", self.url)
        self.assertEqual(names((await self.sync(self.folder))[0]), [])
        self.assertEqual(await list_cells(self.table), {})
        await self.check(201, "PUT", self.folder + "same-uid", self.content("New"))

    async def assert_repairable(self):
        [cell] = (await list_cells(self.table)).values()
        self.assertTrue(await write_back(self.table, cell, self.saved))
        self.assertIn(b":Old", (await self.check(200, "GET", self.url)).body)

    async def test_put_replaces_it(self):
        await self.check(204, "PUT", self.url, self.content("New"), if_match=self.etag)
        self.assertIn(b":New", (await self.check(200, "GET", self.url)).body)
        self.assertEqual(await list_cells(self.table), {})

    async def test_a_replacement_with_another_uid_frees_the_old_one(self):
        await self.check(204, "PUT", self.url, self.content("New", uid="other"))
        await self.check(201, "PUT", self.folder + "same-uid", self.content("New"))

    async def test_a_replacement_keeps_its_uid_taken(self):
        await self.check(204, "PUT", self.url, self.content("New"))
        await self.check(409, "PUT", self.folder + "same-uid", self.content("New"))

    async def test_a_replacement_above_the_quota_leaves_it_for_a_repair(self):
        await self.cloud.accounts.set_quota("ann", 1000)
        await self.check(507, "PUT", self.url, self.content("New" * 1000))
        await self.assert_repairable()

    async def test_a_replacement_with_a_taken_uid_leaves_it_for_a_repair(self):
        await self.check(201, "PUT", self.folder + "b", self.content("Other", uid="b"))
        await self.check(409, "PUT", self.url, self.content("New", uid="b"))
        await self.assert_repairable()

    async def test_delete_removes_it(self):
        await self.check(204, "DELETE", self.url, if_match=self.etag)
        await self.assert_gone()

    async def test_conditions_still_hold(self):
        await self.check(412, "DELETE", self.url, if_match='"other"')
        await self.check(412, "PUT", self.url, self.content("New"), if_none_match="*")
        self.assertEqual(await self.value(self.url, "getetag"), self.etag)

    async def test_reports_leave_it_out_although_it_is_the_only_one(self):
        prop = f"<prop><{self.data}/></prop>"
        answer = await self.report(self.folder, self.multiget, f"{prop}<href>{self.url}</href>")
        self.assertEqual(names(answer), [])
        answer = await self.report(self.folder, "sync-collection", f"<sync-token/>{prop}")
        self.assertEqual(names(answer), [])

    async def test_the_notification_leads_to_a_page_that_deletes_it(self):
        [item] = await find_items(self.cloud, await list_cells(self.table))
        browser = self.frontend.browser()
        await browser.log_in("ann", "correct horse")
        page = await browser.send("GET", item.url, headers=HTML)
        self.assertIn("damaged on the server", page.text)
        action, csrf = re.search(r'action="(\S+/a\S*)">.*?value="(.*?)"', page.text).groups()
        form = {"Content-Type": "application/x-www-form-urlencoded", **HTML}
        answer = await browser.send("POST", action, f"csrf={csrf}".encode(), form)
        self.assertEqual(answer.status, 303)
        await self.assert_gone()

    async def test_the_api_deletes_it(self):
        await self.check(204, "DELETE", self.api_url)
        await self.assert_gone()


class DamagedContactTests(DamagedObjectChecks, HomeCase):
    folder, row = BOOK, b"contacts/ann"
    multiget, data = "v:addressbook-multiget", "v:address-data"
    api_url = "/api/v1/contacts/books/default/contacts/a"

    def content(self, text, uid="a"):
        return card(uid, f"NOTE:{text}")


class DamagedEventTests(DamagedObjectChecks, HomeCase):
    folder, row = DEFAULT, b"calendars/ann"
    multiget, data = "c:calendar-multiget", "c:calendar-data"
    api_url = "/api/v1/calendars/default/events/a"

    def content(self, text, uid="a"):
        return event(uid, f"SUMMARY:{text}")

    async def test_a_period_without_other_events_is_empty(self):
        period = time_range("0310T0000", "0311T0000")
        inner = f'<c:comp-filter name="VEVENT">{period}</c:comp-filter>'
        query = f'<c:filter><c:comp-filter name="VCALENDAR">{inner}</c:comp-filter></c:filter>'
        answer = await self.report(DEFAULT, "c:calendar-query", f"<prop><getetag/></prop>{query}")
        self.assertEqual(names(answer), [])

    async def test_its_schedule_tag_is_unknown_and_does_not_prevent_a_change(self):
        await self.check(204, "PUT", self.url, self.content("New"), if_schedule_tag_match='"1"')

    async def test_an_editor_cannot_change_it_because_it_may_be_private(self):
        await self.cloud.accounts.create("bob", "correct horse")
        calendar = await self.cloud.calendars.open("ann", "default")
        await self.cloud.feature(CalendarsFeature).sharing.share(calendar, ["bob"], "write")
        view = (await self.cloud.calendars.open("bob", f"ann{SEPARATOR}default")).require(Edit)
        with self.assertRaises(NotAllowed):
            await view.delete("a")
        self.assertEqual(len(await list_cells(self.table)), 1)
