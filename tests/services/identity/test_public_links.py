"""The same scenarios for the public links of files, calendars, forms and booking pages."""

from datetime import UTC, datetime, timedelta

from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import translate
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.migrations import DataVersion, UpgradePending
from penncloud.services.base.records import UNKNOWN
from penncloud.services.base.rights import Edit
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.booking.pages import NoSuchBookingPage
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.links import CalendarLink, link_of, with_link
from penncloud.services.calendars.view import LINK
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.shares.shares import CannotShare
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.waiting_edits import EditorLogs
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.forms import NoSuchForm
from penncloud.services.forms.questions import Design
from penncloud.services.identity.links.administration import UnknownLink
from penncloud.services.identity.links.limits import Limits
from penncloud.services.identity.links.sources import PublicLinks
from penncloud.store.table import Conflict
from tests.rights.world import PASSWORD
from tests.services.backups.rule_case import RuleCase

_DAY_S = 86_400


class Scenarios:
    """ada has made a link for `lab`, which she manages with bob and cy.

    A subclass has `kind`, `missing`, and the coroutines `create`, `open`, `save` and `revoke`.
    """

    def setUp(self):
        super().setUp()
        self.wait(self.cloud.accounts.create("cy", PASSWORD))
        people = ["ada", "bob", "cy"]
        self.wait(self.cloud.groups.create("lab", members=people))
        self.change_group(managers=people, has_calendar=True, has_folder=True)
        self.wait(self.create("ada"))
        self.url = self.listed().address
        self.token = self.url.rpartition("/")[2]

    def change_group(self, **changes):
        self.wait(self.cloud.groups.update("lab", **changes))

    def leave(self, user):
        self.wait(self.cloud.groups.remove("lab", user))

    def links(self):
        return self.wait(self.cloud.link_admin.following("", 9))

    def listed(self):
        (link,) = self.links()
        return link

    def source(self):
        offered = (x for feature in self.cloud.features for x in feature.offers())
        return next(x for x in offered if isinstance(x, PublicLinks) and x.kind.name == self.kind)

    def works(self):
        try:
            return bool(self.wait(self.open()))
        except self.missing:
            return False

    def assert_state(self, state):
        self.assertEqual((self.listed().state, self.works()), (state, state == "active"))

    def day(self, days):
        today = datetime.fromtimestamp(self.cloud.environment.now(), UTC).date()
        return today + timedelta(days=days)

    def audited(self):
        entries = self.wait(self.cloud.audit.page()).entries
        return [(x.actor, x.action) for x in reversed(entries) if x.action.endswith("link")]

    def test_a_new_link_works_and_is_listed(self):
        link = self.listed()
        self.assertEqual((link.kind, link.owner, link.creator), (self.kind, "lab", "ada"))
        self.assert_state("active")
        for text in (link.id, f"https://cloud.example{self.url}"):
            self.assertEqual(self.wait(self.cloud.link_admin.find(text)), link)
        self.assertEqual(self.wait(self.cloud.link_admin.following(link.position, 9)), [])
        self.assertEqual(self.wait(self.cloud.link_admin.following("", 9, "ada")), [])

    def test_a_wrong_token_opens_nothing(self):
        self.token = self.token[:-1] + ("1" if self.token.endswith("0") else "0")
        self.assertFalse(self.works())

    def test_an_administrator_finds_nothing_with_a_wrong_token(self):
        wrong = self.url[:-1] + ("1" if self.url.endswith("0") else "0")
        for text in (wrong, "nonsense"):
            self.assertRaises(UnknownLink, self.wait, self.cloud.link_admin.find(text))

    def test_a_pause_does_not_overwrite_a_change_since_the_link_was_read(self):
        (old,) = self.wait(self.source().owned_by("lab"))
        self.wait(self.save("ada", last_day=self.day(1)))
        paused = replace(old.link, is_paused=True)
        self.assertRaises(Conflict, self.wait, self.source().store(old, paused))
        self.assert_state("active")
        (new,) = self.wait(self.source().owned_by("lab"))
        self.wait(self.source().store(new, replace(new.link, is_paused=True)))
        self.assert_state("paused")

    def test_a_manager_revokes_it(self):
        self.wait(self.revoke("bob"))
        self.assertEqual((self.works(), self.links()), (False, []))

    def test_an_administrator_revokes_it(self):
        self.wait(self.cloud.link_admin.revoke("root", self.url))
        self.assertEqual((self.works(), self.links()), (False, []))
        self.assertEqual(self.audited(), [("ada", "create link"), ("root", "revoke link")])

    def test_it_expires_after_its_last_day(self):
        self.wait(self.save("ada", last_day=self.day(1)))
        self.assertEqual(self.listed().last_day, self.day(1))
        self.servers.clock.advance(_DAY_S)
        self.assert_state("active")
        self.servers.clock.advance(_DAY_S)
        self.assert_state("expired")
        self.wait(self.save("ada", last_day=None))
        self.assert_state("active")

    def test_a_last_day_in_the_past_is_refused(self):
        with self.assertRaises(PennCloudError):
            self.wait(self.save("ada", last_day=self.day(-1)))
        self.assertIsNone(self.listed().last_day)

    def test_it_is_suspended_when_its_creator_leaves_until_it_is_taken_over(self):
        self.leave("ada")
        self.assert_state("suspended")
        self.wait(self.save("bob"))
        self.assert_state("active")
        self.assertEqual((self.listed().address, self.listed().creator), (self.url, "bob"))
        self.leave("bob")
        self.assert_state("suspended")

    def test_it_is_suspended_while_its_creator_is_disabled_or_only_reads(self):
        for is_enabled, state in ((False, "suspended"), (True, "active")):
            self.wait(self.cloud.accounts.set_enabled("ada", is_enabled))
            self.assert_state(state)
        self.change_group(readers=["ada"])
        self.assert_state("suspended")

    def test_it_also_depends_on_who_has_widened_it_but_not_on_who_has_limited_it(self):
        self.wait(self.save("cy", last_day=self.day(1)))
        self.wait(self.save("bob", last_day=self.day(2)))
        self.leave("cy")
        self.assert_state("active")
        self.leave("bob")
        self.assert_state("suspended")
        self.wait(self.save("ada"))
        self.assert_state("active")

    def test_a_revocation_pauses_it_and_it_then_depends_on_who_has_resumed_it(self):
        given = self.cloud.given_access
        self.assertEqual([self.wait(given.pause(x, ())) for x in ("bob", "ada")], [0, 1])
        self.wait(self.save("bob"))
        self.assert_state("paused")
        self.wait(given.resume("bob", [each.id for each in self.wait(given.paused("bob"))]))
        self.assert_state("active")
        self.leave("bob")
        self.assert_state("suspended")

    def test_a_revocation_finds_it_after_earlier_ones_have_found_nothing(self):
        def pause():
            return self.wait(self.cloud.given_access.pause("cy", ()))

        self.wait(self.revoke("ada"))
        self.assertEqual([pause() for _ in range(3)], [0, 0, 0])
        self.wait(self.create("cy"))
        self.leave("cy")
        self.assertEqual(pause(), 1)

    def test_a_revocation_notices_a_new_maker(self):
        def pause():
            return self.wait(self.cloud.given_access.pause("cy", ()))

        self.wait(self.save("ada", last_day=self.day(1)))
        self.assertEqual([pause() for _ in range(3)], [0, 0, 0])
        self.wait(self.save("cy", last_day=None))
        self.leave("cy")
        self.assertEqual(pause(), 1)

    def test_a_restore_keeps_it_revoked_unless_it_is_reopened(self):
        self.back_up()
        self.wait(self.revoke("ada"))
        self.assertEqual([each.kind for each in self.restore()], ["link"])
        self.assertEqual((self.works(), self.links()), (False, []))
        self.restore(reopened=["link:lab"])
        self.assert_state("active")

    def test_a_restore_keeps_the_earlier_last_day_and_the_pause(self):
        self.wait(self.save("ada", last_day=self.day(5)))
        self.back_up()
        for days, kept in ((9, 5), (2, 2)):
            self.wait(self.save("ada", last_day=self.day(days)))
            self.restore()
            self.assertEqual(self.listed().last_day, self.day(kept))
        self.wait(self.cloud.given_access.pause("ada", ()))
        self.restore()
        self.assert_state("paused")

    def test_each_change_is_audited_without_the_token(self):
        self.wait(self.save("ada"))
        self.wait(self.save("ada", last_day=self.day(1)))
        self.leave("ada")
        self.wait(self.save("bob"))
        self.wait(self.revoke("cy"))
        actions = "create link", "change link", "take over link", "revoke link"
        self.assertEqual(
            self.audited(), list(zip(("ada", "ada", "bob", "cy"), actions, strict=True))
        )
        self.assertNotIn(self.token[-16:], repr(self.wait(self.cloud.audit.page())))

    def test_it_ends_after_a_stolen_disk(self):
        secrets = (x for feature in self.cloud.features for x in feature.secrets())
        (secret,) = (each for each in secrets if each.name == f"{self.kind}-links")

        async def replace_all():
            for held in [each async for each in secret.find()]:
                await secret.replace(held)

        self.wait(replace_all())
        self.assertEqual((self.works(), self.links()), (False, []))


