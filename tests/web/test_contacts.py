"""Contacts through the pages and the API."""

import base64
import re
from datetime import UTC, datetime
from io import BytesIO
from zipfile import ZipFile

from PIL import Image

from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.base.trash import KEPT_S
from penncloud.services.collections.collections import UnknownToken
from penncloud.services.contacts.feature import ContactsFeature
from tests.harness.costs import CostCase
from tests.harness.jobs import run_due_jobs
from tests.services.contacts.cards import card
from tests.web.api.case import basic
from tests.web.contacts_case import BOOK, ContactsCase

KIM = card("UID:kim", "FN:Kim Lee", "N:Lee;Kim;;;", "EMAIL:kim@example.org", "X-OWN;A=1:kept")
TEAM = card(
    "UID:t", "FN:Team", "X-ADDRESSBOOKSERVER-KIND:group", "X-ADDRESSBOOKSERVER-MEMBER:urn:uuid:kim"
)


class ContactTests(ContactsCase):
    async def test_bytes_of_an_app_are_kept(self):
        data = KIM.replace(b"\r\n", b"\n").replace(b"EMAIL", b"email")
        await self.book.put("k.vcf", data)
        self.assertEqual(await self.stored("k.vcf"), data)

    async def test_form_keeps_unknown_properties_and_needs_a_base(self):
        await self.book.put("k.vcf", KIM)
        url = f"{BOOK}/cards/k.vcf/edit"
        page = (await self.browser.get(url)).text
        form = {
            "base": re.search('name="base" value="([^"]*)"', page)[1],
            "full_name": "Kim Lee",
            "first_name": "Kim",
            "last_name": "Park",
        }
        form |= {"email_value": "Kim <k@example.org>", "day": "29", "month": "2"}
        self.assertEqual((await self.browser.post(url, form)).status, 303)
        data = await self.stored("k.vcf")
        for line in (b"X-OWN;A=1:kept", b"FN:Kim Park", b"EMAIL:k@example.org", b":1604-02-29"):
            self.assertIn(line + b"\r\n", data)
        del form["base"]
        answer = await self.browser.post(url, form | {"note": "typed"})
        self.assertEqual((answer.status, await self.stored("k.vcf")), (400, data))

    async def test_a_form_that_is_sent_again_adds_one_contact(self):
        page = await self.browser.get("/contacts/new")
        form = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page.text))
        for name in ("Kim", "Kim", "Lee"):
            answer = await self.browser.post("/contacts/new", form | {"first_name": name})
            self.assertEqual(answer.status, 303)
        self.assertEqual(await self.labels(), ["Kim", "Lee"])

    async def test_wrong_input_is_named(self):
        for form, reason in (
            ({}, "Enter a name"),
            ({"email_value": "a@x.org, b@x.org"}, "is not a single email address"),
            ({"first_name": "A", "day": "30", "month": "2"}, "day does not exist"),
            ({"first_name": "A", "day": "3", "month": "2", "year": "80"}, "four digits"),
        ):
            self.assertIn(reason, (await self.browser.post("/contacts/new", form)).text)
        self.assertEqual(await self.labels(), [])

    async def test_text_of_a_card_stays_text(self):
        photo = base64.b64encode(b"<svg onload='x'/>").decode()
        data = card("UID:1", "FN:<b>", "URL:javascript:x", f"PHOTO;ENCODING=b:{photo}")
        await self.book.put("a b?.vcf", data)
        url = re.search(
            r'href="(/contacts/books/[^"]+)"><span', (await self.browser.get("/contacts")).text
        )[1]
        page = (await self.browser.get(url)).text
        self.assertIn("&lt;b&gt;", page)
        self.assertNotIn('href="javascript', page)
        self.assertEqual((await self.browser.get(f"{url}/photo")).status, 404)

    async def test_photo_becomes_a_square_jpeg(self):
        Image.new("RGB", (30, 20)).save(picture := BytesIO(), "PNG")
        added = await self.add("Kim", photo=base64.b64encode(picture.getvalue()).decode())
        answer = await self.browser.get(f"{BOOK}/cards/{added['name']}/photo")
        image = Image.open(BytesIO(answer.body))
        self.assertEqual((image.format, image.width), ("JPEG", image.height))
        changed = await self.ada.call("PATCH", f"{BOOK}/contacts/{added['name']}", {"photo": ""})
        self.assertEqual((changed["photo"], changed["full_name"]), ("", "Kim"))

    async def test_deletion_can_be_undone_for_a_while(self):
        await self.book.put("k.vcf", KIM)
        url = f"{BOOK}/cards/k.vcf"
        answer = await self.browser.post(f"{url}/delete")
        self.assertIn(f"{url}/undo", (await self.browser.get(answer.header("location"))).text)
        self.assertEqual(await self.labels(), [])
        await self.browser.post(f"{url}/undo")
        self.assertEqual(await self.stored("k.vcf"), KIM)
        await self.browser.post(f"{url}/delete")
        self.now += KEPT_S + 1
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)
        await self.browser.log_in("ada")
        self.assertEqual((await self.browser.post(f"{url}/undo")).status, 404)

    async def test_search_by_names_addresses_and_numbers(self):
        await self.add("Jürgen Groß", phones=[{"value": "+49 30 555-1234"}], organization="Acme")
        await self.add("Kim", emails=[{"value": "lee@example.org"}])
        for text in ("jurg", "gross+j", "juergen", "555-12", "5551234", "acme"):
            self.assertEqual(await self.labels(f"q={text}"), ["Jürgen Groß"], text)
        self.assertEqual(await self.labels("q=lee@exa"), ["Kim"])
        self.assertIn("lee@example.org", (await self.browser.get("/search?q=kim")).text)

    async def test_search_finds_numbers_in_other_forms_and_phonetic_names(self):
        numbers = ["TEL:+33 6 12 34 56 78", "TEL:0172 998877", "TEL:+4930555123"]
        await self.book.put("k.vcf", card("FN:田中", "X-PHONETIC-LAST-NAME:Tanaka", *numbers))
        typed = ("06+12+34", "0033612345678", "%2B49+172+998877", "030/555123", "tana")
        for text in (*typed, "%2B49+(0)30+555123"):
            self.assertEqual(await self.labels(f"q={text}"), ["田中"], text)
        self.assertEqual(await self.labels("q=0172+998866"), [])

    async def test_editing_keeps_the_lists_in_names_and_organizations(self):
        lines = ["N:Lee;Kim;Ann,Mae;;", "ORG:Acme\\, Inc.;North;Sales", "NICKNAME:K,Kimmy"]
        await self.book.put("k.vcf", card("FN:Kim", "TEL;MOBILE:1", *lines))
        change = {"last_name": "Park", "organization": "Apex, Inc.", "nickname": "K, Kimmy, KP"}
        changed = await self.ada.call("PATCH", f"{BOOK}/contacts/k.vcf", change)
        self.assertEqual(change, {key: changed[key] for key in change})
        self.assertEqual(changed["middle_name"], "Ann Mae")
        self.assertEqual(changed["phones"][0]["label"], "mobile")
        for line in (b"N:Park;Kim;Ann,Mae;;", b"Apex\\, Inc.;North;Sales", b":K,Kimmy,KP"):
            self.assertIn(line + b"\r\n", await self.stored("k.vcf"))

    async def test_a_repeated_version_and_a_photo_in_two_forms_at_once_are_understood(self):
        photo = "data:image/jpeg;base64,/9j/4AAQ"
        await self.book.put("k.vcf", card("UID:k", "VERSION:3.0", f"PHOTO;ENCODING=b:{photo}"))
        self.assertEqual((await self.stored("k.vcf")).count(b"VERSION"), 1)
        self.assertEqual(
            (await self.ada.call("GET", f"{BOOK}/contacts/k.vcf"))["photo"], "/9j/4AAQ"
        )
        exported = await self.ada.send("GET", f"{BOOK}/export?format=vcard4")
        self.assertIn(f"PHOTO:{photo}\r\n", exported.text)

    async def test_pages_of_several_address_books_miss_nobody(self):
        other = await self.cloud.address_books.create("ada", "other", title="Other")
        for book in (self.book, other):
            for name in "BA":
                await book.put(f"{name}.vcf", card(f"UID:{name}", f"FN:{name}"))
        found, cursor = [], ""
        while cursor is not None:
            page = await self.ada.call("GET", f"/contacts?limit=1&cursor={cursor}")
            found += [f"{each['label']} {each['book']}" for each in page["contacts"]]
            cursor = page["next_cursor"]
        self.assertEqual(found, ["A default", "A other", "B default", "B other"])

    async def test_contact_moves_to_another_address_book(self):
        await self.book.put("k.vcf", KIM)
        await self.cloud.address_books.create("ada", "other", title="Other")
        form = {"base": "", "full_name": "Kim Lee", "book": "other"}
        await self.browser.post(f"{BOOK}/cards/k.vcf/edit", form)
        self.assertEqual(await self.labels("book=default"), [])
        self.assertEqual(await self.labels("book=other"), ["Kim Lee"])

    async def test_others_see_nothing(self):
        await self.book.put("k.vcf", KIM)
        await self.cloud.address_books.create("ada", "other", title="Other")
        grace = self.client(basic("grace"))
        self.assertEqual(await self.labels("q=kim", grace), [])
        self.assertEqual(
            await grace.refusal("GET", f"{BOOK}/contacts/k.vcf"), (404, "no_such_contact")
        )
        self.assertEqual((await grace.refusal("GET", "/contacts/books/other/export"))[0], 404)
        self.assertEqual(
            (await (await self.with_token("ada", "mail")).refusal("GET", "/contacts"))[0], 403
        )


