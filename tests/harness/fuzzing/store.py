"""The targets for the store's wire protocol and for its damaged table files."""

from types import SimpleNamespace

from penncloud.store.lsm.block import encode_block, encode_part, encode_values
from penncloud.store.lsm.keys import pack
from penncloud.store.lsm.table_scan import find_blocks, find_salt
from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.wire.replies import ReplyDecoder
from tests.harness.fuzzing.time_limits import LIMIT

MESSAGES = [
    b"RQID;a;1\r\nPUTV;r%3B;c;3;a\r\n\r\nGET;r;c\nCPUT;r;c;1;2;a;bc\r\nDELE;r;c\r\n",
    b"+OK;1\r\n+VAL;2;3;a;\n\r\n-MISSING\r\n-MISMATCH;3;-1;\r\n-MOVED;a:1;2\r\n-BUSY;5\r\n",
]
_SALT = 7
_KEYS = [pack(b"row", b"a"), pack(b"row", b"b")]
_BLOCK = encode_block([cell for _, cell in encode_values(_KEYS, [b"", b"v" * 200], 1)])


def _block_at(offset, *, compress=False):
    return b"".join(encode_part(_BLOCK, _SALT, offset, compress))


TABLES = [_block_at(0), _block_at(0, compress=True)]


def wire_stream(given):
    """The requests or replies do not depend on how the bytes arrive."""
    size = 1 + len(given) // 20
    for kind in (RequestReceiver, ReplyDecoder):
        decoder, found = kind(), []
        for at in range(0, len(given), size):
            found += decoder.feed(given[at : at + size])
        assert found == kind().feed(given)


def damaged_table(given):
    """An intact block is found behind any damage."""
    LIMIT.leave_reactor()
    data = given + _block_at(len(given))
    file = SimpleNamespace(size_bytes=len(data), pread=lambda at, size: data[at : at + size])
    find_salt(file)
    *_, last = find_blocks(file, _SALT)
    assert (last.place[0], last.first_key, last.last_key) == (len(given), *_KEYS)
