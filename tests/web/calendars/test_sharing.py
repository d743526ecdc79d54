"""Shares, groups and public links of calendars, as their users see them through each protocol."""

import json

from tests.web.calendars.sharing_case import SHARED, WORDS, SharingCase
from tests.web.dav.homes import xml

NOTHING, BUSY, READ = (), ("Busy",), ("Busy", "Openword", "Taskword")


class RightTests(SharingCase):
    async def test_each_right_and_its_end(self):
        await self.fill()
        self.assertEqual(await self.seen("ada", "default"), WORDS)
        await self.check(NOTHING, False)
        for right, words in (("write", READ), ("busy", BUSY), ("read", READ)):
            await self.share("grace", right)
            await self.check(words, right == "write")
        await self.ada.call("DELETE", "/calendars/default/shares/grace")
        await self.check(NOTHING, False)

    async def test_share_with_a_group_ends_with_the_membership(self):
        await self.fill()
        await self.share("lab", "read")
        await self.check(READ, False)
        await self.check(NOTHING, False, "admin")
        await self.cloud.groups.remove("lab", "grace")
        await self.check(NOTHING, False)

    async def test_calendar_of_a_group(self):
        key = "lab~default"
        await self.admin.call("PATCH", "/groups/lab", {"calendar": True})
        await self.fill(key)
        await self.check(READ, True, key=key)
        await self.cloud.groups.update("lab", readers=["grace"], managers=["ada"])
        await self.check(READ, False, key=key)
        await self.ada.call("PUT", f"/calendars/{key}/shares/admin", {"right": "busy"})
        await self.check(BUSY, False, "admin", key)
        await self.cloud.groups.remove("lab", "grace")
        await self.check(NOTHING, False, key=key)
        await self.admin.call("PATCH", "/groups/lab", {"calendar": False})
        await self.check(NOTHING, False, "ada", key)

    async def test_name_color_and_order_are_personal(self):
        await self.share("lab", "busy")
        wanted = "<displayname>Boss</displayname><a:calendar-color>#123456</a:calendar-color>"
        wanted += "<a:calendar-order>77</a:calendar-order>"
        self.assertIn("Calendar (ada)", (await self.dav("grace", "PROPFIND", f"{SHARED}/")).text)
        await self.dav(
            "grace",
            "PROPPATCH",
            f"{SHARED}/",
            xml("propertyupdate", f"<set><prop>{wanted}</prop></set>"),
        )
        asked = xml("propfind", "<prop><displayname/><a:calendar-color/><a:calendar-order/></prop>")
        for user in ("grace", "ada"):
            text = (await self.dav(user, "PROPFIND", "", asked)).text
            self.assertEqual(
                [x in text for x in ("Boss", "#123456", ">77<")], [user == "grace"] * 3
            )

    async def test_notification_lasts_as_long_as_the_share(self):
        async def titles():
            return [x.title for x in (await self.cloud.notifications.news("grace")).notifications]

        await self.share("lab", "busy")
        await self.share("lab", "read")
        self.assertEqual(await titles(), ["ada has shared the calendar “Calendar”"])
        await self.ada.call("DELETE", "/calendars/default/shares/lab")
        self.assertEqual(await titles(), [])

    async def test_recipient_can_leave_only_a_share_by_name(self):
        await self.share("grace", "write")
        await self.share("lab", "busy")
        await self.grace.call("DELETE", f"/calendars/{SHARED}/shares/grace")
        for name in ("grace", "lab"):
            refusal = await self.grace.refusal("DELETE", f"/calendars/{SHARED}/shares/{name}")
            self.assertEqual(refusal, (403, "not_allowed"))
        shares = (await self.ada.call("GET", "/calendars/default/shares"))["shares"]
        self.assertEqual(
            shares, [{"name": "lab", "right": "busy", "is_group": True, "is_paused": False}]
        )

    async def test_unknown_name_shares_with_nobody(self):
        browser = await self.logged_in("ada")
        answer = await browser.post(
            "/calendar/default/sharing", {"names": "Grace, nobody", "right": "read"}
        )
        self.assertEqual((answer.status, "no user or group “nobody”" in answer.text), (422, True))
        self.assertEqual((await self.ada.call("GET", "/calendars/default/shares"))["shares"], [])


class LinkTests(SharingCase):
    async def link(self, right):
        return (await self.ada.call("PUT", "/calendars/default/link", {"right": right}))["path"]

    async def visit(self, path, **headers):
        return await self.frontend.browser().send("GET", path, None, headers)

    async def test_link_shows_busy_times_or_details(self):
        await self.fill()
        for right, words in (("busy", ["Busy"]), ("read", ["Busy", "Openword"])):
            path = await self.link(right)
            for suffix in ("", ".ics"):
                text = (await self.visit(path + suffix)).text
                self.assertEqual([x for x in ("Busy", "guest@", *WORDS) if x in text], words)
        self.assertIn("Openword &lt;b&gt;", (await self.visit(path)).text)
        self.assertIn("No events", (await self.visit(f"{path}?month=2023-12")).text)
        self.assertEqual((await self.visit(f"{path}?month=9999-12")).status, 400)

    async def test_feed_has_an_etag_that_follows_events_and_right(self):
        path = await self.link("busy") + ".ics"
        for change in (self.fill, lambda: self.link("read")):
            known = {"if-none-match": (await self.visit(path)).header("etag")}
            self.assertEqual((await self.visit(path, **known)).status, 304)
            await change()
            self.assertEqual((await self.visit(path, **known)).status, 200)

    async def test_link_ends_when_it_is_revoked_or_its_owner_disabled(self):
        self.assertEqual((await self.visit("/public/calendars/ada/.ics")).status, 404)
        first = await self.link("read")
        await self.ada.call("DELETE", "/calendars/default/link")
        second = await self.link("read")
        self.assertEqual([(await self.visit(x)).status for x in (first, second)], [404, 200])
        await self.share("grace", "write")
        seen = [
            await self.grace.call("GET", "/calendars"),
            (await self.dav("grace", "PROPFIND", "")).text,
        ]
        self.assertNotIn(second.rpartition("/")[2], json.dumps(seen))
        await self.cloud.accounts.set_enabled("ada", False)
        self.assertEqual((await self.visit(second)).status, 404)
