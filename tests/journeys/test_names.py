"""Browser tests share a cluster if the same process runs them, so each needs its own accounts."""

import re
from collections import Counter
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase


class NamesTests(SynchronousTestCase):
    def test_no_account_is_created_twice(self):
        source = "".join(path.read_text() for path in Path(__file__).parent.glob("test_*.py"))
        names = re.findall(r'self\.(?:new_user\(|open_folder\(|sign_up\(\w+, )\s*"([^"]+)"', source)
        names += re.findall(r'(?:signed_up\([\w.]+, |user_with\()"([^"]+)"', source)
        names += re.findall(r'self\.open_editor\("([^"]+)"', source)
        for people in re.findall(r'self\.open_together\(.*?((?:, "[\w.]+")+)\)', source):
            names += re.findall(r"[\w.]+", people)
        self.assertGreater(len(names), 50)
        self.assertEqual([name for name, count in Counter(names).items() if count > 1], [])
