"""The documents of channels and the notes of events, and who can edit them."""

from urllib.parse import quote

from penncloud.services.base.rights import Edit
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.fields import Alarm, EventFields
from penncloud.services.chat.model import MEMBERS, channel_row
from penncloud.services.cooperation import DOCUMENT_PATH
from penncloud.services.files.audience_folders import PASSING_ON
from penncloud.services.files.documents.access import read_file_state
from penncloud.services.files.history.past import visible_versions
from penncloud.services.files.home.addresses import parse_address
from penncloud.services.files.home.upload_rights import find_destination
from penncloud.services.files.tree.entries import ROOT, FilesError, NameTaken, if_exists
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.document_moves import DocumentMoves
from penncloud.services.identity import grants
from penncloud.services.migrations.files_transfers import ABANDONED_FOLDERS
from tests.harness.jobs import run_due_jobs
from tests.web.api.case import PASSWORD
from tests.web.team_case import TeamCase


class DocumentsCase(TeamCase):
    async def post(self, user, address, /, **form):
        self.now += 10
        pages = await self.pages(user)
        await pages.get("/files/")
        return await pages.post(address, form)

    async def created(self, user, address, **form):
        answer = await self.post(user, address, **form)
        self.assertEqual(answer.status, 303, answer.text)
        return parse_address(
            answer.header("location").removeprefix(DOCUMENT_PATH), self.cloud.renamed
        )

    async def editors(self, document, users=("ann", "bob", "rita", "sam")):
        """Return those who find a document at its address, and can change it there."""
        names = []
        for user in users:
            home = self.cloud.files.for_request().home(user)
            found = await if_exists(home.find_address(document))
            if found and found[1].can_change:
                await find_destination(home.places, found[0].id, found[1].name)
                names.append(user)
        return " ".join(names)

    async def delete(self, user, new_owner=""):
        deletions = self.cloud.deletions
        start = deletions.start if await self.cloud.accounts.exists(user) else deletions.start_group
        await start(user, new_owner, actor="admin", erase_now=True)
        for _ in range(5):
            self.now += 600
            await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)

    async def run_jobs(self):
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)

    async def replace(self, user, new_owner=""):
        """Delete a user, and give the name to somebody else."""
        await self.delete(user, new_owner)
        if new_owner:
            await self.cloud.mail.aliases.delete(user)
        await self.cloud.deletions.release(user, actor="admin")
        await self.cloud.accounts.create(user, PASSWORD)

    async def check_noticed(self, document, change):
        """Check that a change reaches those who watch the rights to a document."""
        folder, _ = await self.cloud.files.tree(document.owner).find_id(document.entry_id)
        shares = self.cloud.files.shares(document.owner)
        rows, stamps = shares.watched_rows, self.cloud.table.row_stamps
        before = await stamps(rows), await shares.state(folder.id)
        await change
        self.assertNotEqual(await stamps(rows), before[0])
        self.assertNotEqual(await shares.state(folder.id), before[1])


