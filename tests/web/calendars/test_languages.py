"""Calendars and contacts in the language and the formats of each reader."""

import json
import re

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Http
from penncloud.platform.i18n import Locale, speaking
from penncloud.platform.i18n.catalogues import PSEUDO
from penncloud.services.calendars.birthdays import Birthdays
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.importing import import_file
from penncloud.services.collections.file_ledger import FileLedger
from penncloud.services.contacts.csv_reader import read_table
from penncloud.services.contacts.feature import ContactsFeature
from penncloud.services.contacts.imports import read_file
from penncloud.services.formats.import_notes import ImportNotes
from tests.services.calendars.case import event
from tests.services.contacts.cards import puts_among
from tests.web.calendars.pages_case import MONDAY, PagesCase
from tests.web.calendars.sharing_case import PATH, SubscriptionCase


def wide(text):
    return "".join(chr(ord(each) + 0xFEE0) for each in text)


def unpadded(text):
    return text.replace(" ···", "")


class LanguageCase(PagesCase):
    def speak(self, language):
        self.browser.headers = self.browser.headers | {"Accept-Language": language}

    async def text(self, path):
        return (await self.browser.get(path)).text


class CalendarTests(LanguageCase):
    async def test_a_kept_list_is_not_given_to_a_reader_of_another_language(self):
        await Birthdays(self.cloud.calendars).show("ada", [("Kim", 0, 12, 4)])
        for language, expected in (
            ("en", "Birthday of Kim in Birthdays"),
            (PSEUDO, "⟦Birthday of Kim⟧ in ⟦Birthdays⟧"),
        ) * 2:
            self.speak(language)
            (shown,) = await self.events()
            self.assertEqual(unpadded(f"{shown['title']} in {shown['note']}"), expected)

    async def test_the_week_begins_as_in_the_region(self):
        for language, day, number, for_grid in (("en-US", "SU", "6", 0), ("de", "MO", "0", 1)):
            self.speak(language)
            self.assertEqual(
                re.search('name="days" value="(..)', await self.text("/calendar/new"))[1], day
            )
            hours = await self.text("/calendar/preferences")
            self.assertEqual(re.search('name="work_days" value="(.)', hours)[1], number)
            self.assertIn(f'data-first-weekday="{for_grid}"', await self.text("/calendar"))

    async def test_a_rule_is_described_in_the_language_and_region(self):
        await self.store(*MONDAY, "RRULE:FREQ=MONTHLY;INTERVAL=2;BYDAY=1MO;UNTIL=20240304T120000Z")
        self.speak(PSEUDO)
        page = unpadded(await self.text("/calendar/default/events/one"))
        self.assertIn("⟦⟦⟦Every 2 months⟧ on ⟦the first Monday⟧⟧, until March 4, 2024⟧", page)
        self.speak("de")
        self.assertIn("4. März 2024", await self.text("/calendar/default/events/one"))

    async def test_wide_digits_and_colons_are_read(self):
        self.speak(PSEUDO)
        numbers = {"interval": wide("2"), "count": wide("2"), "start_time": wide("08:30")}
        answer = await self.create(repeat="daily", ends="after", **numbers)
        self.assertEqual(unpadded(json.loads(answer.text)["message"]), "⟦Event created⟧")
        self.assertEqual(await self.shown(), ["12-04T08:30 Tea", "12-06T08:30 Tea"])

    async def test_saving_a_translated_default_name_renames_nothing(self):
        self.speak(PSEUDO)
        settings = "/calendar/default/settings"
        for page, action in (
            (settings, settings),
            ("/contacts/books", "/contacts/books/default/rename"),
        ):
            title = re.search('name="title" value="(⟦.*?⟧)"', await self.text(page))[1]
            self.assertEqual((await self.browser.post(action, {"title": title})).status, 303)
        self.assertEqual((await self.cloud.calendars.open("ada")).title, "Calendar")
        self.assertEqual((await self.cloud.address_books.open("ada", "default")).title, "Contacts")

    async def test_the_report_of_an_import_is_translated(self):
        data = event(*MONDAY).data.replace(b"20231204T090000", b"soon")
        with speaking(Locale(PSEUDO)):
            await import_file(self.cloud.calendars, "ada", data, ledger := FileLedger())
            (problem,) = ledger.problems
        self.assertIn("⟦“soon” is not a date or time⟧", unpadded(problem))


class SubscriptionTests(SubscriptionCase):
    config = Http(id="http-1", port=0, private_calendar_networks=["127.0.0.1/32"])

    async def test_a_stored_problem_is_translated_for_pages_only(self):
        publisher, browser = self.publisher(), self.frontend.browser()
        key = (await self.ada.call("POST", PATH, {"url": publisher.url}))["key"]
        publisher.status = 404
        problem = (await self.ada.call("POST", f"{PATH}/{key}/refresh"))["problem"]
        self.assertEqual(problem, "the server responded with status 404: there is no such calendar")
        await browser.log_in("ada")
        page = await browser.get("/calendar/subscriptions", accept_language=PSEUDO)
        self.assertIn(f"⟦{problem}⟧", unpadded(page.text))


