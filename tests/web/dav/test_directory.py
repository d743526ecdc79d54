"""Searches and syncs of the address book with the cloud's users."""

from itertools import product
from xml.sax.saxutils import escape

from penncloud.services.contacts.fields import Fields, Labelled, with_fields
from penncloud.services.contacts.vcard import Card, Line
from penncloud.services.identity.profiles import (
    DIRECTORY_ROW,
    LAST_CHANGE,
    MAX_RECENT_CHANGES,
    PERSONS,
    Person,
)
from penncloud.store.table import PAGE_CELLS
from tests.harness.memory_table import SCANS, WRITES
from tests.tiers import sample
from tests.web.dav.client import properties
from tests.web.dav.homes import HomeCase, failures, names

PEOPLE = "/addressbooks/ann/people/"
COPIES = "/addressbooks/ann/default/"
FULL_NAMES = {
    "ada": "Ada Lovelace",
    "ada-b": "ADA, Countess; of \\n Byron",
    "emile": "Émile Zola",
    "jo": "Jörg Straße",
    "ilk": "İlkay Işık",  # noqa: RUF001
    "wide": "Ｗｉｄｅ ﬁnn",  # noqa: RUF001
    "li": "李小龙",
    "long": "Wolfeschlegelsteinhausenbergerdorff Hubert Blaine Adolph Charles David Earl Frédérick",
    "plain": "",
}
TEXTS = (
    *(
        "ada",
        "Ada Lovelace",
        "vela",
        "ADA,",
        "; of \\n",
        "émile",
        "E\u0301mile",
        "emile",
        "Émile Zola",
    ),
    *("STRASSE", "straße", "i\u0307lk", "ışık", "wide fi", "Ｗ", "小", "Earl Fréd", "plain"),  # noqa: RUF001
    *("@penncloud", "jo@penncloud", "Lovelace;Ada;;;", "Zola", "3.0", "-5", "", " ", "nobody"),
)
COLLATIONS = "i;unicode-casemap", "i;ascii-casemap", "i;octet"
MATCH_TYPES = "contains", "equals", "starts-with", "ends-with"
WORK = '<v:param-filter name="TYPE"><v:text-match>work</v:text-match></v:param-filter>'


def match(text, attributes=""):
    return f"<v:text-match {attributes}>{escape(text)}</v:text-match>"


def of(name, content="", test="anyof"):
    return f'<v:prop-filter name="{name}" test="{test}">{content}</v:prop-filter>'


def text_filters():
    for text, collation, kind in product(TEXTS, COLLATIONS, MATCH_TYPES):
        wanted = match(text, f'collation="{collation}" match-type="{kind}"')
        yield "".join(of(x, wanted) for x in ("FN", "N", "EMAIL", "NICKNAME", "UID", "VERSION"))


def combined_filters():
    undefined, negated = "<v:is-not-defined/>", match("ada", 'negate-condition="yes"')
    parts = [
        *(of(name) for name in ("fn", "TEL", ".FN", "item1.EMAIL")),
        *(of(name, undefined) for name in ("FN", "TEL")),
        *(of(name, negated) for name in ("FN", "TEL")),
        *(of("FN", match("ada") + match("zola") + negated, x) for x in ("anyof", "allof")),
        *(of(name, match("jo") + WORK, x) for name in ("EMAIL", "FN") for x in ("anyof", "allof")),
    ]
    yield "", "anyof"  # as DAVx5 lists a book
    for part, test in product(parts, ("anyof", "allof")):
        yield part, test
        yield part + of("EMAIL", match("a")), test


