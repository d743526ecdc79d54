"""A user or group that gets a released name is not taken for the earlier owner."""

from tests.services.calendars.reminder_case import alarm
from tests.web.calendars.pages_case import LIST, GroupCase
from tests.web.successor_case import FORMER, SuccessorCase


class SuccessorTests(SuccessorCase):
    async def test_each_owner_of_a_name_is_the_author_of_only_their_changes(self):
        await self.write("first")
        await self.replace()
        await self.write("second")
        await self.assert_actors(first=FORMER, second="bob")
        await self.replace()
        await self.write("third")
        await self.assert_actors(first=FORMER, second=FORMER, third="bob")

    async def test_all_views_agree(self):
        await self.replace()
        for content in (b"1", b"2"):
            await self.dav("bob", 204, "PUT", "lab/data/run.csv", content)
        await self.write("old")
        await self.dav("bob", 204, "DELETE", "lab/old")
        await self.link("bob", "/lab/data/run.csv")
        for place, text in (await self.views()).items():
            self.assertRegex(text, "Bob Newman|'bob'|>bob<", place)
            self.assertNotRegex(text, "bob#|former member", place)
        await self.replace()
        for place, text in (await self.views()).items():
            self.assertIn(FORMER, text, place)
            self.assertNotRegex(text, "bob#|Newman", place)

    async def views(self):
        query = f"?folder={await self.folder_id('ann', 'lab', 'data')}&name=run.csv"
        pages = ["/files/lab/data/run.csv?preview=1", "/file/trash?team=lab", "/file/shared"]
        pages += [f"/file/{each}{query}" for each in ("details", "activity", "share")]
        views = {each: await self.words("ann", each) for each in pages}
        for each in ("/links", "/team-folders/lab/trash", "/activity?path=/lab"):
            views[each] = str(await self.api("ann").call("GET", each))
        number = await self.property("ann", "lab/data/run.csv", "oc:fileid")
        for each in (f"versions/ann/versions/{number}", "trashbin/ann/trash"):
            answer = await self.check(207, "PROPFIND", f"/remote.php/dav/{each}", depth="1")
            views[each] = answer.body.decode()
        return views

    async def test_the_clock_does_not_decide_whose_a_link_is(self):
        self.now -= 7200  # It was ahead when the account was created.
        token = await self.link("bob", "/lab/data")
        self.assertEqual(await self.link_status(token), 200)
        await self.replace()
        self.assertEqual(await self.link_status(token), 404)

    async def test_a_successor_can_use_a_share_that_the_earlier_owner_has_made(self):
        await self.cloud.groups.create("choir")
        await self.api("bob").call("POST", "/shares", {"path": "/lab/data", "recipient": "choir"})
        await self.release()
        self.now += 1
        await self.add_successor("choir")
        await self.dav("bob", 200, "GET", "data/run.csv")

    async def test_a_notification_is_not_from_the_successor(self):
        await self.api("bob").call("POST", "/shares", {"path": "/lab/data", "recipient": "sam"})
        await self.replace()
        [notification] = (await self.cloud.notifications.news("sam")).notifications
        self.assertEqual(notification.actor, FORMER)


class TaskTests(GroupCase):
    async def test_the_task_of_a_deleted_member_is_marked_and_not_that_of_a_successor(self):
        await self.put(*alarm(";VALUE=DATE-TIME:20231120T140000Z"))
        await self.assign("grace")
        await self.cloud.groups.remove("lab", "grace")
        await self.cloud.deletions.start("grace", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("grace")
        for path in (LIST, "/calendar/lab~default/tasks/one"):
            self.assertIn(">grace (former member)<", (await self.browser.get(path)).text)
        item = await (await self.cloud.calendars.open("ada", "lab~default")).get("one")
        self.assertIn(b"VALARM", item.data)
        await self.cloud.deletions.release("grace", actor="admin")
        await self.cloud.accounts.create("grace", "correct horse")
        await self.cloud.groups.add("lab", "grace")
        successor = await self.browser_of("grace")
        self.assertEqual(await self.listed("view=assigned", browser=successor), [])
        await self.assign("grace")
        self.assertIn("Poster", await self.listed("view=assigned", browser=successor))
        self.assertEqual(await self.news(), ["Poster"])
