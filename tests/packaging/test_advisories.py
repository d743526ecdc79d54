"""scripts/check-advisories with the real pip-audit and npm, which ask a database on loopback."""

import gzip
import json
import os
import shutil
import socket
import subprocess
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.releases import locked_versions
from tests.packaging.builds import ROOT
from tests.tiers import second_tier

BROWSER = json.loads((ROOT / "package.json").read_text())["dependencies"]
OLD = {("jinja2", "2.10"), ("pdfjs-dist", "4.1.392")}


class Database(BaseHTTPRequestHandler):
    """Answers like OSV at /osv, and like a registry of npm elsewhere."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        query = json.loads(gzip.decompress(body) if self.headers["content-encoding"] else body)
        if self.path == "/osv":
            found = self.look_up({(query["package"]["name"], query["version"])})
            answer = {"vulns": [{"id": "OSV-1", "summary": "Flaw", "affected": []} for _ in found]}
        else:
            found = self.look_up({(name, each) for name in query for each in query[name]})
            advisory = {"id": 1, "url": "NPM-1", "title": "Flaw", "severity": "low"}
            answer = {name: [advisory | {"vulnerable_versions": each}] for name, each in found}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def do_GET(self):
        self.send_error(404)

    def look_up(self, versions):
        self.server.asked |= versions
        return versions & self.server.vulnerable

    def log_message(self, *arguments):
        pass


def check_advisories(port):
    url = f"http://127.0.0.1:{port}"
    done = subprocess.run(
        [sys.executable, "-P", ROOT / "scripts/advisories.py", f"--osv-url={url}/osv"],
        env={"PATH": os.environ["PATH"], "npm_config_registry": url, "no_proxy": "127.0.0.1"},
        stdout=subprocess.PIPE,
        text=True,
        check=False,
    )
    return done.returncode, done.stdout


@second_tier
class AdvisoryTests(SynchronousTestCase):
    skip = None if shutil.which("npm") else "npm is not installed"

    def check_with(self, vulnerable):
        self.database = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Database))
        self.database.vulnerable, self.database.asked = vulnerable, set()
        Thread(target=self.database.serve_forever).start()
        self.addCleanup(self.database.shutdown)
        return check_advisories(self.database.server_port)

    def test_it_succeeds_after_asking_about_every_library(self):
        expected = "Python libraries: no advisories\nbrowser libraries: no advisories\n"
        self.assertEqual(self.check_with(OLD), (0, expected))
        self.assertLessEqual({*locked_versions().items(), *BROWSER.items()}, self.database.asked)

    def test_advisories_are_listed(self):
        driver, editor = locked_versions()["psycopg"], BROWSER["squire-rte"]
        code, output = self.check_with(OLD | {("psycopg", driver), ("squire-rte", editor)})
        self.assertEqual(code, 1, output)
        self.assertIn(f"psycopg {driver}: OSV-1 Flaw", output)
        self.assertIn(f"squire-rte {editor}: NPM-1 Flaw", output)

    def test_a_source_without_advisory_data_fails(self):
        code, output = self.check_with(set())
        self.assertEqual((code, output.count("has no advisory data")), (2, 2), output)

    def test_an_unreachable_source_fails(self):
        with socket.socket() as refusing:
            refusing.bind(("127.0.0.1", 0))
            code, output = check_advisories(refusing.getsockname()[1])
        self.assertEqual((code, output.count("Is there a network?")), (2, 2), output)
