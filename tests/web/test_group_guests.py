"""Guests as members of a group. tests/visibility checks what they see after sequences of actions."""

import re
from datetime import UTC, date

from penncloud.services.calendars import notes_guests
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.cooperation import SharedDocuments
from penncloud.services.formats.addresses import parse_address
from penncloud.services.identity import groups
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.mail.addresses.destinations import Author
from penncloud.services.mail.sharing.shared_mailboxes import NoSuchMailbox
from tests.rights.rows.documents import ADDRESS
from tests.rights.ways import begin
from tests.rights.world import PASSWORD
from tests.visibility.model import GUEST
from tests.visibility.world import LIST, TEAM
from tests.web.group_case import MEMBER, GroupCase

CALENDAR = f"{TEAM}~default"
EVENT = {"title": "Board", "start": "2023-11-21T10:00:00", "end": "2023-11-21T11:00:00"}


async def collect(items):
    return [each async for each in items]


class AddingTests(GroupCase):
    def test_new_address_becomes_a_guest_who_gets_one_link(self):
        for _ in range(2):
            self.admin.do(f"PUT {MEMBER}/Chair@board.test")
        self.world.settle()
        [guest] = [each for each in self.members() if each.startswith("_")]
        [mail] = self.world.outgoing["chair@board.test"]
        self.assertIn(f"/guest/login?guest={guest}", mail.replace("=\r\n", ""))
        self.assertIn("chair@board.test", self.admin.get(f"/admin/groups/{TEAM}"))
        self.assertIn("add chair@board.test to group", self.admin.get("/api/v1/audit"))
        entries = self.wait(self.cloud.audit.page()).entries
        added = [each.target for each in entries if each.action == "add guest"]
        self.assertEqual(added.count("chair@board.test"), 1)

    def test_a_mistake_in_the_list_creates_no_guest(self):
        answer = self.admin.ask(f'PUT {MEMBER} {{"members": ["chair@board.test", "nobody"]}}')
        self.assertEqual(answer.status, 404)
        self.assertIsNone(self.wait(self.cloud.guests.find("chair@board.test")))
        self.admin.do(f"PUT {MEMBER}", {"members": ["chair@board.test", "ken"]})
        chair = self.wait(self.cloud.guests.find("chair@board.test"))
        self.assertLessEqual({chair.name, "ken"}, {*self.members()})

    def test_refused_while_guests_are_off(self):
        self.admin.do("POST /admin/guests/mode", guests="off")
        self.assertIn("guests are turned off", self.admin.ask(f"PUT {MEMBER}/{GUEST}").body)
        self.assertEqual(self.members(), ["ann", "bob"])

    def test_guests_and_the_address_book_wait_for_the_finalization(self):
        self.begin_upgrade()
        for request in (
            f"PUT {MEMBER}/{GUEST}",
            f"PUT {MEMBER}/{self.name}",
            f'POST /api/v1/groups {{"name": "new", "members": ["{GUEST}"]}}',
            f'PATCH /api/v1/groups/{TEAM} {{"address_book": true}}',
        ):
            self.assertIn("finalized", self.admin.ask(request).body, request)
        self.admin.do(f"PUT {MEMBER}/ken")

    def test_manager_removes_guests_but_adds_none(self):
        path = f"/api/v1/account/groups/{TEAM}/members"
        for who in (GUEST, self.name):
            self.assertIn("Only an administrator", self.ann.ask(f"PUT {path}/{who}").body)
        self.admin.do(f"PUT {MEMBER}/{GUEST}")
        question = self.ann.get(f"/account/groups/{TEAM}/remove?member={self.name}")
        self.assertIn(f"{GUEST} loses access to #{TEAM}", question)
        self.assertIn("not an address in", self.ann.ask(f"DELETE {path}/eve@board.test").body)
        self.ann.do(f"DELETE {path}/{GUEST}")
        self.assertEqual(self.members(), ["ann", "bob"])

    def test_number_of_guests_is_limited(self):
        self.patch(groups, "MAX_GUESTS", 1)
        self.admin.do(f"PUT {MEMBER}/{GUEST}")
        self.assertEqual(self.admin.ask(f"PUT {MEMBER}/chair@board.test").status, 409)


