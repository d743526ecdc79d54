"""What a restore does with each difference in a public link of any feature."""

from functools import partial

from attrs import evolve
from msgspec.structs import replace

from penncloud.services.base.access_rules import Difference
from penncloud.services.calendars.access_rules import ACCESS_RULES as CALENDAR_RULES
from penncloud.services.calendars.booking.rows import OWNER_ROWS, PAGES, Booking, BookingPage
from penncloud.services.calendars.booking.settings import BookingSettings
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.links import LINK, CalendarLink, with_link
from penncloud.services.collections.cells import COLLECTIONS, TRASHED_COLLECTIONS
from penncloud.services.collections.collections import Collection
from penncloud.services.files.shares.links import LINKS, Link
from penncloud.services.files.tree.cells import NODES, Node
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.forms.questions import Design
from penncloud.services.forms.rows import FORM, FORM_ROWS, TRASHED, Form, TrashedForm
from penncloud.services.identity.links.access_rules import LinkRestore
from tests.services.backups.carry_case import CarryCase
from tests.services.identity.link_case import POSTER_LINK, PosterLink, poster


class UploadLink(PosterLink, frozen=True):
    def has_same_use(self, other):
        return False


class LinkRestoreTests(CarryCase):
    def restore(self, saved, present):
        async def find(table, owner, key):
            return saved if table is self.saved else present

        return LinkRestore(POSTER_LINK, find, "the poster")

    def link(self, saved, present, **choices):
        comparison = self.comparison(**choices)
        link = self.do(self.restore(saved, present).link(comparison, saved))
        return link, [each.subject for each in comparison.consequences]

    def test_limits_of_both_stay(self):
        saved = poster(item_id="0123456789", can_edit=True, expires=5)
        present = poster(password_hash="hash", is_paused=True)
        self.assertEqual(
            self.link(saved, present), (replace(present.link, expires=5), ["ada/01234567"])
        )
        self.assertEqual(self.link(saved, present, reopened={"link"})[0], saved.link)
        self.assertEqual(self.link(poster(), poster(can_edit=True)), (poster().link, []))

    def test_revoked_or_replaced_link_stays_revoked(self):
        for present in (None, poster(token="1")):
            self.assertEqual(self.link(poster(), present), (None, ["ada/a"]))
        self.assertEqual(self.link(poster("eve"), None), (poster().link, []))

    def test_link_with_another_password_or_use_ends(self):
        saved, present = poster(password_hash="old"), poster(password_hash="new")
        self.assertIsNone(self.link(saved, present)[0])
        self.assertEqual(self.link(saved, present, trusts_new_secrets=True)[0], present.link)
        self.assertEqual(self.link(saved, poster())[0], saved.link)
        self.assertIsNone(
            self.link(evolve(poster(), link=UploadLink(token="0" * 32, created=0)), poster())[0]
        )

    def test_link_that_was_trashed_since_needs_its_entry(self):
        trashed = poster(is_trashed=True)
        self.assertIsNone(self.link(poster(), trashed)[0])
        self.assertEqual(self.link(trashed, trashed)[0], trashed.link)
        self.do(POSTER_LINK.enlist(self.present, trashed))
        self.assertEqual(self.link(poster(), trashed)[0], trashed.link)

    def test_entry_stays_removed_only_if_the_item_is_in_both_trashes(self):
        def entry(saved, present, present_entry=None, **choices):
            cell = Difference(self.comparison(**choices), "", "ada key", 1, present_entry)
            return self.do(self.restore(saved, present).index_rule.carry(cell))

        trashed = poster(is_trashed=True)
        self.assertIsNone(entry(trashed, trashed))
        self.assertEqual(
            [entry(trashed, trashed, 2), entry(trashed, trashed, reopened={"link"})], [1, 1]
        )
        for other in (None, poster()):
            self.assertEqual([entry(other, trashed), entry(trashed, other)], [1, 1])


