"""Tests of the search in all features, and of its results in chat and among people."""

from collections import Counter
from datetime import UTC, datetime

from twisted.internet.defer import Deferred

from penncloud.services.base.declarations import Feature
from penncloud.services.base.search import WAIT_S
from penncloud.services.base.search_results import ResultKind
from penncloud.services.base.text_index.query import BadQuery, highlight, parse_search, snippet
from penncloud.services.base.text_index.segments import decode_block
from penncloud.services.chat import indexing, search
from penncloud.services.chat.indexing import INDEX_ROWS, INDEXING, author_term
from penncloud.services.chat.model import (
    ANY_CHANGES,
    CHANGES,
    GENERAL,
    MESSAGES,
    NO_ID,
    Message,
    put_message,
)
from penncloud.store.table import BACKUP_ROW, Unavailable, scan_all
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_table import READS
from tests.services.chat.case import ChatCase


class SearchCase(ChatCase):
    def find(self, text, user="anna", kind="message", limit=50, after=""):
        query = parse_search(text)
        (section,) = self.do(self.cloud.search.find(user, query, limit, kind=kind, after=after))
        self.assertFalse(section.has_failed)
        return section.found

    def found(self, text, user="anna"):
        return [each.snippet for each in self.find(text, user).results]

    def titles(self, text, kind, user="anna"):
        return [each.title for each in self.find(text, user, kind).results]

    def post(self, text, author="anna", **where):
        self.clock.advance(1)
        return self.say(text, author, **where)

    def run_jobs(self):
        self.clock.advance(INDEXING.delay_s)
        self.do(run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment))

    def append(self, texts, channel=GENERAL):
        """Write messages as a server of 0.3 does, which requests no job."""
        for text in texts:
            self.clock.advance(0.01)
            value = Message("berta", text, self.cloud.environment.now())
            self.do(self.table.mutate(channel.row, [MESSAGES.append(value)]))

    def terms(self, channel=GENERAL):
        async def read():
            cells = scan_all(self.table, INDEX_ROWS.row(channel.id))
            return {x async for c in cells if b"/terms/" in c.col for x in decode_block(c.value)}

        return self.do(read())

    def check(self, expected, user="anna"):
        """The results are the same before and after the job."""
        for _ in range(2):
            self.assertEqual({text: self.found(text, user) for text in expected}, expected)
            self.run_jobs()


