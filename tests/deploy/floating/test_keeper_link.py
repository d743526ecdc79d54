"""The keeper as a child process."""

import os

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from penncloud.deploy.floating.keeper_link import KeeperLink
from penncloud.deploy.floating.orders import Order


class KeeperLinkTests(TestCase):
    if os.geteuid() != 0:
        skip = "only root starts a keeper itself"

    async def test_another_keeper_answers_after_a_defect(self):
        link = KeeperLink(reactor)
        for text in ("first", "second"):
            status = await link.give(Order(text, check="possible"))
            self.assertIn(f"{text} is not an address", status.defect)
