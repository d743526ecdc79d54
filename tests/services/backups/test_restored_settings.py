"""A restore reopens neither applications nor the settings of the cloud."""

from msgspec.structs import replace

from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.applications.settings import ClientSettings
from penncloud.services.base.edits import NO_BASE
from tests.services.backups.rule_case import RuleCase

WIKI = ClientSettings("Wiki", ("https://a.test/", "https://b.test/"))


class ApplicationTests(RuleCase):
    def setUp(self):
        super().setUp()
        self.clients = self.cloud.feature(ApplicationsFeature).clients
        for name in ("lab", "office"):
            self.wait(self.cloud.groups.create(name))
        self.wiki = self.wait(self.clients.add("root", WIKI, []))[0].id

    def change(self, groups=(), **settings):
        self.wait(
            self.clients.change("root", self.wiki, replace(WIKI, **settings), groups, NO_BASE)
        )

    def client(self):
        return self.wait(self.clients.find(self.wiki))

    def test_guests_get_in_only_if_both_versions_admit_them(self):
        for saved in (True, False):
            for present in (True, False):
                self.change(allows_guests=saved)
                self.back_up()
                self.change(allows_guests=present)
                self.restore()
                self.assertEqual(self.client().settings.allows_guests, saved and present)

    def test_the_administrator_can_reopen_it_to_guests(self):
        self.change(allows_guests=True)
        self.back_up()
        self.change()
        self.restore(reopened=[f"application:{self.wiki}"])
        self.assertTrue(self.client().settings.allows_guests)

    def test_users_get_in_only_if_both_versions_admit_them(self):
        everybody = None
        for saved, present, expected in (
            (everybody, ["lab"], ["lab"]),
            (["lab"], everybody, ["lab"]),
            (["lab", "office"], ["office"], ["office"]),
            (["lab"], ["office"], []),
        ):
            self.change(saved or (), allows_all_users=saved is everybody)
            self.back_up()
            self.change(present or (), allows_all_users=present is everybody)
            self.restore()
            self.assertEqual(self.wait(self.clients.group_names(self.client())), expected)
            self.assertFalse(self.client().settings.allows_all_users)

    def test_an_application_without_a_common_redirect_uri_is_removed(self):
        self.back_up()
        self.change(redirect_uris=("https://c.test/",))
        self.restore()
        self.assertIsNone(self.client())

    def test_the_loss_of_a_later_email_claim_is_reported(self):
        self.back_up()
        self.change(uses_directory_address=True)
        self.assertIn("The email claim of Wiki has changed", str(self.restore()))
        self.assertNotIn("email claim", str(self.restore()))


class CloudSettingsTests(RuleCase):
    def restored_settings(self, saved, present):
        self.wait(self.cloud.settings.change("root", **saved))
        self.back_up()
        self.wait(self.cloud.settings.change("root", **present))
        self.restore()
        return self.wait(self.cloud.settings.stored())

    def test_the_stricter_mode_stays(self):
        for name, stricter, laxer in (
            ("sign_up", "closed", "invitation"),
            ("sign_up", "invitation", None),
            ("sign_up", None, "open"),
            ("guests", "off", "administrators"),
            ("guests", "administrators", "users"),
        ):
            for saved, present in (stricter, laxer), (laxer, stricter):
                found = self.restored_settings({name: saved}, {name: present})
                self.assertEqual(getattr(found, name), stricter, (saved, present))

    def test_invitations_do_not_return_where_the_configuration_has_closed_sign_up(self):
        self.wait(self.cloud.settings.change("root", sign_up="invitation"))
        self.back_up()
        self.wait(self.cloud.settings.change("root", sign_up=None))
        self.assertIn("[setting:sign-up]", str(self.restore(configures_no_sign_up=True)))
        self.assertEqual(self.wait(self.cloud.settings.stored()).sign_up, "closed")

    def test_a_later_quota_does_not_stay_with_a_later_sign_up(self):
        self.back_up()
        self.wait(self.cloud.settings.change("root", sign_up="closed", default_quota_bytes=0))
        self.restore()
        found = self.wait(self.cloud.settings.stored())
        self.assertEqual((found.sign_up, found.default_quota_bytes), ("closed", None))

    def test_a_feature_stays_off_that_the_console_had_enabled_against_the_configuration(self):
        settings, configured = self.cloud.settings, {"forms": False}
        self.wait(settings.switch_parts("root", {"forms": True}, configured, NO_BASE))
        self.back_up()
        self.wait(settings.switch_parts("root", {"forms": False}, configured, NO_BASE))
        self.assertIn("[setting:forms]", str(self.restore()))
        self.wait(settings.stored())
        self.assertEqual(settings.switched_parts, {})
