"""A restore does not revive the links of visitors' bookings, or those of items in the trash."""

from msgspec.structs import replace

from penncloud.services.base.records import UNKNOWN
from penncloud.services.calendars.booking.rows import BOOKINGS, Booking
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.questions import Design
from penncloud.services.forms.rows import FORM, FORM_ROWS
from tests.services.backups.rule_case import RuleCase
from tests.services.forms.case import NOTE


class BookingTests(RuleCase):
    def test_the_ended_link_of_a_visitor_stays_ended(self):
        texts = dict.fromkeys(("page", "title", "uid", "visitor", "time_zone"), "x")
        saved = Booking(host=UNKNOWN, review_s=1, **texts)
        ended, row = replace(saved, is_link_ended=True), CALENDAR_ROWS.open(self.table, "ada")
        self.assertEqual(self.restored(row, BOOKINGS["1"], saved, ended), ended)


class FormTests(RuleCase):
    def test_the_earlier_deadline_stays(self):
        design = Design(title="Tea", questions=(NOTE,), is_public=True)
        form = self.wait(self.cloud.feature(FormsFeature).forms.create("ada", design)).form
        row = FORM_ROWS.open(self.table, form.id)
        early, late = (replace(form, design=replace(form.design, closes_s=x)) for x in (1.0, 2.0))
        for saved, present in (form, early), (late, early), (early, late):
            self.assertEqual(self.restored(row, FORM, saved, present), early)

    def test_each_revocation_is_reopened_by_its_kind(self):
        design = Design(title="Tea", questions=(NOTE,), is_public=True, shows_results=True)
        form = self.wait(self.cloud.feature(FormsFeature).forms.create("ada", design)).form
        row = FORM_ROWS.open(self.table, form.id)
        closed = replace(form, design=replace(design, shows_results=False), is_closed=True)
        unlinked, present = (replace(x.with_link(None), is_paused=True) for x in (form, closed))
        for reopened, expected in (([], present), (["form:ada"], unlinked), (["link:ada"], closed)):
            self.assertEqual(self.restored(row, FORM, form, present, reopened=reopened), expected)


class TrashTests(RuleCase):
    def revoke_and_restore(self, feature):
        """Check that the owner cannot get a link back that an administrator has revoked in the trash."""
        (link,) = self.wait(self.cloud.link_admin.following("", 9))
        self.wait(self.cloud.link_admin.revoke("root", link.id))
        (revoked,) = self.restore()
        self.assertIn("stays revoked", revoked.text)
        for item in self.wait(feature.trash().items("ada", 9, None)):
            self.wait(feature.trash().restore("ada", item.key, ["link"]))
        self.assertEqual(self.wait(self.cloud.link_admin.following("", 9)), [])

    def new_form(self):
        self.forms = self.cloud.feature(FormsFeature)
        design = Design(title="Tea", questions=(NOTE,), is_public=True)
        return self.wait(self.forms.forms.create("ada", design))

    def test_a_calendar_in_the_trash_of_the_backup(self):
        feature = self.cloud.feature(CalendarsFeature)
        view = self.wait(feature.calendars.create("ada", "Work", name="work"))
        self.wait(feature.sharing.set_link(view, "read"))
        self.wait(feature.calendars.delete(self.wait(feature.calendars.open("ada", "work"))))
        self.back_up()
        self.revoke_and_restore(feature)

    def test_a_form_in_the_trash_of_the_backup(self):
        access = self.new_form()
        self.wait(self.forms.trash().add(access))
        self.back_up()
        self.revoke_and_restore(self.forms)

    def test_a_form_that_was_deleted_after_the_backup(self):
        access = self.new_form()
        self.back_up()
        self.wait(self.forms.trash().add(access))
        self.revoke_and_restore(self.forms)
