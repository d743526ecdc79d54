"""Measures what a `RequestReceiver` keeps in memory."""


def buffered_bytes(receiver) -> int:
    pieces = receiver.partial.pieces if receiver.partial else ()
    return len(receiver._buffer) + sum(map(len, pieces))
