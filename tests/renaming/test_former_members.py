"""What a renamed user leaves behind keeps their last username, and does not return to the first one."""

from penncloud.platform.i18n import current_username
from penncloud.services.contacts.fields import Fields
from tests.services.calendars.invitations import deliver
from tests.web.successor_case import FORMER, SuccessorCase

LAST = "rob (former member)"


class FormerMemberTests(SuccessorCase):
    async def rename(self):
        await self.cloud.renaming.rename("admin", "bob", "rob")

    async def test_each_owner_of_a_name_has_their_own_last_username(self):
        await self.write("first")
        await self.rename()
        await self.release()
        await self.assert_actors(first=LAST)
        await self.add_successor()
        await self.write("second")
        await self.replace()
        await self.assert_actors(first=LAST, second=FORMER)

    async def test_transferred_data_is_named_after_the_last_username(self):
        cloud = self.cloud
        await self.dav("bob", 201, "PUT", "plan.txt", b"1")
        await deliver(cloud, "bob", b"Subject: Hello\r\n\r\nText")
        await cloud.contacts.add("bob", "default", Fields(full_name="Zoe"))
        await self.rename()
        self.addCleanup(current_username.set, current_username.get())
        current_username.set(cloud.renamed.username)  # As in a job.
        await cloud.deletions.start("bob", "ann", actor="admin")
        await cloud.deletions.complete("bob")
        await self.dav("ann", 200, "GET", "rob/plan.txt")
        self.assertIn("rob", [x.folder.name for x in await cloud.mail.mailbox("ann").folders()])
        books = (await self.api("ann").call("GET", "/contacts/books"))["books"]
        self.assertIn("Contacts (rob)", [each["title"] for each in books])

    async def test_a_shared_file_names_its_renamed_owner(self):
        await self.dav("bob", 201, "PUT", "plan.txt", b"1")
        await self.api("bob").call("POST", "/shares", {"path": "/plan.txt", "recipient": "ann"})
        await self.rename()
        self.assertIn("shared by rob", await self.words("ann", "/file/recent"))
