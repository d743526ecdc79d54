import os

from twisted.trial.unittest import SynchronousTestCase


class Crashing(SynchronousTestCase):
    def test_ends_the_process(self):
        os._exit(0)