class MemberCase(GroupCase):
    def setUp(self):
        super().setUp()
        self.admin.do(f"PUT {MEMBER}/{GUEST}")

    def add_task(self, client, **fields):
        client.do("POST /calendar/tasks", calendar=CALENDAR, title="Sign the report", **fields)
        page = self.ann.get(f"/tasks?list={CALENDAR}")
        return re.search(rf'/calendar/{CALENDAR}/tasks/([^"?]+)', page)[1]


class RightsTests(MemberCase):
    def test_guest_cannot_be_a_manager(self):
        answer = self.admin.ask(f'PATCH /api/v1/groups/{TEAM} {{"managers": ["{GUEST}"]}}')
        self.assertIn("Guests cannot manage a group", answer.body)

    def test_read_only_guest_changes_nothing(self):
        self.admin.do(f"PATCH /api/v1/groups/{TEAM}", {"readers": [GUEST]})
        answer = self.guest.ask(f"POST /calendar/tasks calendar={CALENDAR}&title=x")
        self.assertEqual(answer.status, 403)
        self.assertIn("view-only", self.make_folder().body)

    def make_folder(self):
        folder = self.guest.ask(f"GET /files/{TEAM}/").find(r'data-folder="([^"]+)"')
        return self.guest.ask(f"POST /file/folder folder={folder}&name=Minutes")

    def test_guest_edits_the_team_folder_without_the_rights_of_its_users(self):
        self.assertTrue(self.make_folder().is_ok)
        self.assertIn("Minutes", self.ann.get(f"/files/{TEAM}/"))
        self.assertEqual(self.wait(self.cloud.files.home(self.name).teams.all()), [])
        with self.assertRaises(NoSuchMailbox):
            self.wait(self.cloud.mail.shared.open(TEAM, self.name))

    def test_channel_says_that_it_has_guests_and_general_stays_closed(self):
        self.assertIn("Has guests", self.bob.get(f"/chat/c/{TEAM}"))
        self.ann.do("POST /chat/c/general/messages", {"id": "1" * 32, "text": f"payroll @{TEAM}"})
        self.world.settle()
        for path in ("/chat/c/general", "/notifications", "/search?q=payroll&kind=message"):
            self.assertNotIn("payroll @", re.sub("<[^>]*>", "", self.guest.get(path)), path)
        self.assertIn("payroll", self.bob.get("/notifications"))

    def test_attachment_in_the_channel_counts_for_the_manager(self):
        async def upload():
            async def content():
                yield b"x" * 1000

            access = await self.cloud.chat.channels.open(self.name, TEAM)
            return await self.cloud.chat.attachments.upload(access, "a.txt", content())

        self.assertEqual(self.wait(upload()).host, "ann")

    def test_recipient_field_says_that_the_group_has_guests(self):
        chips = self.ken.do("POST /mail/recipients/chips", text=TEAM).body
        self.assertIn(f"{TEAM} (with guests)", chips)
        self.assertNotIn(GUEST, chips)

    def test_assignee_is_notified_and_ticks_the_task_off(self):
        name = self.add_task(self.ann, assignee=self.name)
        self.assertIn("assigned a task to you", self.guest.get("/notifications"))
        self.assertIn(f"/tasks?list={CALENDAR}", self.guest.get("/"))
        self.assertIn("Sign the report", self.guest.get("/tasks?view=assigned"))
        self.guest.do(f"POST /calendar/{CALENDAR}/tick/{name}", is_done="yes")
        self.assertIn("Sign the report", self.ann.get(f"/tasks?list={CALENDAR}&done=1"))

    def test_guest_finds_only_the_tasks_of_the_group(self):
        name = self.add_task(self.ann)
        self.ken.do(f"PUT /api/v1/calendars/default/shares/{TEAM}", {"right": "read"})
        self.ken.do("POST /calendar/tasks", calendar="default", title="Sign the tenancy")
        found = self.guest.get("/search?q=sign&kind=task")
        self.assertIn(f"/calendar/{CALENDAR}/tasks/{name}", found)
        self.assertNotIn("tenancy", found)

    def test_guest_assigns_only_members(self):
        request = f"POST /calendar/tasks calendar={CALENDAR}&title=x&assignee="
        self.assertEqual([self.guest.ask(request + x).status for x in ("ken", "zed")], [400, 400])

    def test_meeting_of_the_group_is_mailed_and_has_its_notes(self):
        body = EVENT | {"attendees": [{"address": f"{TEAM}@penncloud"}]}
        name = self.ann.do("POST /api/v1/calendars/default/events", body).json["name"]
        notes = self.ann.do(f"POST /calendar/default/notes/{name}").find(ADDRESS)
        self.world.settle()
        self.assertIn("METHOD:REQUEST", "".join(self.world.outgoing[GUEST]))
        self.assertIn("data-document", self.guest.get(f"/file/edit?id={notes}"))
        self.admin.do(f"DELETE {MEMBER}/{GUEST}")
        self.assertNotIn("data-document", self.guest.get(f"/file/edit?id={notes}"))