class GroupTests(ContactsCase):
    async def test_both_forms_are_one_group(self):
        await self.add("Ann", groups=["team"])
        await self.book.put("k.vcf", KIM)
        await self.book.put("t.vcf", TEAM)
        self.assertEqual(await self.labels(), ["Ann", "Kim Lee"])
        self.assertEqual(await self.labels("group=Team"), ["Ann", "Kim Lee"])
        await self.browser.post("/contacts/groups", {"group": "Team", "title": "Crew"})
        self.assertEqual(
            (await self.ada.call("GET", "/contacts/groups"))["groups"], [{"title": "Crew"}]
        )
        self.assertEqual(await self.labels("group=Crew"), ["Ann", "Kim Lee"])
        await self.browser.post("/contacts/groups", {"group": "Crew", "delete": "yes"})
        self.assertEqual((await self.ada.call("GET", "/contacts/groups"))["groups"], [])
        self.assertEqual(await self.labels(), ["Ann", "Kim Lee"])

    async def test_groups_are_cards_where_an_app_uses_cards(self):
        await self.book.put("k.vcf", KIM)
        await self.book.put("t.vcf", TEAM)
        changed = await self.ada.call("PATCH", f"{BOOK}/contacts/k.vcf", {"groups": ["Choir"]})
        self.assertEqual((changed["groups"], await self.stored("k.vcf")), (["Choir"], KIM))
        self.assertNotIn(b"urn:uuid:kim", await self.stored("t.vcf"))
        self.assertEqual(await self.labels("group=choir"), ["Kim Lee"])

    async def test_contacts_and_groups_complete_recipients(self):
        await self.add("Lee, Kim", emails=[{"value": "k@example.org"}], groups=["Choir"])
        await self.add("Ann", emails=[{"value": "ann@example.org"}], groups=["Choir"])
        page = (await self.browser.get("/mail/recipients?q=kim")).text
        self.assertIn('data-text="&#34;Lee, Kim&#34; &lt;k@example.org&gt;"', page)
        page = (await self.browser.get("/mail/recipients?q=cho")).text
        self.assertEqual(re.findall('data-key="(.*?)"', page), ["ann@example.org", "k@example.org"])

    async def test_sender_is_added_once(self):
        for address in ("kim@example.org", "KIM@example.org"):
            await self.browser.post("/contacts/sender", {"name": "Lee, Kim", "address": address})
        self.assertEqual(await self.labels(), ["Lee, Kim"])


