"""Bloom filter with words of 256 bits. All bits of a key are in the same word.

Format: the words, at least one, of 32 bytes each, little-endian. For a key,

    digest  first 64 bits of MurmurHash3_x64_128 with seed 0
    word    number (digest >> 32) * words >> 32
    bits    A[digest & 2047] | B[digest >> 11 & 2047]. All of them are set if the key was added

Entry j of A has the four bits whose numbers are the bytes of MurmurHash3_x86_32, with seed 1, of j as two
little-endian bytes. B is the same with seed 2.

One word per key is a little less precise and much faster (Putze, Sanders, Singler, "Cache-, Hash- and
Space-Efficient Bloom Filters", 2007). With 12 bits per key, the filter contains about 1 % of other keys.
"""

from __future__ import annotations

from collections.abc import Collection
from struct import Struct
from typing import Final, TypeAlias

import mmh3

WORD_BYTES: Final = 32
_ENTRIES: Final = 2048
# Low and high half of the first 64 bits of a digest.
_DIGEST: Final = Struct("<II8x")


def _masks(seed: int) -> list[int]:
    masks = []
    for entry in range(_ENTRIES):
        digest = mmh3.hash(entry.to_bytes(2, "little"), seed, signed=False)
        mask = 0
        for bit in digest.to_bytes(4, "little"):
            mask |= 1 << bit
        masks.append(mask)
    return masks


_A: Final = _masks(1)
_B: Final = _masks(2)


# Position of a key's word, in [0, 2^32), and the key's bits in the word.
Probe: TypeAlias = tuple[int, int]


def probe_of(key: bytes) -> Probe:
    low, position = _DIGEST.unpack(mmh3.mmh3_x64_128_digest(key))
    return position, _A[low & 2047] | _B[low >> 11 & 2047]


def build_filter(keys: Collection[bytes], bits_per_key: int) -> bytes:
    count = max(1, -(-len(keys) * bits_per_key // (8 * WORD_BYTES)))
    words, a, b = [0] * count, _A, _B
    digests = b"".join(map(mmh3.mmh3_x64_128_digest, keys))
    for low, position in _DIGEST.iter_unpack(digests):
        words[position * count >> 32] |= a[low & 2047] | b[low >> 11 & 2047]
    return b"".join([word.to_bytes(WORD_BYTES, "little") for word in words])


def may_contain(words: bytes, probe: Probe) -> bool:
    """Return False if the key was not added."""
    start = (probe[0] * (len(words) // WORD_BYTES) >> 32) * WORD_BYTES
    return int.from_bytes(words[start : start + WORD_BYTES], "little") & probe[1] == probe[1]
