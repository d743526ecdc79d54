"""Imports of PST files, through the confined child."""

import contextlib
import io
import os
import signal
from email import message_from_bytes, policy
from pathlib import Path

import msgspec
from attrs import evolve

from penncloud.platform.children.confinement import missing_mechanisms
from penncloud.platform.i18n.messages import Number, Wording
from penncloud.services.formats.check_results import CheckResult
from penncloud.services.formats.ledger import Ledger
from penncloud.services.formats.sources import SourceError
from penncloud.services.moving.check import Check
from penncloud.services.moving.destination import Destination
from penncloud.services.moving.locations import OnDisk, Reading
from penncloud.services.moving.outlook.items import CATEGORIES
from penncloud.services.moving.outlook.origin import OutlookOrigin
from penncloud.services.moving.outlook.process import Process
from penncloud.services.moving.outlook.wire import Answer, Converted, Failed, GetItem
from penncloud.services.moving.plans.people_lists import PersonEntry
from penncloud.services.moving.plans.systems import OutlookFiles
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_connector import MemoryConnector
from tests.services.moving.pst_files import PstFile, at
from tests.services.moving.takeout_case import TakeoutCase


def item(subject, kind="Note"):
    return {0x1A: f"IPM.{kind}", 0x37: subject}


def with_inbox(*items):
    file = PstFile()
    file.folder("Inbox", items)
    return file.encode()