class BirthdayTests(ContactsCase):
    async def calendars(self):
        self.now += 121
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)
        return (await self.cloud.calendars.of("ada"))[1:]

    async def test_calendar_follows_the_contacts(self):
        await self.book.put("k.vcf", card("UID:k", "FN:Kim", "BDAY:--0229", version="4.0"))
        await self.book.put("a.vcf", card("UID:a", "FN:Ada", "BDAY:1815-12-10"))
        (view,) = await self.calendars()
        start, end = (datetime(year, 1, 1, tzinfo=UTC).timestamp() for year in (2027, 2029))
        shown = [
            f"{datetime.fromtimestamp(x.start_s, UTC):%F} {x.item.content.main.text('SUMMARY')}"
            for x in await view.occurrences(start, end)
        ]
        kim, ada = "Birthday of Kim", "Birthday of Ada (1815)"
        expected = (
            f"2027-02-28 {kim}",
            f"2027-12-10 {ada}",
            f"2028-02-29 {kim}",
            f"2028-12-10 {ada}",
        )
        self.assertEqual((view.title, view.can_write, *shown), ("Birthdays", False, *expected))
        await self.book.delete("k.vcf")
        self.assertEqual([each.collection.count for each in await self.calendars()], [1])
        await self.book.put("a.vcf", card("UID:a", "FN:Ada"))
        self.assertEqual(await self.calendars(), [])