class MailTests(MemberCase):
    def gets_mail_to(self, group):
        subject = self.world.mark()
        self.ann.do("POST /api/v1/mail/send", {"to": [group], "subject": subject})
        self.world.settle()
        return subject in "".join(self.world.outgoing[GUEST])

    def test_mail_pauses_while_the_guest_is_suspended(self):
        self.admin.do(f"PUT /api/v1/groups/{LIST}/members/{GUEST}")
        guests = self.cloud.feature(JoiningFeature).guests
        for last_day, expected in ((date(2020, 1, 1), False), (None, True)):
            self.wait(guests.set_last_day("admin", GUEST, last_day))
            self.assertEqual([self.gets_mail_to(x) for x in (TEAM, LIST)], [expected] * 2)
            self.admin.do(f"PATCH /api/v1/groups/{LIST}", {"description": self.world.mark()})

    def test_no_mail_while_guests_are_off(self):
        self.admin.do("POST /admin/guests/mode", guests="off")
        self.assertFalse(self.gets_mail_to(TEAM))

    def test_guest_may_write_to_a_closed_group(self):
        self.admin.do(f"PATCH /api/v1/groups/{TEAM}", {"members_only": True})
        found = self.wait(self.cloud.mail.addresses.route(parse_address(f"{TEAM}@penncloud")))
        self.assertTrue(found.admits(Author(address=GUEST.upper())))
        self.assertFalse(found.admits(Author(address="eve@outside.test")))


