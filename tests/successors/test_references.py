"""Each stored reference reaches the owner of an address, and not the next owner of its name."""

from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.consequences import Action
from penncloud.services.mail.feature import MailFeature
from tests.rights.table import ADMIN, MANAGER, OWNER
from tests.successors.references import RECEIVED, REFERENCES, UNBOUND, fill, names, reaching
from tests.successors.scene import Scene, of_alias, of_group, of_renamed_user, of_user


class ReferenceTests(SynchronousTestCase):
    def assert_not_inherited(self, scene, references):
        scene.sign_up(scene.name)
        self.assertEqual(reaching(scene, references, scene.name), set())

    def test_all_reach_a_user(self):
        scene = of_user()
        references = fill(scene)
        self.assertEqual(reaching(scene, references, "kim"), names(references))

    def test_all_reach_a_group(self):
        scene = of_group()
        references = fill(scene, is_user=False)
        self.assertEqual(reaching(scene, references, "kim"), names(references))

    def test_they_can_mean_the_second_owner_of_a_name(self):
        scene = of_user()
        scene.delete("kim")
        scene.sign_up("kim")
        references = fill(scene)
        self.assertEqual(reaching(scene, references, "kim"), names(references) - UNBOUND)
        scene.delete("kim")
        self.assert_not_inherited(scene, references)

    def test_after_a_user(self):
        scene = of_user()
        references = fill(scene)
        scene.delete("kim")
        self.assert_not_inherited(scene, references)

    def test_after_a_group(self):
        scene = of_group()
        references = fill(scene, is_user=False)
        scene.delete("board")
        self.assert_not_inherited(scene, references)

    def test_after_an_alias(self):
        scene = of_alias()
        references = fill(scene, is_user=False)
        scene.send(ADMIN, "DELETE /api/v1/aliases/sales")
        self.assert_not_inherited(scene, references)

    def test_after_an_alias_that_has_ended_with_its_user(self):
        scene = of_alias()
        references = fill(scene, is_user=False)
        scene.delete("kim")
        self.assert_not_inherited(scene, references)

    def test_after_a_renamed_user(self):
        scene = of_renamed_user()
        references = fill(scene)
        scene.delete("kim")
        self.assert_not_inherited(scene, references)

    def test_for_a_user_who_is_renamed_to_the_name(self):
        scene = of_group()
        references = fill(scene, is_user=False)
        scene.delete("board")
        scene.sign_up("lee")
        scene.wait(scene.cloud.renaming.rename(ADMIN, "lee", "board"))
        self.assertEqual(reaching(scene, references, "lee"), set())

    def test_after_a_room(self):
        scene = Scene("room+hall", "")
        rooms = scene.cloud.scheduling.rooms
        scene.wait(rooms.put(ADMIN, "hall"))
        [reference] = [each for each in REFERENCES if each.name == "attendee"]
        reference.make(scene)
        scene.wait(rooms.delete(ADMIN, "hall", with_bookings=True))
        scene.sign_up("room")
        self.assertEqual(reaching(scene, [reference], "room"), set())

    def test_safety_does_not_depend_on_the_clean_up(self):
        scene = of_user()
        references = fill(scene)

        async def do_nothing(*_, **__):
            pass

        self.patch(type(scene.cloud.feature(MailFeature).dependents), "end", do_nothing)
        scene.delete("kim")
        self.assert_not_inherited(scene, references)


