"""Who may enter the room of a call, and who waits in its lobby."""

from penncloud.services.base.edits import NO_BASE
from penncloud.services.calls.rooms import NoSuchRoom, Rooms
from tests.services.identity.identity_case import IdentityCase

GUEST = "_0123456789ab"


class RoomTests(IdentityCase):
    def setUp(self):
        super().setUp()
        self.rooms = Rooms(self.cloud)

    def test_with_a_link_only_users_pass_the_lobby(self):
        name = self.do(self.rooms.create("ann")).name
        found = [self.do(self.rooms.open(user, name)).user for user in ("bob", GUEST, "")]
        self.assertEqual(found, ["bob", "", ""])
        for forged in (name[:-1], name[2:]):
            self.refused(NoSuchRoom, self.rooms.open("bob", forged))

    def test_the_room_of_a_channel_needs_a_user_and_the_chat(self):
        id_ = self.do(self.cloud.chat.channels.create("ann", "lab")).channel.id
        room = f"c-{id_}"
        self.assertEqual(self.do(self.rooms.open("ann", room)).channel.id, id_)
        for user, name in (("", room), (GUEST, room), ("ann", id_)):
            self.refused(NoSuchRoom, self.rooms.open(user, name))
        configured = self.cloud.parts.configured
        self.do(self.cloud.settings.switch_parts("admin", {"chat": False}, configured, NO_BASE))
        self.refused(NoSuchRoom, self.rooms.open("ann", room))
