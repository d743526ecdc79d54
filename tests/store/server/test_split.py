"""Tests of the representation of splits in log entries and checkpoints."""

from __future__ import annotations

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.entry import Entry
from penncloud.store.server.dedup import CorruptTable
from penncloud.store.server.split import (
    PREPARE,
    Split,
    last_split,
    split_entry,
    split_of,
)
from penncloud.store.server.tablet import TabletMeta, decode_meta

_SPLIT = Split(2**31, 7, 8, 41, 3)


class SplitTests(SynchronousTestCase):
    def test_entry(self) -> None:
        """A split can be read from its entry. Other entries contain none."""
        entry = split_entry(5, _SPLIT)
        self.assertEqual((entry.version, entry.entry_epoch, entry.effects), (41, 3, ()))
        self.assertEqual(split_of(entry), _SPLIT)
        others = [
            Entry(5, 1, 1, b"", 0, (), b""),
            Entry(5, 2, 1, b"", 0, (), PREPARE),
            # The result of a mutation can begin with any byte.
            Entry(5, 3, 1, b"client", 1, (), entry.result),
        ]
        self.assertEqual([split_of(other) for other in others], [None] * 3)
        self.assertEqual(last_split([*others, entry, others[0]]), _SPLIT)
        self.assertTrue(_SPLIT.creates(7) and _SPLIT.creates(8))
        self.assertFalse(_SPLIT.creates(5))

    def test_only_a_split_that_raises_the_version_has_a_fourth_number(self) -> None:
        self.assertEqual(msgspec.msgpack.decode(split_entry(5, _SPLIT).result[1:]), [2**31, 7, 8])
        _, in_checkpoint = msgspec.msgpack.decode(TabletMeta(split=_SPLIT).encode())
        self.assertEqual(in_checkpoint[:5], [2**31, 7, 8, 41, 3])
        raising = msgspec.structs.replace(_SPLIT, raised_version=10**9)
        self.assertEqual(split_of(split_entry(5, raising)), raising)
        self.assertEqual(decode_meta(TabletMeta(split=raising).encode(), 5).split, raising)

    def test_meta(self) -> None:
        """A checkpoint contains the split until the two new tablets exist. They start without it."""
        data = TabletMeta(split=_SPLIT).encode()
        self.assertEqual(decode_meta(data, 5).split, _SPLIT)
        self.assertIsNone(decode_meta(data, 7).split)
        self.assertIsNone(decode_meta(b"", 5).split)

    def test_corrupt(self) -> None:
        """Invalid data raises CorruptTable."""
        for data in (b"\xc1", b"ids", TabletMeta(split=_SPLIT).encode()[:-1]):
            with self.assertRaises(CorruptTable):
                decode_meta(data, 5)
        for result in (b"S", b"S\xc1", b"S" + b"\x93\x01\x02\xa0"):
            with self.assertRaises(CorruptTable):
                split_of(Entry(5, 1, 1, b"", 0, (), result))