class SuccessionTests(SynchronousTestCase):
    def test_a_transfer_hands_over_the_mail_but_no_password(self):
        scene = of_user()
        references = [each for each in fill(scene) if each.preview or each.name == "attendee"]
        scene.sign_up("lee")
        scene.delete("kim", "lee")
        self.assertEqual(
            reaching(scene, references, "lee"), names(references) - {"recovery address"}
        )

    def test_a_recovery_address_ends_as_soon_as_its_alias_is_transferred(self):
        scene = of_alias()
        references = [each for each in fill(scene, is_user=False) if each.told == "reader"]
        scene.sign_up("lee")
        scene.wait(scene.cloud.deletions.start("kim", "lee", actor=ADMIN))
        scene.wait(scene.cloud.deletions.complete("kim"))
        self.assertEqual(reaching(scene, references, "lee"), set())

    def test_an_alias_can_be_given_to_a_successor(self):
        scene = of_alias()
        on_their_way = "queued mail", "waiting invitation"
        references = [each for each in fill(scene, is_user=False) if each.name not in on_their_way]
        scene.send(ADMIN, "DELETE /api/v1/aliases/sales")
        scene.sign_up("lee")
        scene.wait(scene.cloud.mail.aliases.put("sales", ["lee"]))
        self.assertEqual(reaching(scene, references, "lee"), names(references))

    def test_an_organizer_can_invite_the_next_owner(self):
        scene = of_user()
        [reference] = [each for each in fill(scene) if each.name == "attendee"]
        scene.delete("kim")
        scene.sign_up("kim")
        scene.send(OWNER, 'PATCH /api/v1/calendars/default/events/changed.ics {"attendees": []}')
        self.assertEqual(reaching(scene, [reference], "kim"), {"attendee"})


class AnnouncementTests(SynchronousTestCase):
    def check(self, scene, action):
        references = fill(scene, is_user=False)
        preview = scene.wait(scene.cloud.previews.of(action, actor=ADMIN))
        kinds = [
            x.kind
            for x in preview.consequences
            if x.subject == scene.address and x.kind != "address"
        ]
        self.assertEqual(sorted(kinds), sorted(x.preview for x in references if x.preview))
        scene.delete(action.name)
        scene.settle()
        for user in {each.told for each in references} - {""}:
            listed = scene.send(user, "GET /api/v1/notifications").body
            expected = sum(each.told == user for each in references)
            self.assertEqual(listed.count("with this address was deleted"), expected, user)
        self.assertEqual(scene.send(OWNER, "GET /api/v1/mail/forwarding").json["addresses"], [])
        self.assertEqual(scene.wait(scene.cloud.mail.scheduling.count("manager")), 0)
        self.assertEqual(scene.wait(scene.cloud.accounts.get("reader")).recovery_address, "")

    def test_user(self):
        self.check(of_user(), Action("delete", "kim"))

    def test_group(self):
        self.check(of_group(), Action("delete", "board", is_group=True))

    def test_alias_of_a_user(self):
        self.check(of_alias(), Action("delete", "kim"))

    def test_the_organizers_of_a_group_s_meetings(self):
        scene = of_group()
        fill(scene, is_user=False)
        action = Action("delete", "board", is_group=True)
        preview = scene.wait(scene.cloud.previews.of(action, actor=ADMIN))
        meetings = {each.subject for each in preview.consequences if each.kind == "meeting"}
        self.assertEqual(meetings, {"changed", "split", "undone"})
        scene.delete("board")
        listed = scene.send(OWNER, "GET /api/v1/notifications").body
        self.assertEqual(listed.count("The group board was deleted"), 3)

    def test_the_preview_lists_assigned_tasks(self):
        scene = of_user()
        scene.wait(scene.cloud.groups.add("lab", "kim"))
        scene.send(MANAGER, "POST /calendar/tasks calendar=lab~default&title=Dust&assignee=kim")
        preview = scene.wait(scene.cloud.previews.of(Action("delete", "kim"), actor=ADMIN))
        self.assertEqual([x.subject for x in preview.consequences if x.kind == "task"], ["lab"])

    def test_a_forward_to_a_deleted_alias_ends_with_the_next_message(self):
        scene = of_alias()
        scene.send(
            OWNER, 'PUT /api/v1/mail/forwarding {"addresses": ["sales"], "keep_copy": false}'
        )
        scene.send(ADMIN, "DELETE /api/v1/aliases/sales")
        scene.watch()
        scene.receive(OWNER)
        self.assertTrue(any(x.startswith(RECEIVED[0]) for x in scene.written_for(OWNER)))
        listed = scene.send(OWNER, "GET /api/v1/notifications").body
        self.assertIn("no longer forwarded to sales@penncloud", listed)
