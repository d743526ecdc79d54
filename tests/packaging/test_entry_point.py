"""The options with which the image's entry point starts an existing cloud."""

import os
import subprocess
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.running.phases import ROOT

_CONFIGURATION = """
domain = "example.org"
acme_names = ["cloud.example.org", "www.example.org"]
hostname = "mail.example.org"
"""


class EntryPointTests(SynchronousTestCase):
    def options(self, host):
        data = Path(self.mktemp()).absolute()
        (data / "etc").mkdir(parents=True)
        for server in ("smtp-1", "http-1"):
            (data / f"etc/{server}.toml").write_text(_CONFIGURATION)
        (data / "setpriv").write_text('#!/bin/sh\necho "$@"\n')
        (data / "setpriv").chmod(0o755)
        script = (ROOT / "container/start").read_text().replace("/srv/penncloud-data", ".")
        environment = {"PATH": f"{data}:{os.defpath}", "PENNCLOUD_HOST": host}
        return subprocess.check_output(["sh", "-c", script], cwd=data, env=environment, text=True)

    def test_a_new_name_is_applied_also_if_it_is_the_domain(self):
        for host in ("new.example.org", "example.org"):
            self.assertIn(f"--set=cluster.acme_names={host} ", self.options(host))

    def test_a_known_name_leaves_the_settings_alone(self):
        self.assertNotIn("acme_names", self.options("cloud.example.org"))

    def test_the_compose_file_of_0_6_gets_no_further_settings(self):
        self.assertNotIn("--set", self.options(""))
