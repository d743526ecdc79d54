"""A user's choices for all calendars."""

import json

from twisted.trial.unittest import TestCase

from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.preferences import set_preferences
from tests.services.files.case import FilesWorld
from tests.web.api.case import PASSWORD


class ExportTests(TestCase):
    async def test_the_export_has_them_once_they_are_chosen(self):
        cloud = FilesWorld().cloud
        await cloud.accounts.create("ann", PASSWORD)
        export = cloud.feature(CalendarsFeature).export
        self.assertEqual([each async for each in export("ann")], [])
        await set_preferences(cloud.calendars, "ann", {"reminder_minutes": 15, "work_days": (0, 2)})
        [file] = [each async for each in export("ann")]
        self.assertEqual(
            json.loads(b"".join([each async for each in file.content])),
            {
                "reminder_minutes": 15,
                "work_start": "09:00:00",
                "work_end": "17:00:00",
                "work_days": [0, 2],
            },
        )
