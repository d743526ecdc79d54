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

    def assert_calls(self, *, are_on):
        self.wait(self.cloud.settings.stored())
        self.assertEqual(self.cloud.parts.is_on("calls"), are_on)
        self.assertEqual(self.wait(self.cloud.settings.may_relay_calls([])), are_on)

    def test_a_new_cloud_has_calls_unless_its_configuration_disables_them(self):
        self.wait(self.cloud.set_up_if_new())
        self.start_frontend()
        self.assert_calls(are_on=True)
        self.assertFalse(self.wait(self.cloud.settings.may_relay_calls(["calls"])))

    def test_an_older_cloud_opens_no_port_until_it_is_told_to(self):
        settings, configured = self.cloud.settings, self.cloud.parts.configured
        self.wait(settings.switch_parts("admin", {"forms": False}, configured, NO_BASE))
        self.assertFalse(self.wait(settings.may_relay_calls([])))
        self.start_frontend()
        self.assert_calls(are_on=False)
        self.wait(settings.switch_parts("admin", {"calls": True}, configured, NO_BASE))
        self.start_frontend()
        self.assert_calls(are_on=True)
        self.assertFalse(self.cloud.parts.is_on("forms"))