class ImportTests(TakeoutCase):
    def origin(self, location):
        return OutlookOrigin(self.cloud.environment, location)

    def test_command(self):
        file = PstFile()
        inbox = [item("one") | {CATEGORIES: ["Büro", "a, b"]}, None, item("two")]
        parent = file.folder("Входящие", [*inbox, item("Stray", "Contact")])
        file.folder("A/B", [item("three")], parent=parent)
        sent = file.folder("Sendu", [item("four")])
        file.folder("Deleted Items", [item("Gone", "Contact")])
        file.folder("Notes", [item("Milk", "StickyNote")], {0x3613: "IPF.StickyNote"})
        file.folder("Cache", [item("Hidden", "Contact")], {0x10F4: 1})
        party = item("Party", "Appointment") | {0x820D: at("2030-01-01")}
        file.folder("Kalender", [party, item("five")], {0x3613: "IPF.Appointment"})
        file.folder("Tasks", [item("Wash", "Task")], {0x3613: "IPF.Task"})
        copies = [item(name, "Contact.Own") | {0x300B: b"same"} for name in ("Bob", "Eve")]
        file.folder("Kontakte", copies, {0x3613: "IPF.Contact"})
        path = self.write("a.pst", file.encode({0x35E4: sent}))
        with (
            contextlib.redirect_stdout(io.StringIO()) as output,
            contextlib.redirect_stderr(output),
        ):
            code = MemoryConnector(self.cloud, finish=self.do).call(
                "import", "pst", "ada", str(path)
            )
        self.assertEqual(code, 1)
        for text in ("#2: it is damaged", "Gone", "IPM.StickyNote", "a.pst/Cache"):
            self.assertIn(text, output.getvalue())
        others = ("INBOX/two", "INBOX/A_B/three", "Sent/four", "Kalender/five")
        self.assertEqual(self.mail(), {"INBOX/one": ["Büro", "a, b"]} | {x: [] for x in others})
        self.assertEqual(self.events(), ["Calendar/Party", "Tasks/Wash"])
        self.assertEqual(self.contacts(), ["Contacts/Bob", "Contacts/Eve", "Входящие/Stray"])
        again = self.copy(OnDisk(path))
        self.assertEqual((again.added, len(again.failures)), ({}, 1))
        self.assertEqual(again.present, {"mail": 5, "events": 1, "tasks": 1, "contacts": 3})

    def test_only_identical_messages_are_merged_and_they_are_counted(self):
        file = PstFile()
        file.folder("Inbox", [item("a")] * 9 + [item("a") | {0x65: "bob@a.org"}])
        file.folder("Contacts", [item("Bo", "Contact") | {0x3A1C: each} for each in "1234"])
        path = OnDisk(self.write("a.pst", file.encode()))
        self.assertEqual(self.copy(path).added, {"mail": 2, "contacts": 4})
        self.assertRegex(self.record.notes[0], "identical.*: 8")
        self.assertEqual((self.copy(path).added, len(self.contacts())), ({}, 4))

    def test_command_counts_the_notes_that_it_does_not_list(self):
        path = self.write("a.pst", with_inbox(*[item("Milk", "StickyNote")] * 103))
        with (
            contextlib.redirect_stdout(io.StringIO()) as output,
            contextlib.redirect_stderr(output),
        ):
            MemoryConnector(self.cloud, finish=self.do).call("import", "pst", "ada", str(path))
        self.assertIn(
            f"what is left out: {103 - output.getvalue().count('Milk')}\n", output.getvalue()
        )

    def test_a_second_pass_yields_the_same_messages_and_no_contact_again(self):
        passes, file = [], PstFile()
        bob = item("Bob", "Contact") | {"attachments": [None]}
        file.folder("Inbox", [item("one"), bob, None, item("two")])
        file.folder("People", [item("Eve", "Contact"), item("three")], {0x3613: "IPF.Contact"})

        def read(source):
            for _ in range(2):
                messages = [x for f in source.folders() for x in source.messages(f, 9999, b"")]
                passes.append([(x.position, x.digest, x.problem) for x in messages])
                for each in messages:
                    each.content.close()

        destination = Destination(self.cloud, "ada", Ledger())
        destination.add_mail = lambda source: source.run_in_thread(read, source)
        self.do(self.origin(OnDisk(self.write("a.pst", file.encode()))).copy_to(destination))
        self.assertEqual((len(passes[0]), passes[0]), (4, passes[1]))
        ledger = destination.ledger
        self.assertEqual((ledger.tallies["contacts"].here, len(ledger.notes)), (2, 1))

    def test_a_contact_is_brought_from_a_folder_without_missing_mail(self):
        path = self.write("a.pst", with_inbox(item("one"), item("Bob", "Contact")))
        destination = Destination(self.cloud, "ada", Ledger(), missing={})
        self.do(self.origin(OnDisk(path)).copy_to(destination))
        self.assertEqual(self.contacts(), ["Inbox/Bob"])

    def test_a_check_tells_what_cannot_come_and_what_outlook_may_lack(self):
        def check(**options):
            file, ledger = PstFile(), Ledger()
            file.folder("Inbox", [item("one"), None, item("header") | {0x8578: 1}])
            file.folder("People", [None], {0x3613: "IPF.Contact"})
            origin = self.origin(OnDisk(self.write("a", file.encode(**options))))
            self.do(origin.copy_to(Check(self.cloud, "ada", ledger)))
            return CheckResult.of(ledger)

        self.assertEqual(check(), CheckResult(missing=1, refused=2, hidden=1))
        self.copy(OnDisk(self.path / "a"))
        self.assertEqual(check(client=b"SO", lost_bytes=1), CheckResult(1, refused=3, hidden=2))

    def test_a_move_reads_an_uploaded_file(self):
        data = with_inbox(item("one"))

        async def read():
            yield data

        self.do(self.destination().add_file(["old", "bob.pst"], len(data), None, read))
        moves = self.cloud.moving.administered("root (command line)")
        id_ = self.do(moves.create(OutlookFiles("/old"), [PersonEntry("bob")], holder="ada"))
        self.do(moves.start(id_))
        self.do(run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment))
        status = self.do(moves.status(id_))
        self.assertEqual((status.stage, status.people[0].counts["mail"].here), ("finished", 1))

    def test_unusable_files_get_their_remedy(self):
        for data, text in (
            (b"", "not a PST"),
            (b"PK\3\4", "unpack"),
            (with_inbox()[:999], "the end"),
        ):
            with self.assertRaisesRegex(SourceError, text):
                self.copy(OnDisk(self.write("a.pst", data)))