class PeopleTests(ContactsCase):
    async def changes(self, token, limit=10):
        return await (await self.cloud.address_books.open("ada", "people")).changes(token, limit)

    async def test_people_are_listed_and_cannot_be_changed(self):
        await self.cloud.people.update("grace", full_name="Grace Hopper")
        self.assertEqual(await self.labels("book=people"), ["ada", "admin", "Grace Hopper"])
        self.assertEqual(await self.labels("book=people&q=hop"), ["Grace Hopper"])
        people = "/contacts/books/people"
        self.assertIn("grace@", (await self.browser.get(f"{people}/cards/grace.vcf")).text)
        for request in (
            ("PATCH", f"{people}/contacts/grace.vcf", {"note": "x"}),
            ("DELETE", f"{people}/contacts/grace.vcf"),
            ("POST", f"{people}/import", KIM),
            ("DELETE", people),
        ):
            self.assertEqual(await self.ada.refusal(*request), (403, "read_only"))
        with self.assertRaises(NotAllowed):
            (await self.cloud.address_books.open("ada", "people")).require(Edit)

    async def test_token_follows_the_directory(self):
        first = await self.changes("", 2)
        rest = await self.changes(first.token, 2)
        self.assertEqual(
            (first.more, rest.more, len(first.entries), len(rest.entries)), (True, False, 2, 1)
        )
        self.assertEqual((await self.changes(rest.token)).entries, ())
        await self.cloud.people.update("ada", full_name="Ada King")
        await self.cloud.deletions.start("grace", actor="admin", erase_now=True)
        await self.cloud.people.follow("grace")
        later = await self.changes(rest.token)
        self.assertEqual(
            [(x.name, bool(x.etag)) for x in later.entries],
            [("ada.vcf", True), ("grace.vcf", False)],
        )
        await self.cloud.deletions.complete("grace")
        with self.assertRaises(UnknownToken):
            await self.changes(later.token)


