"""Tests of imports from Slack."""

import json

from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.text_index.query import parse_search
from penncloud.services.chat.indexing import INDEXING
from penncloud.services.chat.model import NoSuchChannel
from penncloud.services.chat.slack.export import MAX_ITEM_CHARS
from penncloud.services.chat.slack.people import BadMapping
from penncloud.services.chat.slack.writer import BATCH_POSTS
from penncloud.services.formats.sources import SourceError
from penncloud.services.joining.feature import JoiningFeature
from penncloud.store.table import Unavailable
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_table import WRITES
from tests.services.chat.slack_case import LONG_AGO, SlackCase, post, room


class MessageTests(SlackCase):
    def test_messages_keep_their_people_times_and_marks(self):
        reactions = [
            {"name": "+1", "users": ["UBERTA", "UCARL"]},
            {"name": "partyparrot", "users": ["UANNA"]},
        ]
        day = [
            post(3, "Built", "", subtype="bot_message", username="anna"),
            post(0, "joined", subtype="channel_join"),
            post(1, "*Hi* <@UBERTA> <#CLAB>", reactions=reactions, edited={"ts": "1600000000.0"}),
            post(2, "", "UCARL", files=[{"name": "a.pdf", "permalink": "https://s.org/a"}]),
        ]
        pins = [{"id": day[2]["ts"], "user": "UBERTA"}]
        report = self.run_import({"lab": day}, channels=[room("lab", pins=pins)])
        first, second, third = self.stored()
        self.assertEqual((first.author, first.text), ("anna", "**Hi** @berta #lab"))
        self.assertEqual((int(first.sent), first.edited), (LONG_AGO + 1, 1_600_000_000))
        access = self.open(SYSTEM, "lab")
        self.assertEqual((first.mentions, first.channels), (("berta",), {"lab": access.channel.id}))
        self.assertEqual(first.reactions, {"👍": ("berta", "Carl S (former member)")})
        self.assertEqual(self.do(access.history.pinned()), [first])
        self.assertEqual((second.author, second.shown_as), ("", "Carl S"))
        self.assertEqual((third.author, third.shown_as), ("", "anna"))
        skipped = {what.split()[0]: count for what, count in report.left_out.items()}
        self.assertEqual(skipped, {"Notices": 1, "Reactions": 1, "Files,": 1})

    def test_messages_stand_at_their_time_and_are_read(self):
        start = self.cloud.environment.now() - LONG_AGO
        for text in ("first here", "second here"):
            self.say(text)
            self.clock.advance(100)
        cursor = self.do(self.open().history.position())
        news = self.do(self.cloud.notifications.news("berta"))
        day = [post(int(start) + second, f"{second} <@UBERTA>") for second in (150, -50, 50)]
        self.run_import({"general": day})
        expected = ["-50 @berta", "first here", "50 @berta", "second here", "150 @berta"]
        self.assertEqual(self.read("general"), expected)
        self.assertEqual(self.unread("berta"), {"general": 2})
        self.assertEqual(self.do(self.cloud.notifications.news("berta")), news)
        changes = self.do(self.open().history.changes(cursor))
        self.assertEqual((changes.is_reset, changes.new), (True, ()))
        self.say("later")
        self.assertEqual(self.read("general")[-1], "later")

    def test_threads_with_broadcasts_and_missing_roots(self):
        later = [
            post(3, "answer", "UBERTA", root=1),
            post(4, "to all", root=1, subtype="thread_broadcast"),
        ]
        self.run_import({"lab": later})
        self.assertEqual(self.tally.added, 2)
        (root,) = self.stored()
        self.assertIn("not in the export", root.text)
        self.say("from here", channel="lab", thread=root.id)
        earlier = [post(1, "question", root=1), post(2, "hm", "UCARL", root=1)]
        self.run_import({"lab": earlier})
        self.assertEqual(self.tally.added, 2)
        (root,) = self.stored()
        self.assertEqual((root.text, root.author, root.shown_as), ("question", "anna", ""))
        self.assertEqual(self.read(thread=root.id), ["hm", "answer", "to all", "from here"])
        self.assertEqual(root.replies, 4)

    def test_a_later_export_adds_what_is_new_and_undoes_nothing(self):
        cheer = [{"name": "tada", "users": ["UANNA"]}]
        day = [post(n, f"m{n}", reactions=cheer, pinned_to=["CLAB"]) for n in range(4)]
        self.run_import({"lab": day})
        ids, access = [each.id for each in self.stored()], self.open("anna", "lab")
        self.do(self.messages.delete(access, ids[0]))
        self.do(self.messages.edit(access, ids[1], "edited here"))
        self.do(self.messages.react(access, ids[2], "tada", is_on=False))
        self.do(self.messages.pin(access, ids[2], is_on=False))
        edited = post(3, "edited there", edited={"ts": "1600000000"})
        both = day[1] | {"text": "edited there, too", "edited": {"ts": "9000000000"}}
        later = [day[0], both, day[2], edited, post(4, "new"), post(5, "late answer", root=0)]
        self.run_import({"lab": later})
        self.assertEqual((self.tally.added, self.tally.updated, self.tally.present), (2, 1, 3))
        self.run_import({"lab": day})
        self.assertEqual(self.read(), ["", "edited here", "m2", "edited there", "new"])
        self.assertEqual(self.read(thread=ids[0]), ["late answer"])
        self.assertEqual((self.stored()[2].reactions, self.stored()[2].pinned_by), ({}, ""))

    def test_an_import_can_die_at_any_write(self):
        days = {"lab": [post(1, "a"), post(2, "b", root=1)], "D1": [post(1, "c")]}
        writes = []

        def die(write, _):
            if (key := (write.row, repr(write.operations)[:50])) not in writes:
                writes.append(key)
                raise Unavailable("the answer is lost")

        self.table.after(WRITES, die)
        lists = {"groups": [room("lab", "UANNA", "UBERTA")], "dms": [room("", id="D1")]}
        for _ in range(50):
            try:
                self.run_import(days, **lists)
                break
            except Unavailable:
                continue
        self.assertGreater(len(writes), 5)
        self.assertEqual(self.unread("anna"), {"general": 0, "lab": 0, ("anna",): 0})
        self.assertEqual([(x.text, x.replies) for x in self.stored()], [("a", 1)])
        self.assertEqual(self.members("lab"), ["anna", "berta"])

    def test_a_batch_costs_a_few_requests(self):
        def requests(name, batches):
            before = self.table.cost["requests"]
            self.run_import({name: [post(n, "x") for n in range(batches * BATCH_POSTS)]})
            return self.table.cost["requests"] - before

        requests("first", 1)
        self.assertLessEqual(requests("large", 4) - requests("small", 1), 3 * 2)

    def test_search_finds_imported_messages(self):
        def run_jobs():
            self.clock.advance(INDEXING.delay_s)
            self.do(run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment))

        self.say("A pelican here")
        run_jobs()
        self.run_import({"general": [post(1, "A pelican"), post(2, "Which pelican?", root=1)]})
        run_jobs()
        query = parse_search("pelican")
        (section,) = self.do(self.cloud.search.find("berta", query, 9, kind="message", after=""))
        self.assertEqual(len(section.found.results), 3)

    def test_blocks_of_unknown_kinds_are_counted(self):
        blocks = [{"type": "markdown", "text": "a"}, {"type": "divider"}, {"type": "poll"}]
        message = post(1, "", blocks=blocks, attachments=[{"blocks": [{"type": "input"}]}])
        report = self.run_files(self.files({"lab": [message]}))
        self.assertEqual(self.read(), ["a"])
        self.assertEqual(report.left_out, {"Blocks that chat cannot show, such as forms": 2})

    def test_a_dry_run_writes_nothing(self):
        self.table.before(WRITES, self.fail)
        self.run_files(self.files({"lab": [post(1, "a"), post(2, "b", root=1)]}), is_dry=True)
        self.assertEqual(self.tally.added, 2)
        self.refuses(NoSuchChannel, self.channels.open(SYSTEM, "lab"))

    def test_two_workspaces_can_share_a_channel_and_a_microsecond(self):
        for number in "12":
            self.run_import({"lab": [post(1, number)]}, channels=[room("lab", id=number)])
        self.assertEqual(self.read(), ["1", "2"])


