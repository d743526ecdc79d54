from twisted.logger import Logger
from twisted.trial.unittest import SynchronousTestCase

from tests.disasters import disaster


class Passing(SynchronousTestCase):
    def test_passes(self):
        self.assertEqual(1 + 1, 2)

    def test_is_skipped(self):
        self.skipTest("no such program")

    @disaster
    def test_disaster(self):
        self.assertEqual(2 + 2, 4)


class Failing(SynchronousTestCase):
    def test_fails(self):
        self.assertEqual(1 + 1, 3)

    def test_logs_an_error(self):
        with Logger().failuresHandled("on purpose"):
            raise KeyError("logged")
