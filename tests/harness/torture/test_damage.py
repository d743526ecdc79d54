import random
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.harness.memory_disk import Decay
from tests.harness.torture.damage import DECAYS, damage_file

_WRITTEN = b"written" * 300
_CONTENT = _WRITTEN + bytes(100_000)


class DamageTests(SynchronousTestCase):
    def setUp(self):
        self.data = Path(self.mktemp())
        self.log = self.data / "lsm/log/00000001.log"
        self.log.parent.mkdir(parents=True)

    def test_written_part_is_damaged(self):
        for how in DECAYS:
            for seed in range(20):
                self.log.write_bytes(_CONTENT)
                damage_file(self.data, "log", how, random.Random(seed))
                is_intact = self.log.exists() and self.log.read_bytes().startswith(_WRITTEN)
                self.assertFalse(is_intact, (how, seed))

    def test_one_bit_is_flipped(self):
        self.log.write_bytes(_CONTENT)
        damage_file(self.data, "log", Decay.FLIP, random.Random(1))
        changed = int.from_bytes(self.log.read_bytes()) ^ int.from_bytes(_CONTENT)
        self.assertEqual(changed.bit_count(), 1)

    def test_no_file_of_the_kind(self):
        self.log.write_bytes(_CONTENT)
        damage_file(self.data, "table", Decay.REMOVE, random.Random(1))
        self.assertEqual(self.log.read_bytes(), _CONTENT)
