"""Installs exactly the lower bounds of pyproject.toml, uses each library, and upgrades to the lock.

pip downloads them from its configured index.
"""

import json
import sys
import sysconfig

from packaging.utils import canonicalize_name
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.libraries import locked_versions
from tests.packaging.test_install import ROOT, SourceCase, run
from tests.packaging.test_lock import REQUIREMENTS

# Quick tests, and the libraries that the product uses in them.
TESTS = {
    "cli.test_completion": "shtab",
    "deploy.dns.test_providers.CloudflareTests": "dns-lexicon",
    "ec2.test_ec2.DeployTests.test_commands": "boto3",
    "languages.test_messages": "babel",
    "web.files.documents.test_editing.FileTests": "pycrdt rapidfuzz",
    "lb.test_certificate.PublicCertificateTests.test_order": "acme josepy requests",
    "platform.test_dns.RecordTests": "dnspython",
    "platform.test_metrics": "prometheus-client",
    "platform.test_timeouts": "txaio",
    "services.formats.test_addresses": "idna",
    "services.backups.test_backup_encryption.EncryptedFilesTests": "cryptography",
    "services.calendars.test_objects.ZoneTests": "tzdata tzlocal",
    "services.formats.test_charsets": "chardet",
    "services.chat.test_markup": "emoji linkify-it-py markdown-it-py pygments",
    "services.identity.test_common_passwords": "zxcvbn",
    "services.previews.test_heic_previews": "pillow pillow-heif",
    "services.mail.message.test_contents.WinmailTests": "compressed-rtf",
    "services.mail.message.test_decoding.CharsetTests": "webencodings",
    "services.mail.test_imports.ImapTests": "imapclient",
    "services.mail.message.test_parsing.HtmlTests": "nh3",
    "services.mail.test_search": "regex",
    "services.previews.test_previews.RendererTests.test_pdf": "pypdfium2",
    "services.mail.test_tree_imports.MaildirTests.test_compressed_messages": "lz4 zstandard",
    "services.identity.test_two_factor": "argon2-cffi pyotp webauthn",
    "smtp.test_tls": "pyopenssl service-identity twisted zope-interface",
    "store.client.test_postgres_table.PostgresTableTests.test_snapshot": "psycopg",
    "store.client.test_s3_dialects": "botocore treq",
    "store.lsm.test_golden": "attrs google-crc32c mmh3 msgspec sortedcontainers",
    "web.dav.test_request_forms.PropertyFormTests": "defusedxml",
    "web.core.test_forms": "python-multipart",
    "web.admin.test_outdated_libraries.ComparisonTests": "packaging",
    "web.nextcloud.test_push.SocketTests": "wsproto",
    "web.test_push.DeliveryTests": "http-ece joserfc",
    "web.account.test_two_factor": "jinja2 klein markupsafe segno werkzeug",
}
_IMPORT_ALL = """
import importlib, pkgutil, penncloud.taps.http_worker  # first, because it installs the reactor
for module in pkgutil.walk_packages(penncloud.__path__, "penncloud."):
    if not module.name.endswith("__main__"):
        importlib.import_module(module.name)
"""
_OUTDATED = """
import sys
from penncloud.platform.libraries import outdated_libraries
print(*outdated_libraries(sys.path))
"""


class CompletenessTests(SynchronousTestCase):
    def test_every_library_has_a_test(self):
        self.assertEqual(set(" ".join(TESTS.values()).split()), set(REQUIREMENTS))


class LowerBoundTests(SourceCase):
    skip = None if sys.version_info < (3, 12) else "old versions lack wheels for a newer Python"

    def test_the_lower_bounds_work_and_the_documented_upgrade_replaces_them(self):
        place = self.work / "lowest"
        python = place / "bin/python"
        pip = (sys.executable, "-m", "pip", "--disable-pip-version-check", "--python", python)
        install = (*pip, "install", "--no-compile", ".[ec2,postgres]")
        lowest = []
        for name, requirement in REQUIREMENTS.items():
            [bound] = (each.version for each in requirement.specifier if each.operator == ">=")
            lowest.append(f"{name}=={bound}\n")
        (self.work / "lowest.txt").write_text("".join(lowest))
        run(sys.executable, "-m", "venv", "--without-pip", place)
        run(*install, "-c", self.work / "lowest.txt", cwd=self.source)
        run(python, "-P", "-c", _IMPORT_ALL)
        self.assertIn("attrs", run(python, "-P", "-c", _OUTDATED).split())

        # The tools of the tests come from this environment, after the new one on Python's path.
        [site] = place.glob("lib/*/site-packages")
        (site / "tools.pth").write_text(f"{sysconfig.get_path('purelib')}\n{ROOT}\n")
        tests = [f"tests.{name}" for name in TESTS]
        run(python, "-m", "twisted.trial", "--reporter=text", *tests, cwd=self.work)
        (site / "tools.pth").unlink()

        run(*install, "-c", "penncloud/constraints.txt", cwd=self.source)
        listed = json.loads(run(*pip, "list", "--format=json"))
        installed = {(canonicalize_name(each["name"]), each["version"]) for each in listed}
        self.assertEqual(locked_versions().items() - installed, set())
        self.assertEqual(run(python, "-P", "-c", _OUTDATED).split(), [])