class LeavingTests(MemberCase):
    def test_open_channel_ends_with_the_membership(self):
        channel = self.ann.do(f"GET /api/v1/chat/channels/{TEAM}").json["id"]
        heard = []
        for number in range(2):
            stream = begin(self.world.servers, self.guest.login, f"LIVE channel:{channel}")
            stream.skip_received()
            if number:
                self.admin.do(f"DELETE {MEMBER}/{GUEST}")
            self.ann.do(
                f"POST /chat/c/{channel}/messages", {"id": f"{number:032}", "text": "merger"}
            )
            heard.append("merger" in stream.finish().body)
        self.assertEqual(heard, [True, False])

    def test_removed_guest_leaves_groups_and_tasks(self):
        self.add_task(self.ann, assignee=self.name)
        self.wait(self.cloud.feature(JoiningFeature).guests.remove("admin", GUEST))
        self.world.settle()
        self.assertEqual(self.members(), ["ann", "bob"])
        rows = self.world.servers.table.rows().items()
        self.assertEqual([row for row, x in rows if x and self.name.encode() in row], [])
        exported = self.ann.get(f"/calendar/{CALENDAR}/export")
        self.assertNotIn(self.name, exported)
        self.assertNotIn("ATTENDEE", exported)

    def test_promoted_guest_keeps_membership_role_and_tasks_but_no_copy_of_a_share(self):
        self.add_task(self.ann, assignee=self.name)
        self.ken.do(f"PUT /api/v1/calendars/default/shares/{TEAM}", {"right": "read"})
        self.admin.do(f"PATCH /api/v1/groups/{TEAM}", {"readers": [GUEST]})
        guests = self.cloud.feature(JoiningFeature).guests
        self.wait(guests.promote("admin", GUEST, "gina", "http://localhost"))
        group = self.wait(self.cloud.groups.get(TEAM))
        self.assertEqual((group.members, group.readers), (("ann", "bob", "gina"), ("gina",)))
        self.assertIn(
            "mailto:gina@", self.ann.get(f"/calendar/{CALENDAR}/export").replace("\r\n ", "")
        )
        given = self.wait(self.cloud.grants.given("calendars", "ken"))
        self.assertEqual({each.grantee for each in given}, {TEAM})


