from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.web.core.errors import WebError
from penncloud.web.dav.core.if_header import Condition, ConditionList, IfHeader


class IfHeaderTests(SynchronousTestCase):
    def test_examples(self) -> None:
        """Examples of RFC 4918, 10.4."""
        lock = Condition("urn:uuid:1", "", False)
        for header, expected in (
            (None, []),
            ("(<urn:uuid:1>)", [ConditionList("", [lock])]),
            (
                '(<urn:uuid:1> ["a ) tag"]) (Not <DAV:no-lock>)',
                [
                    ConditionList("", [lock, Condition("", '"a ) tag"', False)]),
                    ConditionList("", [Condition("DAV:no-lock", "", True)]),
                ],
            ),
            (
                '</a> (<urn:uuid:1>) <http://b/c> ([W/"x"])(Not["y"])',
                [
                    ConditionList("/a", [lock]),
                    ConditionList("http://b/c", [Condition("", 'W/"x"', False)]),
                    ConditionList("http://b/c", [Condition("", '"y"', True)]),
                ],
            ),
        ):
            self.assertEqual(IfHeader.parse(header).lists, expected, header)

    def test_invalid(self) -> None:
        for header in ("x", "(", "()", "(<a>", "<a>", "(Not)", "(Not Not <a>)", '["a"]', "(<a>) x"):
            with self.assertRaises(WebError, msg=header):
                IfHeader.parse(header)
        with self.assertRaises(WebError):
            IfHeader.parse("(<a>)" * 1000)

    @given(st.text(alphabet='()<>[]"Not aW/', max_size=30))
    def test_any_text(self, header: str) -> None:
        """Every header is accepted or rejected, without another error."""
        try:
            IfHeader.parse(header)
        except WebError as error:
            self.assertEqual(error.status, 400)