class ChannelTests(SlackCase):
    def test_a_topic_keeps_its_addresses_and_names(self):
        topic = "*Call* <https://z.org/1|here> or <http://a.org|a.org>, ask <@UANNA> :tada:"
        self.run_import({}, channels=[room("lab", "UANNA", topic={"value": topic})])
        self.assertEqual(
            self.open("anna", "lab").channel.topic,
            "Call here (https://z.org/1) or http://a.org, ask @anna 🎉",
        )

    def test_channels_keep_their_settings_and_members(self):
        settings = {"creator": "UBERTA", "is_archived": True, "purpose": {"value": "R &amp; D"}}
        groups = [room("Büro", "UANNA", "UBERTA", "UCARL", **settings)]
        self.run_import({"Bu\u0308ro": [post(1, "a")]}, groups=groups)
        channel = self.open("anna", "büro").channel
        self.assertEqual((channel.topic, channel.managers), ("R & D", ("berta",)))
        self.assertEqual((channel.is_private, channel.is_archived), (True, True))
        self.assertEqual((self.read("büro"), self.members("büro")), (["a"], ["anna", "berta"]))

    def test_private_channels_are_never_merged(self):
        self.create("open", "carl")
        for name in ("closed", "lab"):
            self.create(name, "carl", is_private=True)
        days = {name: [post(1, name)] for name in ("open", "closed", "lab", "general")}
        groups = [room("open"), room("closed"), room("general")]
        for _ in range(2):
            self.run_import(days, groups=groups, channels=[room("lab")])
        for name in days:
            self.assertEqual((self.read(name), self.read(f"{name}-slack")), ([], [name]))
        self.assertEqual(self.members("closed") + self.members("lab"), ["carl", "carl"])
        self.refuses(NoSuchChannel, self.channels.open("carl", "open-slack"))

    def test_a_channel_that_became_private_in_slack_gets_nothing_more(self):
        self.run_import({"lab": [post(1, "public")]})
        self.run_import({"lab": [post(2, "secret")]}, groups=[room("lab")])
        self.assertEqual(self.read(), ["public"])
        self.assertEqual(self.problems, ["lab: it is private in Slack, but #lab is public here"])

    def test_changes_here_outlast_a_repeat(self):
        lists = {"groups": [room("lab", "UANNA", "UBERTA", topic={"value": "old"})]}
        self.run_import({"lab": [post(1, "a")]}, **lists)
        self.do(self.channels.update(self.open(SYSTEM, "lab"), managers=("anna",)))
        self.do(self.channels.remove(self.open("anna", "lab"), "berta"))
        self.do(self.channels.update(self.open("anna", "lab"), name="work", topic="new"))
        self.run_import({"lab": [post(2, "b")]}, **lists)
        self.assertEqual((self.read("work"), self.members("work")), (["a", "b"], ["anna"]))
        self.assertEqual(self.open("anna", "work").channel.topic, "new")

    def test_a_direct_conversation_joins_that_of_the_same_people(self):
        channel = self.do(self.channels.direct("anna", ["berta"])).channel
        self.say("here", channel=channel.id)
        self.run_import({"D1": [post(1, "there")]}, dms=[room("", "UANNA", "UBERTA", id="D1")])
        self.assertEqual(self.read(channel.id), ["there", "here"])


