"""Moving a meeting to the calendar of another owner."""

from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.ical.fields import EventFields
from tests.services.calendars.invitations import TrashCase, vevent


class MoveTests(TrashCase):
    async def test_it_moves_once_the_attendees_are_removed(self):
        item = await self.put("ada", vevent(*self.people("ada", "ada", "bob")))
        view, editor = await self.calendars.open("ada"), self.feature.editor
        [lab] = [each for each in await self.calendars.of("ada") if each.owner == "lab"]
        with self.assertRaisesRegex(NotAllowed, "with attendees"):
            await editor.update(view, item.name, EventFields(), target=lab)
        await editor.update(view, item.name, EventFields(attendees=[]))
        moved = await editor.update(view, item.name, EventFields(), target=lab)
        self.assertIsNone(moved.content.main.get("ORGANIZER"))
        self.assertEqual(await self.times("ada", lab.key), [(8, 9)])
        self.assertEqual(await self.times("ada") + await self.times("bob"), [])