class NotesTests(GroupCase):
    def setUp(self):
        super().setUp()
        body = EVENT | {"attendees": [{"address": "chair@board.test"}, {"address": GUEST}]}
        self.event = self.ann.do("POST /api/v1/calendars/default/events", body).json["name"]
        self.notes = self.ann.do(f"POST /calendar/default/notes/{self.event}").find(ADDRESS)
        self.action = f"POST /calendar/default/notes-guests/{self.event}"

    def test_page_gives_the_notes_and_mails_each_attendee_once(self):
        page = f"/calendar/default/events/{self.event}"
        self.assertIn("as guests: 0 of 2", self.ann.get(page))
        for _ in range(2):
            self.ann.do(self.action)
        self.world.settle()
        self.assertIn("as guests: 2 of 2", self.ann.get(page))
        links = [
            each for each in self.world.outgoing["chair@board.test"] if "/guest/login?" in each
        ]
        self.assertEqual(len(links), 1)
        self.assertIn("data-document", self.guest.get(f"/file/edit?id={self.notes}"))
        self.ann.do(self.action, withdraw="yes")
        self.assertNotIn("data-document", self.guest.get(f"/file/edit?id={self.notes}"))

    def test_older_copy_of_the_event_does_not_bring_withdrawn_notes_back(self):
        self.ann.do(self.action)
        view = self.wait(self.cloud.calendars.as_owner("ann"))
        item = self.wait(view.get(self.event))
        self.ann.do(self.action, withdraw="yes")
        view = self.wait(self.cloud.calendars.as_owner("ann"))
        self.wait(view.write([view.as_put(item.name, item.content, item.notes, b"")]))
        self.assertNotIn("data-document", self.guest.get(f"/file/edit?id={self.notes}"))
        self.ann.do(self.action)
        self.assertIn("data-document", self.guest.get(f"/file/edit?id={self.notes}"))

    def test_promoted_guest_keeps_the_notes_until_they_are_withdrawn(self):
        self.ann.do(self.action)
        guests = self.cloud.feature(JoiningFeature).guests
        self.wait(guests.promote("admin", GUEST, "gina", "http://localhost"))
        self.admin.do("PUT /api/v1/users/gina/password", {"password": PASSWORD})
        self.world.log_in("gina", "gina")
        gina, notes = self.world.clients["gina"], f"/file/edit?id={self.notes}"
        self.assertIn("data-document", gina.get(notes))
        self.ann.do(self.action)
        self.assertIn("data-document", gina.get(notes))
        self.assertEqual(self.admin.ask(f"GET /api/v1/guests/{GUEST}").status, 404)
        self.ann.do(self.action, withdraw="yes")
        self.assertNotIn("data-document", gina.get(notes))

    def test_a_promotion_passes_on_only_that_guests_notes_also_in_a_group(self):
        body = EVENT | {"attendees": [{"address": "chair@board.test"}, {"address": GUEST}]}
        name = self.ann.do(f"POST /api/v1/calendars/{CALENDAR}/events", body).json["name"]
        notes = self.ann.do(f"POST /calendar/{CALENDAR}/notes/{name}").find(ADDRESS)
        self.ann.do(f"POST /calendar/{CALENDAR}/notes-guests/{name}")
        guests = self.cloud.feature(JoiningFeature).guests
        self.wait(guests.promote("admin", "chair@board.test", "gina", "http://localhost"))
        self.admin.do("PUT /api/v1/users/gina/password", {"password": PASSWORD})
        self.world.log_in("gina", "gina")
        for client in (self.guest, self.world.clients["gina"]):
            self.assertIn("data-document", client.get(f"/file/edit?id={notes}"))

    def test_a_removed_guest_is_invited_again(self):
        self.ann.do(self.action)
        self.wait(self.cloud.feature(JoiningFeature).guests.remove("admin", "chair@board.test"))
        self.ann.do(self.action)
        self.assertIsNotNone(self.wait(self.cloud.guests.find("chair@board.test")))

    def test_open_editors_hear_of_a_withdrawal(self):
        async def note(_, audience):
            changed.append(audience)

        self.ann.do(self.action)
        changed = []
        self.patch(type(self.cloud.offered(SharedDocuments)), "audience_changed", note)
        self.ann.do(self.action, withdraw="yes")
        self.assertEqual(len(changed), 1)

    def test_giving_the_notes_does_not_undo_a_simultaneous_change_of_the_event(self):
        async def change_event(*arguments):
            view = await self.cloud.calendars.as_owner("ann")
            item = await view.get(self.event)
            changed = CalendarObject(item.content.data.replace(b"Board", b"Bored"))
            await view.write([view.as_put(item.name, changed, item.notes, b"")])
            return await invite(*arguments)

        invite = notes_guests.invite_addresses
        self.patch(notes_guests, "invite_addresses", change_event)
        self.assertFalse(self.ann.ask(self.action).is_ok)
        self.assertIn("Bored", self.ann.get(f"/calendar/default/events/{self.event}"))

    def test_the_rule_for_adding_guests_applies(self):
        self.admin.do("POST /admin/guests/mode", guests="administrators")
        self.assertIn(
            "Only an administrator can add chair@board.test", self.ann.ask(self.action).body
        )
        self.assertNotIn("data-document", self.guest.get(f"/file/edit?id={self.notes}"))

    def test_the_number_of_outside_attendees_is_limited(self):
        for limit, is_ok in ((1, False), (2, True)):
            self.patch(notes_guests, "MAX_NOTES_GUESTS", limit)
            self.assertEqual(self.ann.ask(self.action).is_ok, is_ok)

    def test_an_attendee_cannot_give_the_notes_and_an_event_needs_some(self):
        body = EVENT | {"attendees": [{"address": "bob@penncloud"}, {"address": GUEST}]}
        name = self.ann.do("POST /api/v1/calendars/default/events", body).json["name"]
        action = f"POST /calendar/default/notes-guests/{name}"
        self.assertIn("has no notes", self.ann.ask(action).body)
        self.ann.do(f"POST /calendar/default/notes/{name}")
        self.world.settle()
        view = self.wait(self.cloud.calendars.as_owner("bob"))
        [copy] = self.wait(collect(view.of_kind("VEVENT", UTC)))
        answer = self.bob.ask(f"POST /calendar/default/notes-guests/{copy.name}")
        self.assertEqual(answer.status, 403)
