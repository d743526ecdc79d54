"""An open page of a guest stops getting events when the guest's access ends."""

from datetime import UTC, datetime

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.formats.times import end_of_day
from tests.rights.attempts import world
from tests.rights.rows.guests import OTHER_GUEST
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, GUEST
from tests.rights.ways import begin


class GuestStreamTests(SynchronousTestCase):
    def test_each_end_of_the_access_logs_a_stream_out(self):
        for request in (
            "DELETE /api/v1/guests/$guest",
            'POST /api/v1/guests/$guest/promote {"username": "new"}',
            'PATCH /api/v1/guests/$guest {"last_day": "2001-01-01"}',
            'PATCH /api/v1/settings {"guests": "off"}',
        ):
            servers = Servers(world().present)
            stream = begin(servers, world().login(GUEST, OTHER_GUEST, ""), "LIVE notifications")
            stream.skip_received()
            world().send(ADMIN, request, servers=servers)
            self.assertIn("event: logout", stream.finish().body, request)

    def test_a_stream_ends_with_the_last_day_and_not_at_a_later_heartbeat(self):
        for is_set_while_open in (False, True):
            servers = Servers(world().present)
            now, login = servers.cloud.environment.now, world().login(GUEST, OTHER_GUEST, "")
            today = datetime.fromtimestamp(now(), UTC).date()
            midnight = end_of_day(today, UTC)
            limit = f'PATCH /api/v1/guests/$guest {{"last_day": "{today}"}}'
            servers.clock.advance(midnight - now() - 8)
            if not is_set_while_open:
                world().send(ADMIN, limit, servers=servers)
            early, late = (begin(servers, login, "LIVE channels") for _ in range(2))
            if is_set_while_open:
                world().send(ADMIN, limit, servers=servers)
            servers.clock.advance(midnight - now() - 1.5)  # Each `finish` takes a second.
            self.assertNotIn("event: logout", early.finish().body)
            self.assertIn("event: logout", late.finish().body)
