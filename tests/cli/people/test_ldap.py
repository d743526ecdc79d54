"""`penncloud ldap`."""

import contextlib
import io
import json

from penncloud.services.forms.feature import FormsFeature
from penncloud.store.table import Unavailable
from tests.harness.memory_connector import MemoryConnector
from tests.services.ldap.server import DirectoryCase


class SyncTests(DirectoryCase):
    async def test_a_failing_preview_does_not_stop_the_sync(self):
        async def of_lost_tablet(feature, action):
            raise Unavailable("no primary")
            yield

        crowd = list(map(self.directory.person, "cdefgh"))
        await self.sync()
        self.directory.remove(*crowd)
        self.patch(FormsFeature, "consequences", of_lost_tablet)
        connector = MemoryConnector(self.cloud, finish=lambda coroutine: coroutine)
        output = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(io.StringIO()):
            code = await connector.call("ldap", "sync", "--accept-losses", "--json")
        self.assertEqual((code, await self.enabled()), (0, ["ada", "bob"]))
        consequences = json.loads(output.getvalue())["preview"]["consequences"]
        self.assertEqual([each["effect"] for each in consequences], [*["loss"] * 6, "unknown"])
        self.assertIn("no primary", consequences[-1]["text"])

    async def test_a_narrower_filter_waits_for_a_confirmation_as_in_the_console(self):
        for number in range(14):
            self.directory.person(f"user{number}", cn="in" if number < 8 else "out")
        await self.sync()
        connector = MemoryConnector(self.cloud, finish=lambda coroutine: coroutine)
        for options, expected in (((), (1, 16)), (("--accept-losses",), (0, 8))):
            with (
                contextlib.redirect_stdout(io.StringIO()),
                contextlib.redirect_stderr(io.StringIO()),
            ):
                code = await connector.call("ldap", "set", "--user-filter=(cn=in)", *options)
            self.assertEqual((code, len(await self.enabled())), expected)
