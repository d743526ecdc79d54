"""Steps of asynchronous iterators that wait for Deferreds."""

import ast
from pathlib import Path

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

import penncloud
from penncloud.platform.scheduling.awaiting import next_or_none


class NextOrNoneTests(SynchronousTestCase):
    def test_an_iterator_can_wait_for_a_tuple(self):
        row = Deferred()

        async def rows():
            yield await row

        items = rows()
        first = Deferred.fromCoroutine(next_or_none(items))
        row.callback((1, b"value"))
        self.assertEqual(self.successResultOf(first), (1, b"value"))
        self.assertIsNone(self.successResultOf(next_or_none(items)))

    def test_no_module_gives_anext_a_default(self):
        """The tables of most tests answer at once, which hides the error."""
        found = [
            f"{path}:{node.lineno}"
            for path in Path(penncloud.__file__).parent.rglob("*.py")
            if "anext(" in (text := path.read_text("utf-8"))
            for node in ast.walk(ast.parse(text))
            if isinstance(node, ast.Call) and ast.unparse(node.func) == "anext" and node.args[1:]
        ]
        self.assertEqual(found, [], "use next_or_none")
