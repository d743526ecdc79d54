"""Tests that docs/reference/wire-protocol.md agrees with the code."""

from __future__ import annotations

import re
from typing import get_args

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.wire import limits, messages
from penncloud.store.wire.messages import Malformed, Reply, Request
from penncloud.store.wire.replies import ReplyDecoder, encode_reply
from penncloud.store.wire.requests import encode_request
from tests.store.wire.examples import BLOCKS, TEXT


def lines_of(block: str, mark: str) -> bytes:
    """Return the lines of one side in an example."""
    lines = [line[2:] for line in block.splitlines() if line.startswith(mark)]
    return "".join(f"{line}\r\n" for line in lines).encode("ascii")


class LimitTests(SynchronousTestCase):
    def test_table_of_limits(self) -> None:
        """The table lists all limits with their values."""
        table = dict(re.findall(r"^\| `(MAX_\w+)` \| (\d+) \|", TEXT, re.MULTILINE))
        module = {name: str(value) for name, value in vars(limits).items() if name.isupper()}
        self.assertEqual(table, module)


class ExampleTests(SynchronousTestCase):
    def test_all_lines_are_marked(self) -> None:
        """Each line of an example shows its sender, so that the other tests use it."""
        self.assertGreater(len(BLOCKS), 8)
        for block in BLOCKS:
            for line in block.splitlines():
                self.assertIn(line[:2], ("« ", "» "), block)

    def test_examples_are_valid(self) -> None:
        """Decoding and encoding the examples returns the same bytes."""
        for block in BLOCKS:
            sent = lines_of(block, "«")
            requests = RequestReceiver().feed(sent)
            invalid = [request for request in requests if isinstance(request, Malformed)]
            replies = ReplyDecoder().feed(lines_of(block, "»"))
            if not invalid:
                written = b"".join(
                    encode_request(r) for r in requests if not isinstance(r, Malformed)
                )
                self.assertEqual(written, sent)
            errors = [reply for reply in replies if isinstance(reply, messages.Error)]
            self.assertEqual(
                [(w.code, w.text) for w in invalid], [(e.code, e.text) for e in errors]
            )
            self.assertEqual(
                b"".join(encode_reply(r) for r in replies if not isinstance(r, Malformed)),
                lines_of(block, "»"),
            )

    def test_one_reply_for_each_request(self) -> None:
        """Each request in an example has a reply."""
        for block in BLOCKS:
            requests = RequestReceiver().feed(lines_of(block, "«"))
            replies = ReplyDecoder().feed(lines_of(block, "»"))
            asked = [
                r for r in requests if not isinstance(r, messages.RequestId | messages.TraceId)
            ]
            answered = [r for r in replies if not isinstance(r, messages.Changed)]
            self.assertEqual(len(answered), len(asked), block)

    def test_every_message_has_an_example(self) -> None:
        """All requests have an example, and all replies except temporary errors."""
        shown = {
            type(message)
            for block in BLOCKS
            for message in (
                *RequestReceiver().feed(lines_of(block, "«")),
                *ReplyDecoder().feed(lines_of(block, "»")),
            )
        }
        temporary_errors = {messages.Moved, messages.Busy, messages.Unknown}
        self.assertEqual({*get_args(Request), *get_args(Reply)} - shown, temporary_errors)