class PasswordScenarios:
    def test_a_restore_keeps_a_new_password_and_trusts_no_replaced_one(self):
        self.back_up()
        self.wait(self.save("ada", password="first"))
        self.restore()
        self.assertTrue(self.listed().has_password)
        self.back_up()
        self.wait(self.save("ada", password=""))
        self.restore()
        self.assertTrue(self.listed().has_password)
        self.wait(self.save("ada", password="second"))
        self.restore()
        self.assertEqual((self.works(), self.links()), (False, []))

    def test_it_depends_on_who_has_replaced_its_password(self):
        for user in ("cy", "bob"):
            self.wait(self.save(user, password=f"of {user}"))
        self.leave("cy")
        self.assert_state("active")
        self.leave("bob")
        self.assert_state("suspended")


class UpgradeScenarios:
    """For the kinds whose limits the previous release would ignore."""

    def test_a_limit_waits_for_the_finalization_but_a_takeover_does_not(self):
        self.wait(self.cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3)))
        with self.assertRaises(UpgradePending):
            self.wait(self.save("ada", last_day=self.day(1)))
        self.leave("ada")
        self.wait(self.save("bob"))
        self.assert_state("active")
        self.assertIsNone(self.listed().last_day)


class FileTests(Scenarios, PasswordScenarios, RuleCase):
    kind, missing = "file", NoSuchLink

    async def create(self, user):
        folder = await self.cloud.files.home(user).lookup(["lab"])
        await self.cloud.sharing.create_link(
            user, folder, last_day=None, password="", can_upload=False
        )

    def open(self):
        return self.cloud.files.open_link(self.token)

    def save(self, user, **limits):
        return self.cloud.sharing.change_link(user, self.token, **limits)

    def revoke(self, user):
        return self.cloud.sharing.delete_link(user, self.token)

    def test_it_is_not_resumed_while_edits_wait_but_can_be_paused(self):
        async def refuse(*_):
            raise CannotShare("edits wait")

        def store(**changes):
            (item,) = self.wait(self.source().owned_by("lab"))
            self.wait(self.source().store(item, replace(item.link, **changes)))

        self.patch(EditorLogs, "save", refuse)
        store(label="Open")
        store(is_paused=True)
        store(label="Paused")
        self.assertRaises(CannotShare, store, is_paused=False)
        self.assert_state("paused")

    def test_it_is_named_by_its_path(self):
        folder = self.wait(self.cloud.files.home("bob").create_folder(ROOT, "Plans"))
        options = {"last_day": None, "password": "", "can_upload": False}
        self.wait(self.cloud.sharing.create_link("bob", folder, **options))
        (item,) = self.wait(self.source().owned_by("bob"))
        self.assertEqual(item.title, "/Plans")
        expected = f"Public link to “Plans” (/s/{item.link.token[:6]}…)"
        self.assertEqual(translate(self.source().label(item)), expected)


