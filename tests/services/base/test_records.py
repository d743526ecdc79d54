"""Typed columns, their ranges, and logs of changes."""

import msgspec
from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.services.base.declarations import Feature
from penncloud.services.base.records import (
    COUNTER,
    HEX,
    INTEGER,
    MARK,
    TEXT,
    WHOLE_ROW,
    ChangeLog,
    LogExpired,
    RowKind,
    digest,
    digits,
    json_of,
)
from penncloud.store.table import PAGE_CELLS, Conflict
from tests.harness.costs import CountingTable


class Card(msgspec.Struct, frozen=True, omit_defaults=True):
    text: str
    number: int = 0


ROWS = RowKind("cards/{owner}", "Cards.", is_counted=True)
TITLE = ROWS.column("title", TEXT, "the title")
COUNTS = ROWS.columns("box/BOX/count", COUNTER, "the cards")
LABELS = ROWS.columns("box/BOX/label", TEXT, "the label")
CARDS = ROWS.columns(
    "card/BOX/NUMBER",
    json_of(Card, stored=lambda card: Card(card.text)),
    "a card",
    key=(TEXT, HEX),
    complete=lambda card, key, _: Card(card.text, key[1]),
)
TAGS = ROWS.columns("tag/NAME", MARK, "a tag")
LENT = ROWS.columns("lent/DAY/PATH/USER", MARK, "", key=(digits(3), TEXT, TEXT), longest="PATH")
SEEN = ROWS.columns("seen/HASH", MARK, "", key=digest(4))
LOG = ChangeLog(ROWS.columns("log/VERSION", TEXT, "", key=HEX), ROWS.column("floor", INTEGER, ""))


class CardsFeature(Feature):
    rows = (ROWS,)