class ChannelTests(DocumentsCase):
    async def setUp(self):
        await super().setUp()
        self.channels = self.cloud.chat.channels
        self.plans = await self.channels.create("ann", "plans", members=["bob"])

    async def create(self, user="ann", title="Budget", channel="plans", id="1"):
        return await self.created(user, f"/chat/c/{channel}/document", title=title, id=id)

    async def test_its_link_is_posted_once_and_members_get_a_preview(self):
        title = " Q1/Q2: [plan] _for_ @channel.md"
        document = await self.create(title=title)
        self.assertEqual(await self.create(title=title), document)
        [message] = (await self.plans.history.latest(limit=5)).messages
        self.assertEqual(message.mentions, ())
        name, link = "Q1-Q2 - [plan] _for_ @channel", DOCUMENT_PATH + document.key
        self.assertIn(link, message.text)
        self.assertIn(name, await self.words("bob", "/chat/c/plans"))
        self.assertIn(name, (await self.script("bob", "/chat/previews", links=[link]))[1][0])
        self.assertEqual(await self.script("sam", "/chat/previews", links=[link]), (200, [""]))

    async def test_the_right_comes_and_goes_with_the_membership(self):
        document = await self.create()
        self.assertEqual(await self.editors(document), "ann bob")
        await self.channels.add(self.plans, ["sam"])
        await self.check_noticed(document, self.channels.remove(self.plans, "bob"))
        self.assertEqual(await self.editors(document), "ann sam")
        await self.dav("bob", 404, "GET", "Documents%20of%20%23plans/Budget.md")
        await self.dav("sam", 200, "GET", "Documents%20of%20%23plans/Budget.md")
        await self.check_noticed(document, self.cloud.chat.deletion.start(self.plans.channel.id))
        self.assertEqual(await self.editors(document), "ann")

    async def test_a_share_by_hand_neither_limits_it_nor_ends_with_it(self):
        document = await self.create()
        share = {"path": "/Documents of #plans/Budget.md", "recipient": "bob"}
        await self.api("ann").call("POST", "/shares", share)
        self.assertEqual(await self.editors(document), "ann bob")
        await self.channels.remove(self.plans, "bob")
        self.assertEqual(await self.editors(document), "ann")
        self.assertEqual(await self.names("bob"), ["lab", "Budget.md"])

    async def test_one_folder_appears_for_those_who_follow_a_link(self):
        documents = await self.create(), await self.create("bob")
        for document in documents:
            self.assertEqual(await self.names("bob"), ["lab"])
            self.assertEqual(await self.editors(document), "ann bob")
            self.assertEqual(await self.names("bob"), ["Documents of #plans", "lab"])
            self.assertEqual(len(await self.names("bob", "Documents%20of%20%23plans")), 2)
            await self.dav("bob", 204, "DELETE", "Documents%20of%20%23plans")

    async def test_an_owner_who_has_left_gets_no_new_documents(self):
        await self.create("bob")
        await self.channels.remove(self.plans, "bob")
        self.assertEqual(await self.editors(await self.create()), "ann")

    async def test_the_owner_loses_the_documents_with_the_membership(self):
        document, path = await self.create("bob"), "Documents%20of%20%23plans/Budget.md"
        for text in (b"first", b"second"):
            self.now += 600
            await self.dav("bob", 204, "PUT", path, text)
        await self.api("bob").call("POST", "/links", {"path": "/Documents of #plans"})
        await self.channels.add(self.plans, ["sam"])
        self.assertEqual(await self.editors(document), "ann bob sam")
        await self.channels.remove(self.plans, "bob")
        self.assertEqual(await self.editors(document, ["ann", "sam"]), "")
        await self.run_jobs()
        self.assertEqual(await self.editors(document), "ann sam")
        self.assertEqual((await self.dav("sam", 200, "GET", path)).body, b"second")
        folder, file = await self.cloud.files.home("ann").find_address(document)
        _, top = await self.cloud.files.tree("ann").find_id(folder.id)
        await self.cloud.files.shares("ann").share(top, "rita", can_edit=False)
        for user, sees in (("ann", True), ("sam", True), ("bob", False), ("rita", False)):
            versions = await visible_versions(self.cloud.files.trees.tree("ann", user), file)
            self.assertEqual(bool(versions), sees, user)
        self.assertEqual(await self.names("bob"), ["lab"])
        self.assertFalse((await self.cloud.files.home("bob").trashed()).entries)
        self.assertEqual(await self.names("sam"), ["Documents of #plans"])

    async def test_links_follow_documents_that_move_twice(self):
        document = await self.create("bob")
        await self.channels.add(self.plans, ["sam", "rita"])
        for user in ("bob", "ann"):
            await self.channels.remove(self.plans, user)
            await self.run_jobs()
        self.assertEqual(await self.editors(document), "rita sam")

    async def test_the_folder_of_an_owner_who_left_before_an_upgrade_moves_too(self):
        document = await self.create("bob")
        await channel_row(self.cloud.table, self.plans.channel.id).delete(MEMBERS["bob"])
        self.assertEqual(await self.editors(document, ["ann"]), "")
        await self.cloud.jobs.schedule(ABANDONED_FOLDERS)
        await self.run_jobs()
        self.assertEqual(await self.editors(document), "ann")

    async def test_the_documents_go_to_a_member_who_has_space(self):
        document = await self.create("bob")
        await self.dav("bob", 204, "PUT", "Documents%20of%20%23plans/Budget.md", b"x" * 100)
        await self.channels.add(self.plans, ["sam"])
        await self.cloud.accounts.set_quota("ann", 10)
        await self.channels.remove(self.plans, "bob")
        await self.run_jobs()
        self.assertEqual(await self.names("ann"), ["lab"])
        self.assertEqual(await self.editors(document), "ann sam")

    async def test_the_documents_move_although_nobody_has_space(self):
        document = await self.create("bob")
        await self.dav("bob", 204, "PUT", "Documents%20of%20%23plans/Budget.md", b"x" * 100)
        await self.cloud.accounts.set_quota("ann", 10)
        await self.channels.remove(self.plans, "bob")
        await self.run_jobs()
        self.assertEqual(await self.editors(document), "ann")

    async def test_the_documents_outlive_the_account_of_their_owner(self):
        document = await self.create("bob")
        await self.replace("bob")
        self.assertEqual(await self.editors(document), "ann")

    async def test_documents_that_cannot_move_are_not_erased_with_their_owner(self):
        document = await self.create("bob")
        limit = self.patch(grants, "MAX_GRANTS", 0)
        with self.assertRaises(grants.CannotGrant):
            await self.delete("bob")
        limit.restore()
        self.now += 3600
        await self.run_jobs()
        self.assertEqual(await self.editors(document), "ann")

    async def test_retries_of_a_failed_move_leave_one_copy_with_the_members_changes(self):
        document, name = await self.create("bob"), "Documents of #plans"
        await self.channels.remove(self.plans, "bob")

        async def fail(*_):
            raise FilesError("busy")

        failing = self.patch(DocumentMoves, "delete_original", fail)
        for _ in range(2):
            self.now += 3600
            with self.assertRaises(FilesError):
                await self.run_jobs()
        [file] = await self.names("ann", quote(name))
        await self.dav("ann", 201, "MOVE", quote(f"{name}/{file}"), to=quote(f"{name}/new.md"))
        failing.restore()
        self.now += 3600
        await self.run_jobs()
        self.assertEqual(await self.editors(document), "ann")
        self.assertCountEqual(await self.names("ann"), [name, "lab"])
        self.assertEqual(await self.names("ann", quote(name)), ["new.md"])

    async def test_a_folder_that_the_successor_creates_meanwhile_stays(self):
        document, name = await self.create("bob"), "Documents of #plans"
        choose_name = Tree.distinct_name

        async def choose_and_lose_name(tree, *arguments):
            chosen = await choose_name(tree, *arguments)
            race.restore()
            await self.cloud.files.home("ann").create_folder(ROOT, name)
            return chosen

        race = self.patch(Tree, "distinct_name", choose_and_lose_name)
        await self.channels.remove(self.plans, "bob")
        with self.assertRaises(NameTaken):
            await self.run_jobs()
        self.now += 3600
        await self.run_jobs()
        self.assertEqual(await self.editors(document), "ann")
        self.assertCountEqual(await self.names("ann"), [name, f"{name} (2)", "lab"])

    async def test_the_documents_move_while_their_deleted_owner_is_kept(self):
        document = await self.create("bob")
        await self.cloud.deletions.start("bob", actor="admin")
        await self.run_jobs()
        self.assertEqual(await self.editors(document, ["ann"]), "ann")

    async def test_nothing_is_scanned_again_after_the_documents_have_moved(self):
        await self.create("bob")
        await self.channels.remove(self.plans, "bob")
        await self.run_jobs()
        self.assertEqual([each async for each in self.cloud.jobs.all(PASSING_ON)], [])

    async def test_the_documents_of_a_groups_channel_end_with_the_group_membership(self):
        await self.cloud.groups.update("lab", has_channel=True)
        document = await self.create("rita", channel="lab")
        await self.cloud.groups.remove("lab", "rita")
        await self.run_jobs()
        self.assertEqual(await self.editors(document), "ann bob")

    async def test_a_removed_share_is_not_given_again(self):
        old, folder = await self.create(), {"folder": "root", "name": "Documents of #plans"}
        self.assertIn("People in “#plans” can edit", await self.words("ann", "/file/shared"))
        await self.post("ann", "/file/share", do="unshare", user="_audience", **folder)
        self.assertEqual(await self.editors(await self.create(id="2")), "ann bob")
        self.assertEqual(await self.editors(old), "ann")

    async def test_a_deleted_folder_is_replaced(self):
        await self.create()
        await self.dav("ann", 204, "DELETE", "Documents%20of%20%23plans")
        self.assertEqual(await self.editors(await self.create("bob")), "ann bob")

    async def test_conversations_groups_and_general_have_their_people(self):
        direct = (await self.channels.direct("ann", ["sam"])).channel.id
        self.assertEqual(await self.editors(await self.create(channel=direct)), "ann sam")
        await self.cloud.groups.update("lab", has_channel=True)
        await self.create(channel="lab")
        self.assertIn("Budget.md", await self.names("rita", "lab"))
        self.assertEqual((await self.create("rita", channel="lab")).owner, "rita")
        general = await self.create(channel="general")
        await self.cloud.accounts.create("new", PASSWORD)
        self.assertEqual(await self.editors(general, ["new"]), "new")

    async def test_links_work_after_the_owner_has_handed_over(self):
        document = await self.create("bob")
        await self.delete("bob", "sam")
        self.assertFalse(await self.cloud.files.tree("bob").exists())
        self.assertEqual(await self.editors(document, ["ann", "rita", "sam"]), "ann")

    async def test_a_later_member_follows_a_link_to_the_heir_of_an_heir(self):
        document = await self.create("bob")
        await self.delete("bob", "sam")
        await self.delete("sam", "ann")
        await self.channels.add(self.plans, ["rita"])
        self.assertEqual(await self.editors(document, ["ann", "rita"]), "ann rita")

    async def test_links_work_after_the_name_of_the_owner_is_used_again(self):
        document = await self.create("bob")
        await self.replace("bob", "sam")
        self.assertEqual(await self.editors(document), "ann")

    async def requests(self, user):
        news = await self.cloud.notifications.news(user)
        return [each.actor for each in news.notifications if each.kind == "access_request"]

    async def test_the_heir_is_asked_for_access(self):
        document = await self.create("bob")
        await self.channels.add(self.plans, ["sam"])
        await self.delete("bob", "sam")
        await self.post("rita", "/file/ask", id=document.key)
        self.assertEqual(await self.requests("sam"), ["rita"])

    async def test_a_request_for_access_does_not_pass_to_a_new_user_of_the_name(self):
        await self.post("sam", "/file/ask", id=(await self.create()).key)
        self.assertEqual(await self.requests("ann"), ["sam"])
        await self.replace("sam")
        self.assertEqual(await self.requests("ann"), [])