class MovingTests(ContactsCase):
    async def test_repeated_import_adds_nothing(self):
        same_uid = card("UID:kim", "FN:Other")
        for data, count in (
            (KIM + same_uid + card("FN:No UID"), 3),
            (b"Name,Email\nAnn,a@x.org\n", 1),
        ):
            reports = [await self.ada.call("POST", f"{BOOK}/import", data) for _ in range(2)]
            self.assertEqual([(x["added"], x["known"]) for x in reports], [(count, 0), (0, count)])
        self.assertEqual(await self.labels(), ["Ann", "Kim Lee", "No UID", "Other"])

    async def test_exports_import_again_and_formulas_stay_text(self):
        added = await self.add(
            "=1+1",
            phones=[{"value": "+1 555", "label": "Boat"}],
            addresses=[{"label": "home", "street": "1\n2", "city": "X"}],
            birthday="--02-29",
            groups=["A;B"],
        )
        for kind in ("csv", "vcard3", "vcard4"):
            data = (await self.browser.get(f"{BOOK}/export?format={kind}")).body
            self.assertEqual(b"\r\n'=1+1," in data, kind == "csv")
            key = (await self.ada.call("POST", "/contacts/books", {"title": kind}))["key"]
            await self.ada.call("POST", f"/contacts/books/{key}/import", data)
            (listed,) = (await self.ada.call("GET", f"/contacts?book={key}"))["contacts"]
            copy = await self.ada.call("GET", f"/contacts/books/{key}/contacts/{listed['name']}")
            self.assertEqual(copy, added | {x: copy[x] for x in ("book", "name", "etag")})

    async def test_export_hand_over_and_deletion_of_an_account(self):
        await self.book.put("k.vcf", KIM)
        pieces = [piece async for piece in self.cloud.exports.zip("ada", actor="admin")]
        self.assertEqual(ZipFile(BytesIO(b"".join(pieces))).read("contacts/Contacts.vcf"), KIM)
        await self.cloud.feature(ContactsFeature).hand_over("ada", "grace")
        await self.cloud.deletions.start("ada", new_owner="grace", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ada")
        books = await self.cloud.address_books.own("grace")
        self.assertEqual(
            [(x.title, x.collection.count) for x in books], [("Contacts", 0), ("Contacts (ada)", 1)]
        )
        self.assertFalse((await self.frontend.table.scan(b"contacts/ada")).cells)

    async def test_apps_start_over_after_a_restore(self):
        await self.book.put("k.vcf", KIM)
        token = self.book.collection.token
        await self.cloud.feature(ContactsFeature).repair_restored(b"contacts/ada")
        await self.book.refresh()
        with self.assertRaises(UnknownToken):
            await self.book.changes(token, 10)


class CostTests(CostCase):
    async def add(self, number):
        book = await self.cloud.address_books.open(self.user, "default")
        lines = (
            f"UID:{number}",
            f"FN:Kim {number:03}",
            f"EMAIL:k{number:03}@x.org",
            "CATEGORIES:All",
        )
        await book.put(f"{number:03}.vcf", card(*lines))
        await book.put("old.vcf", card(f"UID:old{number:03}", "FN:Lee"))
        await book.delete("old.vcf")

    async def requests(self):
        return {
            "list": ("Kim 099", "GET", "/contacts"),
            "trash": ("Lee", "GET", "/trash"),
            "group": ("Kim 099", "GET", "/contacts?group=All"),
            "search": ("Kim 007", "GET", "/contacts?q=007"),
            "card": ("Kim 007", "GET", f"{BOOK}/cards/007.vcf"),
            "form": ("Kim 007", "GET", f"{BOOK}/cards/007.vcf/edit"),
            "recipients": ("Kim 000", "GET", "/mail/recipients?q=kim"),
        }

    async def test_costs_do_not_grow(self):
        await self.check_costs(110, 220)