class RecordTests(TestCase):
    def setUp(self):
        self.table = CountingTable()
        self.row = ROWS.open(self.table, "ann")

    async def test_declarations_decide_the_bytes(self):
        card = CARDS.under("a").append(Card("x", 7), COUNTS["a"])
        marks = LENT[5, "p/q", "bob"].mark(), SEEN["abc"].mark()
        await self.row.mutate([COUNTS["a"].add(10), card, TITLE.put("é"), *marks])
        stored = {x.col: x.value for x in (await self.table.scan(b"cards/ann")).cells}
        expected = {
            b"box/a/count": b"10",
            b"card/a/000000000000000a": b'{"text":"x"}',
            b"lent/005/p/q/bob": b"",
            b"seen/ba78": b"",
            b"title": b"\xc3\xa9",
        }
        self.assertEqual(stored, expected)
        self.assertEqual(await self.row.values(CARDS.under("a")), [Card("x", 10)])
        self.assertEqual(await self.row.keys(CARDS), [("a", 10)])

    @settings(derandomize=True, deadline=None, database=None)
    @given(st.integers(0, 999), st.text(), st.text("ab%\n"))
    def test_key_is_read_as_it_was_written(self, day, path, user):
        name = LENT[day, path, user].name
        self.assertEqual(LENT.key_of(name), (day, path, user))
        self.assertEqual(LENT.under(day).key_of(name), (path, user))

    async def test_spans_stay_within_their_columns(self):
        tags = [TAGS[each].mark() for each in ("a", "b", "bb", "c")]
        await self.row.mutate([*tags, TITLE.put(""), SEEN[""].mark()])
        for span, expected in (
            (TAGS.after(None).before(None), "a b bb c"),
            (TAGS.after("b"), "bb c"),
            (TAGS.since("b").before("c"), "b bb"),
            (TAGS.through("b"), "a b"),
            (TAGS.starting_with("b").after("a").before("z"), "b bb"),
            (TAGS.after("b" * 5000), "c"),
            (TAGS.after(await self.row.first(TAGS)).before(await self.row.last(TAGS)), "b bb"),
            (TAGS.from_end_of(TAGS.starting_with("b")), "c"),
        ):
            self.assertEqual(await self.row.keys(span), expected.split())
        await self.row.delete_all_but(TAGS["b"])
        self.assertEqual(await self.row.keys(WHOLE_ROW), [b"tag/b"])

    async def test_different_types_are_loaded_with_one_request(self):
        await self.row.mutate([TITLE.put(""), TAGS["a"].mark(), TAGS["b"].mark()])
        loaded = await self.row.load([TITLE, COUNTS["a"]], [TAGS.first(1)])
        self.assertTrue(loaded[TITLE])
        self.assertEqual((loaded[TITLE].value_or("?"), loaded[COUNTS["a"]].value_or(0)), ("", 0))
        self.assertEqual((loaded.page(TAGS).keys(), loaded.page(TAGS).more), (["a"], True))
        self.assertEqual(self.table.cost["requests"], 1)

    async def test_interleaved_columns_are_told_apart(self):
        await self.row.mutate([COUNTS["a"].add(1), LABELS["a"].put("A"), LABELS["b"].put("B")])
        self.assertEqual((await self.row.load_all(LABELS)).within(LABELS).values(), ["A", "B"])
        self.assertEqual(ROWS.declaration_of(b"box/a/count").meaning, "the cards")
        self.assertIs(ROWS.declaration_of(b"used").codec, COUNTER)
        self.assertIsNone(ROWS.declaration_of(b"box/a/other"))

    async def test_long_span_is_read_completely(self):
        for number in range(PAGE_CELLS + 2):
            await self.row.put(CARDS["a", number], Card(""))
        numbers = [each.key async for each in self.row.scan(CARDS.under("a"))]
        self.assertEqual(numbers, list(range(PAGE_CELLS + 2)))
        self.assertEqual(len(await self.row.take(CARDS, PAGE_CELLS + 1)), PAGE_CELLS + 1)

    async def test_update_is_repeated_after_another_change(self):
        def extend(old):
            if old is None:
                Deferred.fromCoroutine(self.row.put(TITLE, "theirs"))
            return f"{old}, ours"

        self.assertEqual(await self.row.update(TITLE, extend), "theirs, ours")
        read = await self.row.read(TITLE)
        await self.row.update(TITLE, lambda old: old)
        self.assertEqual(self.table.version, read.version)
        await self.row.update(TITLE, lambda _: None)
        self.assertFalse(await self.row.has_any())
        with self.assertRaises(Conflict):
            await self.row.mutate(read.replace("late"))

    def test_columns_are_compared_by_their_names(self):
        same = TAGS["a"], TAGS["a"]
        self.assertEqual((same[0] == same[1], same[0] != same[1], len({*same})), (True, False, 1))

    def test_column_cannot_be_declared_twice(self):
        self.assertRaises(ValueError, ROWS.column, "title", COUNTER, "")

    async def test_gap_in_a_consecutive_log_makes_a_follower_start_over(self):
        log = ChangeLog(LOG.entries, is_consecutive=True)
        await self.row.mutate([TITLE.put("t"), *(log.entries[x].put("x") for x in (2, 4, 5))])
        page, loaded = await log.read_with(self.row, 3, 10, [TITLE])
        self.assertEqual((page.keys(), loaded[TITLE].value), ([4, 5], "t"))
        for position in (0, 1, 2):
            with self.assertRaises(LogExpired):
                await log.read(self.row, position, 10)

    async def test_follower_gets_each_later_entry_or_has_to_start_over(self):
        await self.row.mutate([LOG.entries.append("a")])
        position = await LOG.position(self.row)
        for text in "bcd":
            await self.row.mutate([LOG.entries.append(text)])
        await self.row.mutate(LOG.forget([await self.row.first(LOG.entries)]))
        entries = [each async for each in LOG.follow(self.row, position, page_size=2)]
        self.assertEqual([each.value for each in entries], ["b", "c", "d"])
        await self.row.mutate(LOG.forget(entries))
        with self.assertRaises(LogExpired):
            await LOG.read(self.row, position, 10)
        self.assertFalse(await LOG.read(self.row, await LOG.position(self.row), 10))
