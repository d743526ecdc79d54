"""A process imports what its role or command needs, because the imports take most of its start."""

import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from tests.tiers import second_tier

_STORAGE_SERVER = [
    "penncloud.store.server.router",
    "penncloud.store.lsm.engine",
    "penncloud.store.replication.primary",
]
_FEATURES = ["penncloud.services.cloud", "penncloud.services.mail.mailbox", "imapclient"]
_PAGES = ["penncloud.web", "klein", "jinja2"]
_AGENT = ["penncloud.deploy.agents.agent", "penncloud.services.common", "treq"]
# Few requests need these, so the functions that use them import them.
_RARE_LIBRARIES = [
    "acme",
    "babel",
    "botocore",
    "chardetng_py",
    "dns",
    "emoji",
    "http_ece",
    "icu",
    "joserfc",
    "lexicon",
    "linkify_it",
    "markdown_it",
    "PIL",
    "psycopg",
    "pycrdt",
    "pygments",
    "pypdfium2",
    "pypff",
    "rapidfuzz",
    "requests",
    "segno",
    "shtab",
    "webauthn",
    "zxcvbn",
]


def _commands(*names):
    return f"from penncloud.cli._main import parser; [parser(each) for each in {names}]"


def _modules(*names):
    return "import " + ", ".join(f"penncloud.{each}" for each in names)


def _imported_by(program):
    program += "; import sys; print(*sys.modules)"
    return set(subprocess.check_output([sys.executable, "-P", "-c", program], text=True).split())


class ImportTests(SynchronousTestCase):
    def assert_leaves_out(self, program, unneeded):
        self.assertEqual(_imported_by(program) & {*unneeded, *_RARE_LIBRARIES}, set())

    @second_tier
    def test_commands_for_servers_and_cells_import_no_server_and_no_feature(self):
        program = _commands("status", "kv", "node", "lb", "down", "tablet", "coordinator", "ca")
        self.assert_leaves_out(program, [*_STORAGE_SERVER, *_FEATURES, *_PAGES, *_AGENT])

    @second_tier
    def test_commands_for_users_import_no_server(self):
        self.assert_leaves_out(_commands("user", "doctor"), [*_STORAGE_SERVER, *_PAGES])

    def test_agent_imports_no_server_and_no_feature(self):
        program = _commands("up", "join", "agent")
        self.assert_leaves_out(program, [*_STORAGE_SERVER, *_FEATURES, *_PAGES])

    def test_servers_of_the_store_import_no_service(self):
        program = _modules(
            "taps.coordinator", "store.coordinator.node", "taps.storage", "store.server.node"
        )
        self.assert_leaves_out(program, ["penncloud.services", "penncloud.deploy", *_PAGES])

    @second_tier
    def test_load_balancer_imports_no_other_server_and_no_feature(self):
        program = _modules("taps.lb", "lb.node", "store.client.connect")
        self.assert_leaves_out(program, [*_STORAGE_SERVER, *_FEATURES, *_PAGES, *_AGENT])

    @second_tier
    def test_mail_servers_import_no_other_server(self):
        program = _modules(
            "taps.smtp", "smtp.node", "taps.imap", "imap.node", "store.client.connect"
        )
        self.assert_leaves_out(program, [*_STORAGE_SERVER, *_PAGES])

    @second_tier
    def test_frontend_imports_no_other_server(self):
        program = _modules("taps.http_worker", "web.node", "store.client.connect")
        self.assert_leaves_out(program, [*_STORAGE_SERVER, "penncloud.imap", "penncloud.lb"])

    def test_version_imports_the_features_so_that_an_upgrade_finds_a_broken_installation(self):
        program = "from penncloud.cli._main import run; run(['--version'])"
        self.assertIn("penncloud.services.cloud", _imported_by(program))
