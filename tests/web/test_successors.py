"""A user or group that gets a released name is not taken for the earlier owner."""

from msgspec.structs import replace

from penncloud.services.base.rights import SYSTEM
from penncloud.services.identity.accounts import ACCOUNT
from penncloud.services.identity.rows import DELETION_ROW, TAGS, USER_ROWS
from penncloud.services.leaving.legacy import TAG_NAMES
from tests.services.calendars.reminder_case import alarm
from tests.web.calendars.pages_case import LIST, GroupCase
from tests.web.team_case import TeamCase

FORMER = "bob (former member)"


class SuccessorCase(TeamCase):
    async def release(self):
        await self.cloud.deletions.start("bob", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("bob")
        await self.cloud.deletions.release("bob", actor="admin")

    async def add_successor(self, group="lab"):
        await self.cloud.accounts.create("bob", "correct horse")
        self.passwords["bob"] = await self.cloud.authenticator.app_passwords.create(
            "bob", "sync", requester=SYSTEM
        )
        await self.cloud.people.update("bob", full_name="Bob Newman")
        await self.cloud.groups.add(group, "bob")

    async def replace(self):
        await self.release()
        await self.add_successor()

    async def write(self, name):
        await self.dav("bob", 201, "PUT", f"lab/{name}", b"1")

    async def assert_actors(self, **expected):
        changes = (await self.api("ann").call("GET", "/activity?path=/lab"))["activity"]
        found = {each["path"]: each["actor"] for each in changes}
        self.assertEqual({name: found[f"/lab/{name}"] for name in expected}, expected)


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


class EarlierReleaseTests(SuccessorCase):
    """Version 0.5 knows no tags."""

    async def release(self):
        row = DELETION_ROW.open(self.table)
        tag = await row.get(TAGS["bob"])
        await super().release()
        await row.update(TAGS["bob"], lambda _: tag)

    async def drop_tag(self):
        await USER_ROWS.open(self.table, "bob").update(ACCOUNT, lambda old: replace(old, tag=""))

    async def upgrade(self):
        await self.cloud.jobs.schedule(TAG_NAMES, "")
        await self.cloud.job_runner.run_now(TAG_NAMES, "")

    async def test_a_name_that_it_has_released_gets_a_tag_that_it_cannot_remove(self):
        await self.write("first")
        await self.release()
        await self.upgrade()
        await self.add_successor()
        await self.drop_tag()
        await self.upgrade()
        await self.write("second")
        await self.assert_actors(first=FORMER, second="bob")
        await self.release()
        await self.upgrade()
        await self.add_successor()
        await self.assert_actors(second=FORMER)

    async def test_a_share_gives_its_maker_nothing_with_or_without_the_tag(self):
        await self.cloud.groups.create("choir")
        await self.release()
        await self.upgrade()
        await self.add_successor()
        await self.cloud.groups.add("choir", "bob")
        await self.api("bob").call("POST", "/shares", {"path": "/lab", "recipient": "choir"})
        await self.drop_tag()
        await self.api("bob").call("POST", "/shares", {"path": "/lab/data", "recipient": "choir"})
        await self.cloud.groups.remove("lab", "bob")
        grants = self.cloud.grants
        for _ in range(2):
            items = [each.item for each in await grants.given("files", "lab")]
            self.assertEqual([await grants.right("files", "lab", x, "bob") for x in items], [0, 0])
            await self.upgrade()

    async def test_its_successor_keeps_their_own_link_and_gets_no_other(self):
        old = await self.link("bob", "/lab/data")
        self.now += 1
        await self.replace()
        own = await self.link("bob", "/lab/data")
        await self.upgrade()
        self.assertEqual((await self.link_status(old), await self.link_status(own)), (404, 200))
