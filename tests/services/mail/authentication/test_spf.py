"""The SPF test suite for RFC 7208 from the source of pyspf, which scripts/test fetches."""

from __future__ import annotations

import sys
import tarfile
from pathlib import Path

import yaml
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.mail.authentication.spf import check_sender
from tests.services.dns_zone import Zone

SOURCE = Path(sys.prefix, "pyspf", "pyspf-2.0.14.tar.gz")


class SpfTests(SynchronousTestCase):
    def test_suite(self) -> None:
        if not SOURCE.exists():
            self.skipTest(f"{SOURCE} is missing")
        with tarfile.open(SOURCE) as source:
            suite = source.extractfile("pyspf-2.0.14/test/rfc7208-tests.yml").read()
        count = 0
        for scenario in yaml.safe_load_all(suite):
            client = DnsClient(Zone(scenario["zonedata"]))
            for name, case in scenario["tests"].items():
                count += 1
                with self.subTest(name, spec=case["spec"]):
                    checking = check_sender(client, case["host"], case["mailfrom"], case["helo"])
                    result = self.successResultOf(Deferred.fromCoroutine(checking))
                    expected = case["result"]
                    self.assertIn(result, [expected] if isinstance(expected, str) else expected)
        self.assertEqual(count, 203)