class MessageTests(SearchCase):
    def test_untidy_queries(self):
        cafe, tokyo, link = (
            "Café in der Straße",
            "明日は東京で会議",
            "mail kim@example.org, see https://example.org/a?b=1",
        )
        for text in (cafe, tokyo, link, "**cold** room", "room is cold"):
            self.post(text)
        self.check(
            {
                "CAFE  strasse": [cafe],
                "cafe\u0301\u00a0der": [cafe],
                "stra": [cafe],
                "stra ": [],
                "cafe d": [cafe],
                "cafe - straße": [cafe],
                "東京": [tokyo],
                "京都": [],
                "<Kim@Example.org>": [link],
                "https://example.org/a?b=1": [link],
                "cold room": ["room is cold", "cold room"],
                "“cold room”": ["cold room"],
                '"cold ro': ["cold room"],
                "cold -is": ["cold room"],
                "cold is:unread": [],
            }
        )

    def test_an_emoji_is_found_where_its_name_was_typed(self):
        self.post("done :tada::+1::skin-tone-3:")
        self.post("10:100:00")
        self.check({"🎉": ["done 🎉👍🏼"], "👍🏼": ["done 🎉👍🏼"], "💯": []})

    def test_channels_and_authors(self):
        self.do(self.cloud.people.update("berta", full_name="Berta Müller"))
        self.create("lab")
        direct = self.do(self.channels.direct("anna", ["carl"])).channel
        self.post("ice 1")
        self.post("ice 2", "berta", channel="lab")
        self.post("ice 3", "carl", channel=direct.id)
        self.check(
            {
                "ice": ["ice 3", "ice 2", "ice 1"],
                "ice in:#lab": ["ice 2"],
                "IN: #Lab": ["ice 2"],
                "ice in:lab in:#general": ["ice 2", "ice 1"],
                "ice -in:#lab": ["ice 3", "ice 1"],
                "ice in:@carl": ["ice 3"],
                "from:@Berta": ["ice 2"],
                "from:berta@penncloud": ["ice 2"],
                'from:"berta muller"': ["ice 2"],
                "from:me from:@carl ice": ["ice 3", "ice 1"],
                "ice -from:me": ["ice 3", "ice 2"],
                "from:berta@elsewhere.example": [],
            }
        )
        (result,) = self.find("from:@berta").results
        self.assertEqual((result.title, result.place), ("Berta Müller", "#lab"))

    def notes(self, text):
        sections = self.do(self.cloud.search.find("anna", parse_search(text), 5))
        return [str(each.found.note) for each in sections if each.found.note]

    def test_channel_is_not_reported_as_a_missing_folder(self):
        self.create("lab")
        self.post("ice", channel="lab")
        self.assertEqual(self.notes("ice in:lab"), [])
        self.assertEqual(self.notes("ice in:nowhere"), ["There is no folder “nowhere”."])

    def test_place_with_a_sign_is_not_reported_as_a_missing_folder(self):
        for text in ("in:@carl", "ice -in:@carl", "ice -in:#general"):
            self.assertEqual(self.notes(text), [], text)

    def test_edits_deletions_and_replies(self):
        first, second = self.post("red apple"), self.post("red secret")
        reply = self.post("red reply", thread=second.id)
        self.run_jobs()
        self.assertIn("secret", self.terms())
        self.do(self.messages.edit(self.open(), first.id, "green apple"))
        self.do(self.messages.delete(self.open(), second.id))
        self.check({"red": ["red reply"], "apple": ["green apple"], "gree": ["green apple"]})
        self.assertEqual(self.find("reply").results[0].url, GENERAL.url(reply.id))
        self.assertEqual(self.terms(), {"green", "apple", "red", "reply", author_term("anna")})

    def test_only_what_the_user_may_read_now(self):
        private = self.create("board", is_private=True)
        self.create("open")
        self.do(self.channels.add(private, ["berta"]))
        direct = self.do(self.channels.direct("anna", ["berta"])).channel
        for name in ("board", "open", direct.id):
            self.post(f"salary {name[0]}", channel=name)
        self.check({"salary": ["salary D", "salary o", "salary b"]}, "berta")
        self.assertEqual(self.titles("#boa", "channel", "berta"), ["board"])
        self.do(self.channels.remove(private, "berta"))
        self.assertEqual(self.found("salary", "berta"), ["salary D", "salary o"])
        self.assertEqual(self.found("salary", "carl"), ["salary o"])
        for user in ("berta", "carl"):
            self.assertEqual(self.titles("o", "channel", user), ["open"])
            for place in ("#board", private.channel.id):
                self.assertEqual(self.found(f"salary in:{place}", user), [])
            notes = (self.find(f"in:#{name}", user).note for name in ("board", "bored"))
            self.assertEqual(next(notes).replace("board", "bored"), next(notes))

    def test_messages_of_0_3_are_indexed_and_the_newest_found_meanwhile(self):
        self.patch(indexing, "_PER_SEGMENT", 60)
        self.patch(search, "_MAX_CATCH_UP", 1)
        self.append(f"old n{number}x" for number in range(400))
        self.assertEqual(self.found("n399x"), ["old n399x"])
        self.assertIn("still being indexed", self.find("n150x").note)
        self.run_jobs()
        for number in (0, 59, 60, 150, 399):
            found = self.find(f"n{number}x")
            self.assertEqual((len(found.results), found.note), (1, ""))

    def test_imported_history(self):
        self.post("new freezer")
        self.run_jobs()
        old = Message("", "old freezer", 5.0, id=f"{NO_ID}.{5:014x}", shown_as="Zoë Day")
        self.do(self.table.mutate(GENERAL.row, [put_message(old), CHANGES.append(ANY_CHANGES)]))
        self.check({"freezer": ["new freezer", "old freezer"], 'from:"zoe day"': ["old freezer"]})
        self.check({"from:Zoë": ["old freezer"], "freezer -from:@day": ["new freezer"]})
        self.assertEqual(self.find("freezer").note, "")

    def test_dates(self):
        for day in (1, 2, 3):
            time_s = datetime(1999, 3, day, 23, 30, tzinfo=UTC).timestamp()
            value = Message("berta", f"ice {day}", time_s)
            self.do(self.table.mutate(GENERAL.row, [MESSAGES.append(value)]))
        self.check(
            {
                "ice before:2.3.1999": ["ice 1"],
                "ice until:1999-03-02": ["ice 2", "ice 1"],
                "after:1999-03-02 in:#general": ["ice 3", "ice 2"],
                "ice after:1999 before:1999-03-03 from:@berta": ["ice 2", "ice 1"],
                "on:1999-03-02": ["ice 2"],
                "on:1998": [],
            }
        )
        first = self.find("on:1999", limit=2)
        self.assertEqual(self.find("on:1999", after=first.next).results[0].snippet, "ice 1")
        self.assertIn("is not a date", self.find("ice before:soon").note)

    def test_index_that_a_backup_has_saved_later_than_its_channel(self):
        lost = self.post("lost")
        self.run_jobs()
        self.do(self.table.mutate(GENERAL.row, [MESSAGES[lost.id].delete()]))
        self.do(self.table.put(BACKUP_ROW, b"restored", b"1.0"))
        self.post("later")
        self.run_jobs()
        self.assertEqual(self.terms(), {"later", author_term("anna")})

    def test_deleted_account_leaves_the_index(self):
        notes = self.do(self.channels.direct("carl", [])).channel
        self.post("diary", "carl", channel=notes.id)
        self.post("bye", "carl")
        self.run_jobs()
        self.do(self.chat.delete("carl"))
        self.run_jobs()
        self.assertEqual(self.terms(notes), set())
        self.assertNotIn(author_term("carl"), self.terms())
        self.check({"bye": ["bye"], "from:@carl": []})

    def test_segments_that_are_merged_during_a_search(self):
        for number in range(3):
            self.post(f"pear {number}")
            self.run_jobs()
        self.post("pear 3")
        reads, merged = self.table.record(READS), []

        def merge_once_the_index_is_read(read):
            if read.row.startswith(b"chat/") and any(
                x.row.startswith(b"chat-index/") for x in reads
            ):
                overtaking.stop()
                merged.append(self.run_jobs())

        overtaking = self.table.before(READS, merge_once_the_index_is_read)
        self.assertEqual(self.found("pear"), [f"pear {number}" for number in (3, 2, 1, 0)])
        self.assertTrue(merged)

    def test_pages_have_each_message_once(self):
        self.patch(search, "MAX_EXAMINED", 6)
        self.create("lab")
        for number in range(30):
            words = "cold room" if number % 10 < 4 else "room cold"
            self.post(f"{words} {number}", channel=("lab", "general")[number % 2])
            if number % 4 == 0:
                self.run_jobs()
        texts, after = [], ""
        for _ in range(30):
            page = self.find('"cold room"', limit=3, after=after)
            texts += [each.snippet for each in page.results]
            if not (after := page.next):
                break
        self.assertEqual(texts, [f"cold room {n}" for n in range(29, -1, -1) if n % 10 < 4])
        self.assertIn("invalid", self.find("cold", after="x").note)

    def test_cost_does_not_follow_the_number_of_messages(self):
        def costs(count):
            self.append([*["usual"] * count, *["fresh"] * 10])
            self.do(self.cloud.jobs.schedule(INDEXING))
            self.run_jobs()
            self.table.cost.clear()
            self.assertEqual(len(self.find("usual", limit=5).results), 5)
            self.assertEqual(self.found("missing"), [])
            return Counter(self.table.cost)

        small, large = costs(20), costs(900)
        # The second segment takes one more read.
        self.assertLessEqual(large["requests"], small["requests"] + 1)
        self.assertLessEqual(large["cells"], small["cells"] + 1)

    def test_a_channel_takes_four_reads_and_later_fewer(self):
        def requests(names):
            for name in names:
                self.create(name)
                self.post("hello world", channel=name)
            self.run_jobs()
            self.table.cost.clear()
            self.assertEqual(self.found("nothing here"), [])
            return self.table.cost["requests"]

        few = requests(["a"])
        # The second search also validates what the first one has read, with two requests.
        self.assertEqual(requests([f"c{n}" for n in range(10)]) - few, 40 + 2)
        requests([])
        self.assertLess(requests([]) - few, 20)