class CalendarTests(Scenarios, UpgradeScenarios, RuleCase):
    kind, missing = "calendar", NoSuchCollection

    async def save(self, user, right="read", **limits):
        view = await self.cloud.calendars.open(user, "lab~default")
        await self.cloud.feature(CalendarsFeature).sharing.set_link(
            view, right, limits=Limits(**limits)
        )

    create = save

    def open(self):
        return self.cloud.feature(CalendarsFeature).sharing.open_link("lab", self.token)

    def revoke(self, user):
        return self.save(user, None)

    def test_a_link_of_an_earlier_release_depends_on_all_managers(self):
        (item,) = self.wait(self.source().owned_by("lab"))
        self.wait(self.source().store(item, replace(item.link, creator=UNKNOWN)))
        for is_enabled, state in ((False, "suspended"), (True, "active")):
            self.wait(self.cloud.accounts.set_enabled("cy", is_enabled))
            self.assert_state(state)
        (given,) = self.wait(self.source().given("lab"))
        self.assertCountEqual(given.makers, ["ada", "bob", "cy"])
        self.leave("cy")
        self.assert_state("suspended")

    def test_it_depends_on_each_of_several_who_have_widened_it(self):
        for days, user in enumerate(("ada", "bob", "cy"), 1):
            self.wait(self.save(user, last_day=self.day(days)))
        (given,) = self.wait(self.source().given("lab"))
        self.assertCountEqual(given.makers, ["ada", "bob", "cy"])

    def test_the_properties_keep_all_of_a_link_and_nothing_of_an_earlier_one(self):
        calendar = self.wait(self.cloud.calendars.open("ada", "lab~default")).collection

        def read(properties):
            return link_of(replace(calendar, properties=properties)).link

        openers = (("bob", 6.0), ("cy", 7.0), ("dee", 8.0))
        link = CalendarLink(token="a", right="busy", creator="ada", created=5.0, opened_by=openers)
        properties = with_link({"color": "red"}, link)
        self.assertEqual((read(properties), properties["color"]), (link, "red"))
        # An earlier release replaces only the token.
        self.assertEqual(read(properties | {LINK: "b"}), CalendarLink(token="b", created=0.0))


