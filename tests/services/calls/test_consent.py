"""After an upgrade, calls stay off until an administrator turns them on."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.edits import NO_BASE
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import MemoryTable


class ConsentTests(SynchronousTestCase):
    def setUp(self):
        self.cloud = cloud_on(MemoryTable())
        self.wait = self.successResultOf

    def start_frontend(self):
        self.wait(self.cloud.settings.hold_back_calls())

    def assert_calls(self, *, are_on, switch):
        self.wait(self.cloud.settings.stored())
        self.assertEqual(self.cloud.parts.is_on("calls"), are_on)
        self.assertEqual(self.wait(self.cloud.settings.calls_switch()), switch)

    def test_a_new_cloud_has_calls(self):
        self.wait(self.cloud.set_up_if_new())
        self.start_frontend()
        self.assert_calls(are_on=True, switch=None)

    def test_an_older_cloud_opens_no_port_until_it_is_told_to(self):
        settings, configured = self.cloud.settings, self.cloud.parts.configured
        self.wait(settings.switch_parts("admin", {"forms": False}, configured, NO_BASE))
        self.assertIs(self.wait(settings.calls_switch()), False)
        self.start_frontend()
        self.assert_calls(are_on=False, switch=False)
        self.wait(settings.switch_parts("admin", {"calls": True}, configured, NO_BASE))
        self.start_frontend()
        self.assert_calls(are_on=True, switch=None)
        self.assertFalse(self.cloud.parts.is_on("forms"))
