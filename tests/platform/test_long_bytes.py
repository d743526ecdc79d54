"""The operations in pieces give the results of those of `bytes`, also at the ends of pieces."""

from itertools import product

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.scheduling import long_bytes
from penncloud.platform.scheduling.long_bytes import count_byte, find_bytes, join_pieces, pieces_of

DATA = b"ab\n--c\n\n-\n--de\n-"


class LongBytesTests(SynchronousTestCase):
    def test_count_and_find(self):
        positions = range(len(DATA) + 1)
        for size in (1, 2, 3, 5):
            self.patch(long_bytes, "PIECE_BYTES", size)
            for span in product(positions, positions):
                self.assertEqual(count_byte(DATA, b"\n", *span), DATA.count(b"\n", *span))
                self.assertEqual(find_bytes(DATA, b"\n--", *span), DATA.find(b"\n--", *span))

    def test_split_and_join(self):
        data = DATA * (long_bytes.PIECE_BYTES // 5)

        async def pieces():
            for piece in pieces_of(data):
                self.assertLessEqual(len(piece), long_bytes.PIECE_BYTES)
                yield piece

        self.assertEqual(self.successResultOf(join_pieces(pieces())), data)