class ChildTests(TakeoutCase):
    def start(self, *items):
        reading = self.reading = Reading(self.cloud.environment)
        self.addCleanup(reading.close)
        self.process = Process(
            self.clock,
            reading,
            OnDisk(self.write("a", with_inbox(*items).replace(b"rotten", b"ROTTEN"))).open(reading),
        )
        self.addCleanup(self.process.close)

    def ask(self, index, max_bytes=100_000):
        async def ask():
            request = GetItem((0, 0), index, "", max_bytes)
            return await self.reading.thread(self.process.ask, request, Converted)

        return self.do(ask())

    def test_closing_kills_a_child_that_does_not_listen(self):
        self.start(item("a"))
        self.ask(0)
        pid = self.process._running[0].pid
        os.kill(pid, signal.SIGSTOP)
        self.process.close()
        self.calls.get_nowait()()
        self.assertEqual(
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT).si_status, signal.SIGKILL
        )

    def test_attachments(self):
        inner = item("inner") | {"attachments": [{0x3705: 1, 0x3707: "ü.pdf", 0x3701: b"x" * 999}]}
        attachments = [{0x3705: 5, 0x3701: inner}, {0x3705: 7, 0x3707: "link"}, None]
        bob = {0x0C15: 1, 0x3001: "Bob", 0x3003: "/O=LAB/CN=BOB", 0x39FE: "bob@a.org"}
        self.start(
            item("outer") | {"attachments": attachments, "recipients": [bob]}, {0x1013: b"rotten"}
        )
        result = self.ask(0)
        outer, *_, file = message_from_bytes(result.data, policy=policy.default).walk()
        self.assertEqual(outer["To"], "Bob <bob@a.org>")
        self.assertEqual((file.get_filename(), file.get_content()), ("ü.pdf", b"x" * 999))
        self.assertRegex(" ".join(map(str, result.notes)), "“link”.*damaged")
        self.assertEqual(self.ask(0, 998), Failed("too large", "outer"))
        self.assertEqual(self.ask(0), result)
        self.assertEqual(len(result.notes), 2)
        self.assertIn("damaged here", str(self.ask(1).notes[0]))
        if "seccomp" not in missing_mechanisms():
            status = Path(f"/proc/{self.process._running[0].pid}/status").read_text()
            self.assertRegex(status, r"NoNewPrivs:\s1\nSeccomp:\s2")

    def test_answers_that_would_occupy_the_parent_are_refused(self):
        converted, folder = {"type": "Converted", "title": ""}, {"type": "FolderFacts", "name": ""}
        for answer in (
            converted | {"notes": [Wording("{a}", {"a": Number(1, decimals=10**9)})]},
            converted | {"notes": [Wording("{a}{a}", {"a": Wording("{a}{a}")})]},
            converted | {"notes": [Wording("{a}" * 999, {"a": "x" * 999})]},
            converted | {"notes": [Wording("a")] * 101},
            converted | {"labels": ["a"] * 1001},
            converted | {"labels": ["a" * 1001]},
            folder | {"id": 1, "items": 2**62},
            folder | {"id": 1, "items": -1},
        ):
            with self.assertRaises(msgspec.ValidationError):
                msgspec.msgpack.decode(msgspec.msgpack.encode(answer), type=Answer)

    def test_long_names_do_not_cost_the_message(self):
        link = {0x3705: 7, 0x3707: "語" * 1100}
        self.start(item("a") | {"attachments": [link], CATEGORIES: ["x" * 1100]})
        result = self.ask(0)
        self.assertEqual((len(result.notes), len(result.labels)), (1, 1))

    def test_a_crash_costs_one_item(self):
        filling = [item("fine") | {0x1000: "x" * 1700}] * 12
        self.start(*filling, item("fatal"), *filling)
        file = self.process.file

        def read_at(start, size):
            if fatal in (data := file.read_at(start, size)):
                os.kill(self.process._running[0].pid, signal.SIGSEGV)
            return data

        fatal = "fatal".encode("utf-16-le")
        self.process.file = evolve(file, read_at=read_at)
        self.assertEqual(self.ask(12), Failed("crash"))
        self.assertEqual(self.ask(24).title, "fine")