class DirectoryTests(HomeCase):
    async def setUp(self):
        await super().setUp()
        for name, full_name in FULL_NAMES.items():
            await self.add(name, full_name)
        await self.cloud.groups.create("adagio")
        await self.add("adam", "Adam Gone")
        await self.cloud.user_admin.set_enabled("admin", "adam", False)

    async def add(self, name, full_name):
        await self.cloud.accounts.create_invited(name, f"{name}@far.org")
        await self.cloud.people.update(name, full_name=full_name)

    async def query(self, path, conditions, test="anyof", more=""):
        content = f'<prop><getetag/></prop><v:filter test="{test}">{conditions}</v:filter>{more}'
        return await self.report(path, "v:addressbook-query", content)

    async def search(self, text):
        return names(await self.query(PEOPLE, of("FN", match(text))))

    async def cards(self):
        book = await self.cloud.address_books.open("ann", "people")
        return [each async for each in book.all_objects()]

    async def test_results_are_those_of_an_ordinary_book_with_the_same_cards(self):
        """The oracle is the search of an ordinary book, which tests each card."""
        for each in await self.cards():
            await self.check(201, "PUT", COPIES + each.name, each.data)
        filters = [(each, "anyof") for each in sample(list(text_filters()), every=7)]
        for each in (*filters, *sample(list(combined_filters()), every=3)):
            found, expected = await self.query(PEOPLE, *each), await self.query(COPIES, *each)
            self.assertEqual(names(found), names(expected), each)

    async def test_cards_are_those_of_the_contact_form(self):
        """Their ETags must not change with an upgrade."""
        for card in await self.cards():
            person = await self.cloud.people.get(card.name.removesuffix(".vcf"))
            first, _, last = person.label.rpartition(" ")
            address = Labelled(f"{person.name}@penncloud", "work")
            fields = Fields(person.label, last, first, emails=(address,))
            expected = with_fields(Card("3.0", [Line("UID", card.uid)]), fields)
            self.assertEqual(card.data, expected.encode())

    async def test_limit_takes_the_first_usernames(self):
        limit = "<v:limit><v:nresults>2</v:nresults></v:limit>"
        answer = await self.query(PEOPLE, of("FN", match("e")), more=limit)
        self.assertEqual(list(properties(answer))[:2], [f"{PEOPLE}ada.vcf", f"{PEOPLE}ada-b.vcf"])
        self.assertEqual(failures(answer), {PEOPLE: 507})

    async def test_search_and_sync_read_only_who_has_changed(self):
        await self.search("ada")
        _, token = await self.sync(PEOPLE)
        await self.cloud.people.update("jo", full_name="Jo Nevada")
        await self.cloud.user_admin.set_enabled("admin", "ada", False)
        await self.cloud.user_admin.set_enabled("admin", "adam", True)
        await self.cloud.groups.create("canada")
        scans = self.cloud.table.record(SCANS)
        self.assertEqual(await self.search("ada"), ["ada-b.vcf", "adam.vcf", "jo.vcf"])
        answer, _ = await self.sync(PEOPLE, token)
        self.assertEqual(names(answer), ["adam.vcf", "jo.vcf"])
        self.assertEqual(failures(answer), {f"{PEOPLE}ada.vcf": 404})
        self.assertEqual([each for each in scans if each.row == DIRECTORY_ROW.row()], [])

    async def test_a_long_listing_reads_the_directory_once(self):
        count = len(await self.cards()) + 2 * PAGE_CELLS
        for number in range(2 * PAGE_CELLS):
            put = PERSONS[f"p{number}"].put(Person(full_name="P"))
            await DIRECTORY_ROW.open(self.cloud.table).mutate([put, LAST_CHANGE.mark()])
        scans = self.cloud.table.record(SCANS)
        self.assertEqual(len(names((await self.sync(PEOPLE))[0])), count)
        listing = await self.find(PEOPLE, "<getetag/>", "1")
        self.assertEqual(len(listing), count + 1)
        self.assertEqual(sum(each.row == DIRECTORY_ROW.row() for each in scans), 2 * 3)

    async def check_that_jo_is_seen(self, change):
        await self.search("nevada")
        _, token = await self.sync(PEOPLE)
        await self.cloud.people.update("emile", pronouns="he")
        await change()
        await self.cloud.people.update("li", pronouns="he")
        self.assertEqual(await self.search("nevada"), ["jo.vcf"])
        self.assertIn("jo.vcf", names((await self.sync(PEOPLE, token))[0]))

    async def test_change_by_the_previous_release_is_seen(self):
        async def change():
            put = PERSONS["jo"].put(Person(full_name="Jo Nevada"))
            await DIRECTORY_ROW.open(self.cloud.table).mutate([put, LAST_CHANGE.mark()])

        await self.check_that_jo_is_seen(change)

    async def test_concurrent_change_is_seen(self):
        async def interfere(request):
            if request.row == DIRECTORY_ROW.row():
                hooks.pop().stop()
                await self.cloud.people.update("jo", full_name="Jo Nevada")

        async def change():
            hooks.append(self.cloud.table.before(WRITES, interfere))
            await self.cloud.people.update("ada", pronouns="she")

        hooks = []
        await self.check_that_jo_is_seen(change)

    async def test_change_before_many_others_is_seen(self):
        async def change():
            await self.cloud.people.update("jo", full_name="Jo Nevada")
            for number in range(MAX_RECENT_CHANGES):
                await self.cloud.people.update("ada", pronouns=str(number))

        await self.check_that_jo_is_seen(change)

    async def test_deleted_user_leaves_no_trace(self):
        await self.search("zola")
        await self.cloud.accounts.delete("emile")
        await self.cloud.people.follow("emile")
        self.assertEqual(await self.search("zola"), [])
        self.assertNotIn("emile", repr(self.cloud.table.rows()[DIRECTORY_ROW.row()]))
