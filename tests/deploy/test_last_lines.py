"""The end of a log that commands show when a server does not start."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.local_cluster import last_lines

CLOSING = """2026-12-29T00:16:34+0000 [-] (TCP Port 443 Closed)
2026-12-29T00:16:34+0000 [penncloud.web.core.site.WebSite#info] Stopping factory <WebSite>
"""


class LastLinesTests(SynchronousTestCase):
    def test_closed_ports_do_not_hide_the_cause(self):
        log = Path(self.mktemp())
        log.write_text("builtins.RuntimeError: broken\n" + 20 * CLOSING)
        self.assertEqual(last_lines(log), ["builtins.RuntimeError: broken"])