class BookingTests(Scenarios, PasswordScenarios, UpgradeScenarios, RuleCase):
    kind, missing = "booking", NoSuchBookingPage

    async def create(self, user):
        self.pages = self.cloud.feature(BookingFeature).pages
        settings = {"title": "Hours", "time_zone": "UTC", "hours": ("09:00-12:00",) * 7}
        self.key = (await self.pages.create(user, "lab~default", settings)).key

    def open(self):
        return self.pages.open_link("lab", self.token)

    def save(self, user, **limits):
        return self.pages.change_link(user, self.key, Limits(**limits))

    def revoke(self, user):
        return self.pages.end_link(user, self.key)


class FormTests(Scenarios, PasswordScenarios, UpgradeScenarios, RuleCase):
    kind, missing = "form", NoSuchForm

    async def create(self, user):
        self.forms = self.cloud.feature(FormsFeature).forms
        access = await self.forms.create(user, Design("Fair", is_public=True), owner="lab")
        self.form_id = access.form.id

    def open(self):
        return self.forms.find(None, self.token, is_unlocked=True)

    async def editing(self, user):
        return (await self.forms.open(user, self.form_id)).require(Edit)

    async def save(self, user, **limits):
        await self.forms.change_link(await self.editing(user), Limits(**limits))

    async def revoke(self, user):
        await self.forms.revise(await self.editing(user), Design("Fair"))

    def test_a_revocation_pauses_it_if_the_user_has_extended_the_deadline(self):
        for user, closes_s in (("bob", 2e9), ("cy", 3e9)):
            design = Design("Fair", is_public=True, closes_s=closes_s)
            self.wait(self.forms.revise(self.wait(self.editing(user)), design))
        paused = [self.wait(self.cloud.given_access.pause(x, ())) for x in ("bob", "cy")]
        self.assertEqual(paused, [0, 1])

    def test_it_is_listed_as_deleted_while_the_form_is_in_the_trash(self):
        trash = self.cloud.feature(FormsFeature).trash()
        self.wait(trash.add(self.wait(self.editing("ada"))))
        self.assert_state("deleted")

    def test_a_revocation_pauses_shown_results_but_no_private_form(self):
        for design in (Design("Private"), Design("Poll", shows_results=True)):
            self.wait(self.forms.create("bob", design))
        self.assertEqual(self.wait(self.source().owned_by("bob")), [])
        self.assertEqual(self.wait(self.cloud.given_access.pause("bob", ())), 1)
        (paused,) = self.wait(self.cloud.given_access.paused("bob"))
        self.assertEqual(translate(paused.label), "Results of the form “Poll”")
        self.wait(self.cloud.given_access.resume("bob", [paused.id]))
        self.assertEqual(self.wait(self.cloud.given_access.paused("bob")), [])

    def test_results_that_were_resumed_are_recent_again(self):
        self.wait(self.forms.create("bob", Design("Poll", shows_results=True)))
        given = self.cloud.given_access
        self.wait(given.pause("bob", ()))
        self.servers.clock.advance(40 * _DAY_S)
        self.wait(given.resume("bob", [each.id for each in self.wait(given.paused("bob"))]))
        self.assertEqual(self.wait(given.pause("bob", ())), 1)

    def test_revoking_it_counts_as_a_change_of_the_design(self):
        before = self.wait(self.editing("ada")).form.revision
        self.wait(self.cloud.link_admin.revoke("root", self.url))
        self.assertEqual(self.wait(self.editing("ada")).form.revision, before + 1)