class ContactTests(LanguageCase):
    async def saved(self, path="/contacts/new", **fields):
        answer = await self.browser.post(path, fields)
        self.url = answer.headers.getRawHeaders("location")[0].partition("?")[0]
        return await self.cloud.contacts.get("ada", "default", self.url.rpartition("/")[2])

    async def test_names_are_ordered_by_region_and_script_and_follow_their_parts(self):
        for language, given, family, name in (
            ("de", "Eva", "Nagy", "Eva Nagy"),
            ("hu", "Eva", "Nagy", "Nagy Eva"),
            ("de", "伟", "王", "王伟"),
        ):
            self.speak(language)
            contact = await self.saved(first_name=given, last_name=family)
            self.assertEqual(contact.fields.full_name, name)
        contact = await self.saved(
            f"{self.url}/edit", base="", full_name="王伟", first_name="芳", last_name="王"
        )
        self.assertEqual(contact.fields.full_name, "王芳")

    async def add_card(self, line):
        book = (await self.cloud.feature(ContactsFeature).books.own("ada"))[0]
        card = f"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:a\r\n{line}\r\nEND:VCARD\r\n".encode()
        await book.put("a.vcf", card)

    async def test_a_contact_without_a_name_in_the_search(self):
        await self.add_card("NOTE:plumber")
        self.speak(PSEUDO)
        self.assertIn("⟦No ", await self.text("/search?q=name"))

    async def test_address_books_are_sorted_without_accents(self):
        books = self.cloud.feature(ContactsFeature).books
        for key, title in (("a", "Zoo"), ("b", "Ärzte")):
            await books.create("ada", key, title=title)
        self.assertEqual([x.title for x in await books.own("ada")][1:], ["Ärzte", "Zoo"])

    async def test_inherited_collections_are_named_for_the_heir(self):
        await self.cloud.people.note_browser("grace", "de", "")
        await self.add_card("FN:Kim")
        await self.create()
        for feature in map(self.cloud.feature, (ContactsFeature, CalendarsFeature)):
            await feature.hand_over("ada", "grace")
        self.assertEqual(
            (await self.cloud.feature(ContactsFeature).books.own("grace"))[1].title,
            "Kontakte (ada)",
        )
        self.assertEqual((await self.cloud.calendars.of("grace"))[1].title, "Kalender (von ada)")

    async def test_the_form_has_the_order_and_the_months_of_the_region(self):
        for language, order, month in (
            ("de", "first_name last_name day month year", "März"),
            ("en-US", "first_name last_name month day year", "March"),
            ("zh-CN", "last_name first_name year month day", "三月"),
        ):
            self.speak(language)
            page = await self.text("/contacts/new")
            self.assertEqual(re.findall(f'name="({order.replace(" ", "|")})"', page), order.split())
            self.assertIn(f">{month}<", page)

    async def test_wide_signs_and_translated_labels_are_stored_in_their_plain_forms(self):
        self.speak(PSEUDO)
        contact = await self.saved(
            email_value=wide("k@example.org"),
            email_label="⟦work ···⟧",
            year=wide("1980") + "年",
            month="3",
            day=wide("4"),
        )
        self.assertIn(b"EMAIL;TYPE=WORK:k@example.org", contact.card.encode())
        page = unpadded(await self.text(self.url))
        self.assertIn("⟦work⟧", page)
        self.assertIn("March 4, 1980", page)


class TableTests(SynchronousTestCase):
    def test_birthdays_are_read_by_region_and_each_guess_is_noted(self):
        for region, typed, born, is_guess in (
            ("en-US", "3/4/1980", "1980-03-04", True),
            ("en-GB", "3/4/1980", "1980-04-03", True),
            ("zh-CN", "15/03/04", "2015-03-04", True),
            ("zh-CN", wide("1980/3/4"), "1980-03-04", False),
            ("zh-CN", "3月4日", "--03-04", False),
            ("de-AT", "4. Jänner 1980", "1980-01-04", False),
            ("ru", "4 марта 1980", "1980-03-04", False),
        ):
            notes = ImportNotes()
            with speaking(Locale("en", region)):
                rows = read_table(f"First Name,Birthday\nKim,{typed}\n", 2027, notes)
                found = [fields.birthday for _, fields in rows if fields]
            self.assertEqual((found, bool(notes.sentences())), ([born], is_guess), typed)

    def test_a_chinese_name_is_put_in_order_and_stays_the_same_contact(self):
        table = "First Name,Last Name\n伟,王\n".encode()
        (of_command,) = puts_among(read_file(table, 2027))
        with speaking(Locale("de", "de")):
            (of_page,) = puts_among(read_file(table, 2027))
        self.assertIn("FN:王伟", of_page.data.decode())
        self.assertEqual(of_page.uid, of_command.uid)