class PeopleTests(SlackCase):
    def test_names_and_recovery_addresses_match_nobody(self):
        self.do(self.cloud.accounts.set_recovery_address("carl", "carl@elsewhere.org"))
        report = self.run_import({"lab": []})
        self.assertEqual(report.accounts, {"UANNA": "anna", "UBERTA": "berta"})
        self.assertEqual([each.id for each in report.unmatched], ["UCARL"])

    def test_the_address_of_an_invitation_matches(self):
        self.do(self.cloud.feature(JoiningFeature).addresses.set("carl", "Carl@elsewhere.org"))
        self.assertEqual(self.run_import({"lab": []}).accounts["UCARL"], "carl")

    def test_a_better_mapping_gives_people_their_messages_and_conversations(self):
        message = post(
            1, "I am <@UCARL>", "UCARL", reactions=[{"name": "tada", "users": ["UCARL"]}]
        )
        days = {"lab": [message], "D1": [message]}
        lists = {"groups": [room("lab", "UCARL")], "dms": [room("", "UANNA", "UCARL", id="D1")]}
        self.run_import(days, **lists)
        self.assertEqual(self.unread("anna"), {"general": 0, ("Carl S (former member)", "anna"): 0})
        self.assertEqual(self.unread("carl"), {"general": 0})
        for mapping in ("Slack;Here\r\ncarl@elsewhere.org;Carl\r\n", ""):
            self.run_import(days, mapping, **lists)
            self.assertEqual(self.unread("carl"), {"general": 0, "lab": 0, ("anna", "carl"): 0})
            for name in ("lab", self.do(self.channels.direct("carl", ["anna"])).channel.id):
                (stored,) = self.stored(name)
                self.assertEqual((stored.author, stored.shown_as), ("carl", ""))
                self.assertEqual((stored.text, stored.reactions), ("I am @carl", {"🎉": ("carl",)}))

    def test_a_header_tells_the_columns_of_a_mapping(self):
        for mapping in ("Name,User,Slack name\nB,berta,carl", ",carl,,berta"):
            report = self.run_files(self.files({}), mapping, is_dry=True)
            self.assertEqual((report.accounts["UCARL"], report.accounts["UBERTA"]), ("berta",) * 2)

    def test_a_mapping_takes_the_names_that_the_output_shows_unless_two_have_one(self):
        files = self.files({})
        report = self.run_files(files, "carl  s;berta", is_dry=True)
        self.assertEqual(report.accounts["UCARL"], "berta")
        files["users.json"][0]["profile"]["real_name"] = "Carl S"
        error = self.assertRaises(BadMapping, self.run_files, files, "Carl S,carl")
        self.assertIn("several people have the name “Carl S”; use UANNA or UCARL", str(error))

    def test_a_wrong_mapping_is_refused_with_its_line(self):
        self.run_import({"lab": []})
        for mapping, problem in {
            "UCARL,karl": "line 1 of the mapping: there is no account “karl”",
            "UCARL,carl\nzoe,anna": "line 2 of the mapping: nobody in the export",
            "UCARL,carl\n@carl,anna": "line 2 of the mapping: an earlier line",
            "carl=carl": "the mapping matches nobody",
            "UANNA,carl": "an earlier import has matched Anna S with anna",
        }.items():
            error = self.assertRaises(BadMapping, self.run_import, {"lab": []}, mapping)
            self.assertIn(problem, str(error))

    def test_a_deleted_account_loses_its_imported_messages_and_its_match(self):
        self.run_import({"lab": [post(1, "a", "UCARL")]}, "UCARL,carl")
        self.do(self.chat.delete("carl"))
        report = self.run_import({"lab": [post(1, "a", "UCARL")]})
        self.assertEqual(self.stored()[0].author, "carl (former member)")
        self.assertNotIn("UCARL", report.accounts)


