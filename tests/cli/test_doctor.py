from twisted.internet import reactor
from twisted.internet.protocol import Factory, Protocol
from twisted.trial.unittest import TestCase

from penncloud.cli.doctor import check_spam_filter
from penncloud.platform.config import Smtp


class SpamFilterTests(TestCase):
    async def test_filter_that_is_down_is_reported(self):
        port = reactor.listenTCP(0, Factory.forProtocol(Protocol), interface="127.0.0.1")
        smtp = Smtp(rspamd=f"http://127.0.0.1:{port.getHost().port}/")
        self.assertEqual([each.level for each in await check_spam_filter(reactor, smtp)], ["ok"])
        await port.stopListening()
        [finding] = await check_spam_filter(reactor, smtp)
        self.assertEqual(finding.level, "warn")
        self.assertIn("mail is delivered unchecked", finding.text)
        self.assertEqual(await check_spam_filter(reactor, Smtp()), [])
