from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.mail.mailbox.cells import Entry
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.web.core.rendering import Fragments


class FragmentTests(SynchronousTestCase):
    def renderings(self, argument):
        fragments, calls = Fragments(max_bytes=2000), []

        def render(each):
            calls.append(each)
            return "short"

        for _ in range(2):
            fragments.get(render, argument)
        return len(calls)

    def test_what_an_argument_holds_besides_the_shown_text_counts_towards_the_bound(self):
        entry = Entry("1", "0", "1", "", "", "", 0, "", 0, "", fields="x" * 2000)
        arguments = b"small", bytes(2000), MailboxMessage("inbox", 1, entry, frozenset())
        self.assertEqual(list(map(self.renderings, arguments)), [1, 2, 2])
