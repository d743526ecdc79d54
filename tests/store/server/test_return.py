"""What is copied to a server that returns, or that is new."""

from __future__ import annotations

import random

from attrs import evolve

from penncloud.store.lsm import transfer
from penncloud.store.lsm.compaction import STALL_TABLES
from penncloud.store.server.lifecycle import SPARE_S
from penncloud.store.wire.messages import Delete, Ok, Put, RequestId
from tests.store.server.case import ServersTestCase
from tests.store.server.servers import TABLET, Servers

FILE_BYTES = 70_000
FILES = 20


class ReturnTests(ServersTestCase):
    """s1 is the primary of a tablet with 20 files. Five of them are only in the logs."""

    def start(self, **settings: object) -> Servers:
        self.servers = self.serve(**settings)
        for number in range(FILES):
            self.upload(number)
            if number == FILES - 6:
                self.flush()
        return self.servers

    def upload(self, number: int) -> None:
        request = Put(b"file%d" % number, b"c", random.Random(number).randbytes(FILE_BYTES))
        self.assertIsInstance(self.servers.request(self.servers.primary(), request), Ok)

    def flush(self) -> None:
        servers = self.servers
        servers.run(0.6)
        for name in servers.up():
            servers.node(name).engine.checkpoint(TABLET)
        servers.run(0.1)

    def leave(self, name: str, wipe: bool = False) -> None:
        """Kill a server. Without it, one file is added and two are deleted."""
        servers = self.servers
        servers.kill(name, wipe)
        servers.until(lambda: name not in servers.coordinator.tablet().members)
        servers.until(lambda: bool(servers.primary()))
        self.upload(FILES)
        for row in (b"file0", b"file19"):
            self.assertIsInstance(servers.request(servers.primary(), Delete(row, b"c")), Ok)
        self.flush()

    def is_member(self, name: str) -> bool:
        return all(name in tablet.members for tablet in self.servers.coordinator.tablets)

    def files_sent_to(self, name: str) -> int:
        """Wait until a server has the same cells as s2. Return the size of all transfers, in files."""
        servers = self.servers
        servers.until(lambda: self.is_member(name), 60)
        servers.run(0.7)
        for tablet in servers.coordinator.tablets:
            ours, theirs = (
                list(servers.node(n).engine.scan_tablet(tablet.id)) for n in (name, "s2")
            )
            self.assertTrue(ours == theirs)
        sent = sum(servers.node(n)._context.transfers.sent_bytes for n in servers.up())
        return sent // FILE_BYTES

    def test_only_the_missed_file_is_sent(self) -> None:
        servers = self.start()
        self.leave("s3")
        servers.hosts["s3"].start()
        self.assertEqual(self.files_sent_to("s3"), 1)
        self.assertEqual(servers.hosts["s3"].disk.listdir("quarantine"), [])

    def test_a_former_primary_loses_its_tail_and_gets_the_request_ids(self) -> None:
        servers = self.start()
        servers.isolate("s1")
        servers.send("s1", Put(b"never committed", b"c", b""))
        servers.run(0.1)
        self.leave("s1")
        request = Put(b"once", b"c", b"v"), RequestId(b"me", 1)
        reply = servers.request(servers.primary(), *request)
        self.flush()
        servers.reconnect()
        servers.hosts["s1"].start()
        self.assertEqual(self.files_sent_to("s1"), 1)
        self.assertEqual(len(servers.hosts["s1"].disk.listdir("quarantine")), 1)
        servers.coordinator.configure(TABLET, "s1", ["s1", "s2", "s3"])
        servers.until(lambda: servers.primary() == "s1")
        self.assertEqual(servers.request("s1", *request), reply)

    def test_the_tablet_was_split(self) -> None:
        servers = self.start()
        self.flush()
        self.leave("s3")
        self.assertTrue(servers.driver("s1").tablet.begin_split(2**31, 101))
        servers.until(lambda: bool(servers.primary(101) and servers.primary(102)))
        servers.hosts["s3"].start()
        self.assertEqual(self.files_sent_to("s3"), 1)

    def test_a_forced_primary_has_another_history(self) -> None:
        servers = self.start()
        self.leave("s2")
        servers.kill("s1")
        servers.kill("s3")
        servers.hosts["s2"].start()
        servers.run(1.5)
        servers.coordinator.configure(TABLET, "s2", ["s2"])
        servers.until(lambda: servers.primary() == "s2")
        for number in range(30, 36):
            self.upload(number)
        self.flush()
        servers.hosts["s3"].start()
        self.assertGreater(self.files_sent_to("s3"), FILES)

    def test_a_slow_copy_ends_although_the_log_moves_on(self) -> None:
        """Each piece takes longer than the interval of offers. Nothing is sent twice."""
        servers = self.start(transfer_bytes_per_s=5 * FILE_BYTES)
        state = servers.replica("s1").state
        state.options = evolve(state.options, max_kept_bytes=FILE_BYTES)
        self.leave("s3", wipe=True)
        servers.hosts["s3"].start()
        number = FILES
        while not self.is_member("s3"):
            number += 1
            self.assertLess(number, 2 * FILES)
            self.upload(number)
            servers.run(0.7)
            servers.node("s1").engine.checkpoint(TABLET)
        self.assertLess(self.files_sent_to("s3"), number)

    def test_a_copy_continues_after_a_pause_and_a_new_checkpoint(self) -> None:
        servers = self.start(transfer_bytes_per_s=20 * FILE_BYTES)
        self.leave("s3", wipe=True)
        servers.hosts["s3"].start()
        servers.until(lambda: servers.node("s1")._context.transfers.sent_bytes > 12 * FILE_BYTES)
        servers.isolate("s3", "s1")
        servers.until(lambda: not servers.replica("s1").leads_with("s3"))
        self.upload(30)
        servers.node("s1").engine.checkpoint(TABLET)
        servers.run(0.1)
        servers.reconnect()
        self.assertLessEqual(self.files_sent_to("s3"), FILES + 4)

    def start_new_copy(self) -> Servers:
        self.patch(transfer, "PIECE_BYTES", 5000)
        self.patch(transfer, "_TABLE_BYTES", 5000)
        servers = self.servers = self.serve()
        for number in range(60):
            servers.send("s1", Put(b"%d" % number, b"c", random.Random(number).randbytes(5000)))
        self.flush()
        servers.kill("s3", wipe=True)
        servers.until(lambda: not self.is_member("s3"))
        servers.hosts["s3"].start()
        servers.until(lambda: "s3" in servers.up())
        return servers

    def test_tables_of_a_new_copy_hold_up_no_flush_and_are_merged(self) -> None:
        engine = self.start_new_copy().node("s3").engine
        self.servers.until(lambda: engine.has(TABLET))
        self.assertGreaterEqual(len(engine.checkpoint_of(TABLET).tables), STALL_TABLES)
        self.assertFalse(engine._compactor.is_behind(engine._tablets[TABLET]))
        self.files_sent_to("s3")
        self.assertEqual(len(engine.checkpoint_of(TABLET).tables), 1)

    def test_interrupted_move_is_kept_for_a_minute(self) -> None:
        servers = self.start_new_copy()
        transfers, coordinator = servers.node("s3")._context.transfers, servers.coordinator
        servers.until(lambda: transfers.partial(TABLET) is not None)
        coordinator.excluded, coordinator.dropped = {"s3"}, {"s3": [TABLET]}
        kept = []
        for pause_s in (0, SPARE_S - 10, 20):
            servers.run(pause_s)
            coordinator.assign_all()
            servers.run(1)
            kept.append(transfers.partial(TABLET) is not None)
        self.assertEqual(kept, [True, True, False])
