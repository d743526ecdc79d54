"""Zip files, read from the front while they arrive, and through their directory."""

from __future__ import annotations

import io
import random
import struct
import zipfile
import zlib

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.files import Entry
from penncloud.web.files._zip_format import Member, zip_pieces


def read_as_stream(data):
    """Return the contents by name, following the rules of Java's ZipInputStream."""
    found = {}
    while data.startswith(b"PK\3\4"):
        flags, method, _, crc, packed, size, name_length, extra_length = struct.unpack_from(
            "<HHLLLLHH", data, 6
        )
        name = data[30 : 30 + name_length].decode("utf-8" if flags & 0x800 else "cp437")
        data = data[30 + name_length + extra_length :]
        if flags & 8:
            assert method == zipfile.ZIP_DEFLATED, "only deflated members can have a descriptor"
            inflater = zlib.decompressobj(-15)
            content, rest = inflater.decompress(data), inflater.unused_data
            signature, crc, packed, size = struct.unpack_from("<4sLLL", rest)
            assert (signature, packed) == (b"PK\7\10", len(data) - len(rest))
            data = rest[16:]
        else:
            content, data = data[:packed], data[packed:]
        assert (crc, size) == (zlib.crc32(content), len(content))
        found[name] = content
    assert data.startswith(b"PK\1\2")
    return found


class ZipFormatTests(SynchronousTestCase):
    def write(self, contents, piece_bytes=2**20, modified=1e9):
        """Return a zip file with these contents. Names of folders end with a slash."""

        async def read(entry):
            content = contents[entry.id]
            for start in range(0, len(content), piece_bytes):
                yield content[start : start + piece_bytes]

        async def write():
            members = [
                Member(
                    name.rstrip("/"),
                    Entry(name, "", "folder", modified, size=99)
                    if name.endswith("/")
                    else Entry(name, "", "file", modified, size=len(content)),
                )
                for name, content in contents.items()
            ]
            return b"".join([piece async for piece in zip_pieces(members, read)])

        return self.successResultOf(Deferred.fromCoroutine(write()))

    def check(self, contents, **options):
        data = self.write(contents, **options)
        self.assertEqual(read_as_stream(data), contents)
        with zipfile.ZipFile(io.BytesIO(data)) as archive:
            self.assertEqual({name: archive.read(name) for name in archive.namelist()}, contents)

    def test_folders_empty_files_and_names(self):
        self.check({"Größe/": b"", "Größe/empty": b"", "日本語.txt": b"text", "😀": b"PK\7\10" * 9})

    @settings(max_examples=30, derandomize=True, deadline=None)
    @given(
        st.integers(1, 3), st.integers(-2, 2), st.sampled_from([999, 65534, 65535, 65536, 2**20])
    )
    def test_contents_end_anywhere_in_a_block(self, blocks, more, piece_bytes):
        content = random.Random(1).randbytes(blocks * 65535 + more)
        self.check({"first": content, "second": b"x"}, piece_bytes=piece_bytes)

    def test_times_outside_the_range_of_the_format(self):
        """The ordinary time is the nearest possible one. The extra field has the exact one if it can."""
        for modified, ordinary, exact in (
            (1e9 + 0.5, (2001, 9, 9, 1, 46, 40), 10**9),
            (-86400.0, (1980, 1, 1, 0, 0, 0), -86400),
            (2e11, (2107, 12, 31, 23, 59, 58), None),
        ):
            data = self.write({"a": b"x"}, modified=modified)
            info = zipfile.ZipFile(io.BytesIO(data)).getinfo("a")
            self.assertEqual(info.date_time, ordinary)
            self.assertEqual(struct.unpack("<5xl", info.extra)[0] if info.extra else None, exact)

    def test_zip64_only_for_sizes_above_32_bits(self):
        """Readers of streams choose the form of the descriptor by the size, not by the header."""

        async def read(entry):
            yield b"x"

        for size, version, extra_id in ((3 * 2**30, 20, 0x5455), (2**32, 45, 1)):
            pieces = zip_pieces([Member("f", Entry("1", "f", "file", 0.0, size=size))], read)

            async def first(pieces=pieces):
                piece = await anext(pieces)
                await pieces.aclose()
                return piece

            header = self.successResultOf(Deferred.fromCoroutine(first()))
            self.assertEqual(struct.unpack_from("<4xH25xH", header), (version, extra_id))
