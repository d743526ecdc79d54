"""Updates of a shared text, written without a library, so that they can be any that the format allows."""

from contextlib import suppress
from types import SimpleNamespace

from twisted.internet.defer import execute
from twisted.internet.task import Clock

from penncloud.services.files.documents.differences import Replacement
from penncloud.services.files.documents.shared_text import SharedText
from penncloud.services.files.documents.updates import BadUpdate
from tests.harness.fuzzing.time_limits import LIMIT

SERVER = 77
TEXT = "añ😀b\n日本 c"
_ENVIRONMENT = SimpleNamespace(
    entropy=SERVER.to_bytes, run_in_thread=execute, reactor=Clock(), give_way=None
)
_SEPARATOR = b"||"


def result_of(coroutine):
    """Run a method of a text. None of them waits, because the clock stands still."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("the coroutine waits")


def new_text(text=TEXT):
    """Return a text that the client `SERVER` has written."""
    return SharedText(_ENVIRONMENT, text)


def reloaded(text):
    environment = SimpleNamespace(
        entropy=(text.client + 1000).to_bytes, run_in_thread=execute, reactor=Clock(), give_way=None
    )
    return result_of(SharedText.of_state(environment, text.state()))


def _numbers(*values):
    data = bytearray()
    for value in values:
        *low, high = (value >> x & 0x7F for x in range(0, value.bit_length() or 1, 7))
        data += bytes([*(x | 0x80 for x in low), high])
    return bytes(data)


def insertion(content, left=(), right=()):
    """`content` is a text, or the length of a deleted one. The others are the ids of its neighbours."""
    flags = 0x80 * bool(left) | 0x40 * bool(right)
    place = _numbers(*left, *right) or b"\1\4text"
    if isinstance(content, int):
        return bytes([flags | 1]) + place + _numbers(content)
    return bytes([flags | 4]) + place + _numbers(len(content.encode())) + content.encode()


def update(first_id=(), insertions=(), deletions=None):
    """`deletions` has the start and length of each range, by client."""
    parts = [_numbers(1, len(insertions), *first_id), *insertions] if insertions else [b"\0"]
    parts.append(_numbers(len(deletions or ())))
    for client, ranges in (deletions or {}).items():
        parts += _numbers(client, len(ranges)), *(_numbers(*each) for each in ranges)
    return b"".join(parts)


UPDATES = [
    update((1, 0), [insertion("x😀", (SERVER, 1), (SERVER, 2))]),
    update((1, 3), [insertion(2, (1, 2), (SERVER, 2)), insertion("é", (SERVER, 9))], {1: [(3, 2)]}),
    update((2, 0), [insertion("new"), insertion("\n", right=(2, 0))]),
    update(deletions={SERVER: [(0, 1), (2, 3)], 1: [(1, 2)]}),
]
SAMPLES = [*UPDATES, _SEPARATOR.join(UPDATES)]


def document_updates(given):
    """Each part of the input is an update, and also a state vector."""
    text = new_text()
    for part in given.split(_SEPARATOR):
        LIMIT.give_way()  # Each is a request of its own.
        with suppress(BadUpdate):
            result_of(text.accept(part))
        text.state(part)
    again = reloaded(text)
    # The place of text with impossible neighbours depends on the order in which it is loaded.
    assert sorted(str(again)) == sorted(str(text))
    again.replace([Replacement(0, len(str(again)), "new")])
    assert str(again) == "new"
