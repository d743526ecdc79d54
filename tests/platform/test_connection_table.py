from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.connections.connection_table import ConnectionTable, client_key


class ConnectionTableTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.table: ConnectionTable[str] = ConnectionTable(4)

    def add(self, *names: str) -> list[str | None]:
        """Add connections named for their address and a number, as in `a1`."""
        return [self.table.add(name, name[0]) for name in names]

    def test_full_table_closes_the_longest_silent_connection(self) -> None:
        self.assertEqual(self.add("a1", "b1", "c1", "d1"), [None] * 4)
        self.table.set_silent("a1", True)  # It has just sent something.
        self.assertEqual(self.add("e1", "f1", "g1"), ["b1", "c1", "d1"])
        self.assertEqual(len(self.table), 4)

    def test_connections_with_a_request_in_progress_stay(self) -> None:
        self.add("a1", "b1", "c1", "d1")
        self.table.set_silent("a1", False)
        self.assertEqual(self.add("e1"), ["b1"])
        for name in ("c1", "d1", "e1"):
            self.table.set_silent(name, False)
        self.assertEqual(self.add("f1"), ["f1"])
        self.table.set_silent("c1", True)
        self.assertEqual(self.add("f2"), ["c1"])

    def test_one_address_replaces_its_own_connections(self) -> None:
        self.add("b1", "a1", "a2")
        self.assertEqual(self.add("a3", "a4"), ["a1", "a2"])
        self.table.set_silent("a3", False)
        self.table.set_silent("a4", False)
        self.assertEqual(self.add("a5", "c1"), ["a5", None])

    def test_removed_connections_leave_room(self) -> None:
        self.add("a1", "a2")
        self.table.remove("a1")
        self.table.remove("a1")
        self.table.set_silent("a1", True)
        self.assertEqual(self.add("a3", "b1", "b2"), [None] * 3)

    def test_ipv6_addresses_of_one_network_count_as_one(self) -> None:
        self.table.add("1", "2001:db8::1")
        self.table.add("2", "2001:db8::2")
        self.assertEqual(self.table.add("3", "2001:db8::3"), "1")
        self.assertIsNone(self.table.add("4", "2001:db8:0:1::1"))
        self.assertIsNone(self.table.add("5", "::ffff:192.0.2.1"))


class ClientKeyTests(SynchronousTestCase):
    def test_client_key(self) -> None:
        for address, key in (
            ("192.0.2.1", "192.0.2.1"),
            ("::ffff:192.0.2.1", "192.0.2.1"),
            ("2001:db8:1:2:3::4", "2001:db8:1:2::/64"),
            ("", ""),
        ):
            self.assertEqual(client_key(address), key)