class FeatureTests(CarryCase):
    """Each feature finds the present version of the same link, and no other."""

    def test_file(self):
        link = partial(self.carry, FILE_ROWS, "link/TOKEN", key="token")
        saved = Link("id", created=0, can_edit=True, label="Plan")
        self.assertKeepsClosed(link, saved, None, None, "link")
        self.assertEqual(
            self.text, "The public link to the item “Plan” of ada stays revoked. [link:ada/toke]"
        )
        self.do(
            FILE_ROWS.open(self.present, "ada").put(LINKS["token"], replace(saved, can_edit=False))
        )
        limited = replace(saved, token="token", can_edit=False)
        self.assertKeepsClosed(link, saved, None, limited, "link")

    def test_items_are_named_from_the_backup(self):
        self.do(FILE_ROWS.open(self.saved, "ada").put(NODES["id"], Node("", "Notes")))
        for entry_id, name in ("id", "Notes"), ("other", "files"):
            self.carry(FILE_ROWS, "link/TOKEN", Link(entry_id, created=0), None)
            self.assertIn(f"“{name}”", self.text)
        for name in "ab":
            self.do(
                CALENDAR_ROWS.open(self.saved, "ada").put(
                    COLLECTIONS[name], Collection(name, name.upper())
                )
            )
        [namer] = [each.name_item for each in CALENDAR_RULES if each.name_item]
        self.assertEqual(self.do(namer(self.comparison(), "ada", "b")), "B")

    def test_calendar(self):
        def calendar(token, right="read"):
            return Collection(
                "id", properties=with_link({}, CalendarLink(token=token, created=0, right=right))
            )

        row = CALENDAR_ROWS.open(self.present, "ada")
        self.do(
            row.mutate(
                [COLLECTIONS["a"].put(Collection("a")), COLLECTIONS["b"].put(calendar("other"))]
            )
        )
        for pattern, columns in (
            ("collection/NAME", COLLECTIONS),
            ("trashed-collection/ID", TRASHED_COLLECTIONS),
        ):
            carry = partial(self.carry, CALENDAR_ROWS, pattern)
            self.assertEqual(carry(Collection("id"), None), (Collection("id"), ""))
            self.assertKeepsClosed(carry, calendar("t"), None, Collection("id"), "link")
            self.do(row.put(columns["id"], calendar("t", "busy")))
            self.assertKeepsClosed(carry, calendar("t"), None, calendar("t", "busy"), "link")
            unchanged = Collection("id", properties={LINK: "t"})
            self.assertEqual(carry(unchanged, None), (unchanged, ""))
            self.do(row.delete(columns["id"]))

    def test_booking_page(self):
        def page(secret):
            return BookingPage(
                id="id",
                owner="ada",
                calendar="",
                settings=BookingSettings(title="Talk", time_zone="UTC", hours=()),
                secret=secret,
            )

        self.do(
            OWNER_ROWS.open(self.present, "ada").put(PAGES, [page(""), page("new"), page("kept")])
        )
        pages = partial(self.carry, OWNER_ROWS, "pages")
        saved = [page(""), page("kept"), page("revoked")]
        self.assertKeepsClosed(pages, saved, None, [page(""), page("kept"), page("")], "link")

    def test_link_to_a_booking(self):
        booking = partial(self.carry, CALENDAR_ROWS, "booking/ID", key="0123456789")
        texts = dict.fromkeys(("page", "title", "uid", "host", "visitor", "time_zone"), "")
        saved = Booking(**texts, review_s=0)
        ended = replace(saved, is_link_ended=True)
        self.assertEqual(
            [booking(saved, x) for x in (None, replace(saved, review_s=1))], [(saved, "")] * 2
        )
        self.assertKeepsClosed(booking, saved, ended, ended, "link")
        self.assertIn("[link:ada/01234567]", self.text)

    def test_form(self):
        saved = Form(
            "id",
            "ada",
            "form",
            Design("Poll", is_public=True, shows_results=True),
            1,
            link_secret="s",
        )
        closed = replace(saved, design=replace(saved.design, shows_results=False), is_closed=True)
        row, form = (
            FORM_ROWS.open(self.present, "id"),
            partial(self.carry, FORM_ROWS, "form", owner="id"),
        )
        self.assertKeepsClosed(form, saved, None, saved.with_link(None), "link")
        self.do(row.put(FORM, closed))
        self.assertKeepsClosed(form, saved, None, closed, "form form")
        self.assertIn("The results of the form “Poll” of ada stay hidden.", self.text)
        of_deleted = replace(saved, owner="eve").with_link(None)
        self.assertEqual(form(of_deleted, None), (of_deleted, ""))
        self.do(row.mutate([FORM.delete(), TRASHED.put(TrashedForm(closed, 0, 0))]))
        self.assertKeepsClosed(form, saved, None, closed.with_link(None), "form form link")
        trashed = partial(self.carry, FORM_ROWS, "trashed", owner="id")
        self.assertKeepsClosed(
            trashed, TrashedForm(saved, 0, 0), None, TrashedForm(closed, 0, 0), "form form"
        )