class EventTests(DocumentsCase):
    def inviting(self, *names):
        domain = self.cloud.cluster.domain
        return {"attendees": [{"address": x if "@" in x else f"{x}@{domain}"} for x in names]}

    async def meeting(self, *names, key="default", **fields):
        body = {"title": "Review", "start": "2023-12-04T10:00:00Z", **self.inviting(*names)}
        await self.api("ann").call("POST", f"/calendars/{key}/events", body | fields)
        view = await self.cloud.calendars.open("ann", key)
        [self.item] = [each async for each in view.items()]
        self.event = f"/calendars/{key}/events/{self.item.name}"
        return await self.notes("ann", key)

    async def notes(self, user, key="default"):
        return await self.created(user, f"/calendar/{key}/notes/{self.item.name}")

    async def change(self, query="", **fields):
        await self.api("ann").call("PATCH", self.event + query, fields)

    async def test_they_are_created_once_and_attached_to_every_copy(self):
        document = await self.meeting("bob", "guest@example.org")
        self.assertEqual(await self.notes("ann"), document)
        for user in ("ann", "bob"):
            _, item = await self.cloud.calendars.find(user, self.item.uid)
            [line] = item.content.main.all("ATTACH")
            self.assertTrue(line.value.endswith(DOCUMENT_PATH + document.key))
            page = await self.words(user, f"/calendar/default/events/{item.name}")
            self.assertIn("Notes - Review.md", page)
            self.assertNotIn("New document", page)
        self.assertEqual(await self.names("ann", "Meeting%20notes"), ["2023-12-04 Review"])

    async def test_the_right_comes_and_goes_with_the_invitation(self):
        document = await self.meeting("bob")
        self.assertEqual(await self.editors(document), "ann bob")
        await self.check_noticed(document, self.change(**self.inviting("sam")))
        self.assertEqual(await self.editors(document), "ann sam")
        view, item = await self.cloud.calendars.find("ann", self.item.uid)
        await self.check_noticed(document, view.require(Edit).delete(item.name))
        self.assertEqual(await self.editors(document), "ann")
        await view.require(Edit).put(item.name, item.content)  # as "Undo" does
        self.assertEqual(await self.editors(document), "ann sam")

    async def test_they_follow_a_series_that_is_split_and_moved(self):
        document = await self.meeting("bob", rule="FREQ=WEEKLY")
        await self.cloud.calendars.create("ann", "Work", name="work")
        query = "?occurrence=20231211T100000Z&scope=following&move_to=work"
        await self.change(query, **self.inviting("sam"))
        self.assertEqual(await self.editors(document), "ann bob sam")

    async def move_in_app(self):
        await self.cloud.calendars.create("ann", "Work", name="work")
        old, new = (f"/calendars/ann/{each}/{self.item.name}" for each in ("default", "work"))
        self.act_as("ann")
        await self.check(201, "MOVE", old, None, destination=new)

    async def test_they_follow_an_event_that_an_app_moves(self):
        document = await self.meeting("bob")
        await self.move_in_app()
        self.assertEqual(await self.editors(document), "ann bob")

    async def test_an_event_that_an_app_moves_keeps_the_reminders_of_others(self):
        await self.meeting()
        await self.api("ann").call("PUT", "/calendars/default/shares/sam", {"right": "write"})
        view, item = await self.cloud.calendars.find("sam", self.item.uid)
        editor = self.cloud.feature(CalendarsFeature).editor
        await editor.update(view, item.name, EventFields(alarms=[Alarm(10)]))
        await self.move_in_app()
        await self.api("ann").call("PUT", "/calendars/work/shares/sam", {"right": "write"})
        for user, count in (("sam", 1), ("ann", 0)):
            _, item = await self.cloud.calendars.find(user, self.item.uid)
            self.assertEqual(len(item.content.main.named("VALARM")), count)

    async def test_those_who_can_change_the_event_can_edit_them(self):
        await self.cloud.groups.update("lab", has_calendar=True)
        document = await self.meeting(key="lab~default")
        self.assertEqual(await self.notes("bob", "lab~default"), document)
        self.assertEqual(await self.editors(document), "ann bob")
        await self.check_noticed(document, self.change(private=True))
        self.assertEqual(await self.editors(document), "ann")

    async def test_the_right_ends_with_the_share_of_the_calendar(self):
        document, share = await self.meeting(), "/calendars/default/shares/sam"
        await self.api("ann").call("PUT", share, {"right": "write"})
        self.assertEqual(await self.editors(document), "ann sam")
        await self.check_noticed(document, self.api("ann").call("PUT", share, {"right": "read"}))
        self.assertEqual(await self.editors(document), "ann")

    async def test_a_copy_of_the_event_gives_no_right(self):
        document = await self.meeting("bob")
        await self.cloud.calendars.create("ann", "Work", name="work")
        await self.api("ann").call("PUT", "/calendars/work/shares/sam", {"right": "write"})
        _, copy = await self.cloud.calendars.find("bob", self.item.uid)
        for key in ("ann~work", "default"):
            view = await self.cloud.calendars.open("sam", key)
            await view.require(Edit).put("copy.ics", copy.content)
        self.assertEqual(await self.editors(document), "ann bob")
        self.assertEqual(
            (await self.post("bob", f"/calendar/default/notes/{copy.name}")).status, 403
        )

    async def store(self, user, key, item):
        view = await self.cloud.calendars.open(user, key)
        await view.require(Edit).put(item.name, item.content)

    async def test_a_copy_at_the_place_from_which_the_event_has_moved_gives_no_right(self):
        document = await self.meeting()
        await self.api("ann").call("PUT", "/calendars/default/shares/sam", {"right": "write"})
        _, copy = await self.cloud.calendars.find("sam", self.item.uid)
        await self.cloud.calendars.create("ann", "Work", name="work")
        await self.change("?move_to=work")
        await self.store("sam", "ann~default", copy)
        self.assertEqual(await self.editors(document), "ann")

    async def test_a_copy_of_a_deleted_private_event_gives_no_right(self):
        await self.cloud.groups.update("lab", has_calendar=True)
        document = await self.meeting(key="lab~default")
        _, copy = await self.cloud.calendars.find("bob", self.item.uid)
        await self.change(private=True)
        await self.api("ann").call("DELETE", self.event)
        await self.store("bob", "lab~default", copy)
        self.assertEqual(await self.editors(document), "ann")

    async def test_they_follow_the_event_to_an_heir(self):
        document = await self.meeting("bob")
        await self.replace("ann", "sam")
        self.assertEqual(await self.editors(document), "bob sam")
        view, item = await self.cloud.calendars.find("sam", self.item.uid)
        inherited = await self.notes("sam", view.key)
        self.assertEqual(inherited, document._replace(owner="sam"))
        path = f"/calendars/{view.key}/events/{item.name}"
        change = self.api("sam").call("PATCH", path, self.inviting("rita"))
        await self.check_noticed(inherited, change)
        self.assertEqual(await self.editors(document), "rita sam")

    async def test_they_follow_the_event_to_a_group_and_to_its_heir(self):
        document = await self.meeting("sam")
        await self.delete("ann", "lab")
        await self.cloud.deletions.release("ann", actor="admin")
        self.assertEqual(await self.editors(document, ["bob", "rita", "sam"]), "bob sam")
        await self.delete("lab", "rita")
        self.assertEqual(await self.editors(document, ["bob", "rita", "sam"]), "rita sam")

    async def test_the_heirs_of_attendees_get_no_right(self):
        document = await self.meeting("bob", "sam")
        await self.delete("bob", "rita")
        await self.delete("sam", "lab")
        self.assertEqual(await self.editors(document, ["ann", "rita"]), "ann")
        for name in ("bob", "sam"):
            await self.cloud.deletions.release(name, actor="admin")
            self.assertEqual(await self.editors(document, ["ann", "rita"]), "ann")

    async def test_they_stay_with_their_owner_if_only_the_event_is_inherited(self):
        await self.cloud.groups.update("lab", has_calendar=True)
        document = await self.meeting("sam", key="lab~default")
        await self.cloud.feature(CalendarsFeature).hand_over("lab", "rita")
        await self.delete("lab", "rita")
        self.assertEqual(await self.editors(document), "ann rita sam")

    async def test_their_creator_loses_them_with_the_share_of_the_calendar(self):
        sharing, own = self.cloud.feature(CalendarsFeature).sharing, self.cloud.calendars.open
        await sharing.share(await own("ann"), ["bob"], "write")
        body = {"title": "Review", "start": "2023-12-04T10:00:00Z", **self.inviting("sam")}
        await self.api("ann").call("POST", "/calendars/default/events", body)
        [self.item] = [each async for each in (await own("ann")).items()]
        document = await self.notes("bob", "ann~default")
        await sharing.share(await own("ann"), ["bob"], "read")
        self.assertEqual(await self.editors(document, ["ann", "sam"]), "")
        await self.run_jobs()
        self.assertEqual(await self.editors(document), "ann sam")
        notes = await self.notes("ann")
        self.assertEqual((notes.owner, await self.editors(notes)), ("ann", "ann sam"))
        self.assertEqual(await self.names("ann", "2023-12-04%20Review"), ["Notes - Review.md"])

    async def test_an_invited_group_is_watched(self):
        await self.cloud.groups.create("choir", members=["bob", "rita"])
        state = await read_file_state(self.cloud.files.trees, await self.meeting("choir"))
        self.assertIn("choir", [each.name for each in state.groups])

    async def test_a_new_group_with_the_name_of_an_invited_one_gets_no_right(self):
        await self.cloud.groups.create("choir", members=["bob", "rita"])
        document = await self.meeting("choir")
        self.assertEqual(await self.editors(document), "ann bob rita")
        await self.cloud.deletions.delete_group("choir", actor="admin", is_confirmed=True)
        await self.cloud.groups.create("choir", members=["sam", "rita"])
        self.assertEqual(await self.editors(document), "ann")
        await self.change(**self.inviting("bob"))
        await self.change(**self.inviting("choir"))
        self.assertEqual(await self.editors(document), "ann rita sam")

    async def test_the_clock_does_not_decide_who_was_invited(self):
        self.now -= 7200  # It was ahead when the accounts were created.
        document = await self.meeting("bob", "sam")
        self.assertEqual(await self.editors(document), "ann bob sam")
        await self.replace("sam")
        self.assertEqual(await self.editors(document), "ann bob")

    async def test_a_new_user_with_the_name_of_the_organizer_gets_no_right(self):
        document = await self.meeting()
        _, copy = await self.cloud.calendars.find("ann", self.item.uid)
        await self.replace("ann", "sam")
        await self.store("ann", "default", copy)
        self.assertEqual(await self.editors(document._replace(owner="sam")), "sam")

    async def test_a_new_user_with_the_name_of_an_attendee_has_to_be_invited(self):
        document = await self.meeting("bob", "sam")
        await self.replace("sam")
        await self.change(title="Second review")
        self.assertEqual(await self.editors(document), "ann bob")
        await self.change(**self.inviting("bob"))
        await self.change(**self.inviting("bob", "sam"))
        self.assertEqual(await self.editors(document), "ann bob sam")

    async def test_undoing_the_deletion_of_a_moved_event_brings_the_right_back_for_an_hour(self):
        document = await self.meeting("bob")
        await self.cloud.calendars.create("ann", "Work", name="work")
        await self.change("?move_to=work")
        for pause_s, editors in ((3500, "ann bob"), (3700, "ann")):
            view, item = await self.cloud.calendars.find("ann", self.item.uid)
            await view.require(Edit).delete(item.name)
            self.now += pause_s
            await self.store("ann", "work", item)
            self.assertEqual(await self.editors(document), editors)

    async def test_a_shared_folder_of_the_same_name_does_not_get_them(self):
        await self.dav("ann", 201, "MKCOL", "Meeting%20notes")
        share = {"path": "/Meeting notes", "recipient": "sam", "can_edit": True}
        await self.api("ann").call("POST", "/shares", share)
        self.assertEqual(await self.editors(await self.meeting()), "ann")