class PeopleTests(SearchCase):
    def test_names_and_addresses(self):
        self.do(self.cloud.people.update("berta", full_name="Berta Müller"))
        for text in ("MULL", "müller berta", "@berta", "Berta Müller <berta@penncloud>"):
            self.assertEqual(self.titles(text, "person"), ["Berta Müller"], text)
        for text in ("berta@elsewhere.example", "berta -müller", "berta in:#general"):
            self.assertEqual(self.titles(text, "person"), [], text)


class _Troubled(Feature):
    name = "memos"
    result_kinds = (ResultKind("slow", "Memos", "file"), ResultKind("down", "Cards", "file"))

    async def search(self, user, query, limit, kind, after):
        if kind.name == "down":
            raise Unavailable
        self.waiting = Deferred()
        await self.waiting


class ServiceTests(SearchCase):
    def test_slow_and_unavailable_features_leave_the_others(self):
        self.cloud.features.append(feature := _Troubled(self.table))
        answer = Deferred.fromCoroutine(self.cloud.search.find("anna", parse_search("berta"), 5))
        self.assertNoResult(answer)
        self.clock.advance(WAIT_S)
        sections = {each.kind.name: each for each in self.successResultOf(answer)}
        self.assertEqual([name for name in sections if sections[name].has_failed], ["slow", "down"])
        self.assertIn("memos took too long", sections["slow"].found.note)
        self.assertIn("cards is not available", sections["down"].found.note)
        self.assertEqual(sections["person"].found.results[0].title, "berta")
        self.assertTrue(feature.waiting.called)

    def test_too_long(self):
        self.assertRaises(BadQuery, parse_search, "x" * 501)
        self.assertRaises(BadQuery, parse_search, " ".join(map(str, range(61))))

    def test_highlights_and_snippets(self):
        query = parse_search("strasse cafe")
        parts = [("Cafe\u0301", True), (", ", False), ("Straße", True), (" 5", False)]
        self.assertEqual(highlight("Cafe\u0301, Straße 5", query), parts)
        line = snippet("word " * 1000 + "Straße\n" + "more " * 100, query)
        self.assertRegex(line, r"^…(word ){4,6}Straße more .{100,130}…$")