class FileTests(SlackCase):
    def test_an_export_that_was_packed_again(self):
        files = self.files({"lab": [post(1, "é")], "lost": []}, channels=[room("lab")])
        files["lab/2017-07-14.json"] = json.dumps([post(1, "é")], ensure_ascii=False).encode(
            "utf-16"
        )
        packed = {f"My export/{name}": each for name, each in files.items()}
        self.run_files(packed | {f"__MACOSX/My export/._{name}": b"\0\5" for name in files})
        self.assertEqual(self.read(), ["é"])
        self.assertEqual(self.problems, ["My export/lost: no list of the export has this channel"])

    def test_damaged_days_are_named_and_the_rest_is_imported(self):
        files = self.files({"lab": b"[\n%b,\n{" % json.dumps(post(1, "a")).encode()})
        files["lab/2017-07-15.json"] = b'[{"text": "%b"}]' % (b"x" * 2 * MAX_ITEM_CHARS)
        files["lab/2017-07-16.json"] = [post(2, "b" * 300_000), {"ts": "soon", "text": "c"}]
        report = self.run_files(files)
        self.assertEqual([len(text) for text in self.read()], [1, 40_000])
        self.assertEqual(sum(report.left_out.values()), 2)
        expected = [
            "lab/2017-07-14.json: line 3: an entry is not valid JSON",
            "lab/2017-07-15.json: line 1: an entry is damaged or too large",
        ]
        self.assertEqual(self.problems, expected)

    def test_other_files_are_refused(self):
        for files, problem in [
            ({"a.txt": b""}, "it has no channels.json"),
            ({"a/channels.json": [], "b/channels.json": []}, "several exports"),
            ({"channels.json": [], "groups.json": b"<html>"}, "groups.json: line 1"),
        ]:
            self.assertIn(problem, str(self.assertRaises(SourceError, self.run_files, files)))
