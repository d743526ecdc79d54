"""Installs exactly the lower bounds of pyproject.toml, uses each library, and upgrades to the lock.

pip downloads the old versions from its configured index. The locked ones are in the environment of the tests.
"""

import json
import shutil
import sys
import sysconfig
from importlib import metadata
from importlib.util import cache_from_source
from pathlib import Path
from tempfile import TemporaryDirectory
from zipfile import ZipFile

from packaging.utils import canonicalize_name
from packaging.version import Version
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.releases import LOCK, locked_versions, outdated_libraries
from tests.packaging.builds import PIP, ROOT, run, wheel
from tests.packaging.requirements import PINS, REQUIREMENTS, applying
from tests.tiers import second_tier

PHASE = "servers"
TESTED_PYTHON = (ROOT / ".python-version").read_text().strip()
LOCKED = {each.name: locked_versions()[each.name] for each in applying(PINS)}

# Quick tests, and the libraries that the product uses in them.
TESTS = {
    "cli.backups.test_backup_plan.ProgressTests": "tqdm",
    "cli.test_completion": "shtab",
    "deploy.dns.test_providers.CloudflareTests": "dns-lexicon",
    "deploy.test_configuration.TomlTests": "tomli-w",
    "ec2.test_ec2.DeployTests.test_commands": "boto3",
    "languages.test_messages": "babel",
    "web.files.documents.test_editing.FileTests": "pycrdt rapidfuzz",
    "lb.test_certificate.PublicCertificateTests.test_order": "acme josepy requests",
    "platform.test_decoding": "chardetng-py",
    "platform.test_dns.RecordTests": "dnspython",
    "platform.test_metrics": "prometheus-client",
    "platform.test_timeouts": "txaio",
    "services.formats.test_addresses": "idna",
    "services.backups.test_backup_encryption.EncryptedFilesTests": "cryptography",
    "services.calendars.test_objects.ZoneTests": "tzdata",
    "services.formats.test_collation": "pyicu-wheels",
    "services.chat.test_markup": "emoji linkify-it-py markdown-it-py pygments",
    "services.identity.test_common_passwords": "zxcvbn",
    "services.previews.test_heic_previews": "pillow pillow-heif",
    "services.mail.message.test_contents.WinmailTests": "compressed-rtf",
    "services.mail.message.test_decoding.CharsetTests": "webencodings",
    "services.mail.test_imap_logins.LoginTests.test_stored_logins": "google-auth msal",
    "services.mail.test_imports.ImapTests": "imapclient",
    "services.mail.message.test_parsing.HtmlTests": "nh3",
    "services.moving.test_outlook.ChildTests.test_attachments": "libpff-python",
    "services.sheets.test_calculation": "quickjs-ng",
    "services.mail.test_search": "regex",
    "services.previews.test_previews.RendererTests.test_pdf": "pypdfium2",
    "services.mail.test_tree_imports.MaildirTests.test_compressed_messages": "lz4 zstandard",
    "services.identity.test_two_factor": "argon2-cffi pyotp webauthn",
    "platform.test_http_body": "httptools",
    "smtp.test_tls": "pyopenssl service-identity twisted zope-interface",
    "store.client.test_postgres_table.PostgresTableTests.test_snapshot": "psycopg",
    "store.client.test_s3_dialects": "botocore treq",
    "store.lsm.test_golden": "attrs google-crc32c mmh3 msgspec sortedcontainers",
    "web.dav.test_request_forms.PropertyFormTests": "defusedxml",
    "web.core.test_forms": "python-multipart",
    "web.admin.test_outdated_libraries.ComparisonTests": "packaging",
    "web.admin.test_ldap": "sansldap",
    "web.help.test_search.WordTests": "snowballstemmer",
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
from penncloud.platform.releases import outdated_libraries
print(*outdated_libraries(sys.path))
"""


class CompletenessTests(SynchronousTestCase):
    def test_every_library_has_a_test(self):
        self.assertEqual(set(" ".join(TESTS.values()).split()), set(REQUIREMENTS))

    def test_every_lower_bound_is_in_the_series_of_the_locked_version(self):
        for name, each in REQUIREMENTS.items():
            locked = Version(locked_versions()[name])
            self.assertEqual(lower_bound(each).release[:2], locked.release[:2], name)


def lower_bound(requirement):
    [bound] = (each.version for each in requirement.specifier if each.operator == ">=")
    return Version(bound)


def copy_library(name, site):
    """Install a library as a copy of the one that the tests use, with its compiled modules."""
    for file in metadata.files(name):
        if file.parts[0] != ".." and file.suffix != ".pyc":
            source, target = file.locate(), site / file
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(source, target)
            if file.suffix == ".py" and (compiled := Path(cache_from_source(source))).exists():
                (target.parent / "__pycache__").mkdir(exist_ok=True)
                shutil.copy(compiled, target.parent / "__pycache__")


def write_empty_wheel(name, directory):
    """Write a wheel with the metadata of an installed library, which is all that pip's choice depends on."""
    library = metadata.distribution(name)
    stem = f"{name.replace('-', '_')}-{library.version}"
    fields = ["Metadata-Version: 2.1", f"Name: {name}", f"Version: {library.version}"]
    fields += (f"Provides-Extra: {x}" for x in library.metadata.get_all("Provides-Extra", []))
    fields += (f"Requires-Dist: {x}" for x in library.requires or ())
    with ZipFile(directory / f"{stem}-py3-none-any.whl", "w") as archive:
        archive.writestr(f"{stem}.dist-info/METADATA", "\n".join(fields) + "\n")
        archive.writestr(f"{stem}.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        archive.writestr(f"{stem}.dist-info/RECORD", "")


@second_tier
class LowerBoundTests(SynchronousTestCase):
    if sysconfig.get_python_version() != TESTED_PYTHON:
        skip = f"only Python {TESTED_PYTHON} has wheels of all libraries"

    def test_the_lower_bounds_work_and_the_documented_upgrade_replaces_them(self):
        work = Path(self.enterContext(TemporaryDirectory(prefix="penncloud-packaging-")))
        python = work / "lowest/bin/python"
        run(sys.executable, "-m", "venv", "--without-pip", work / "lowest")
        [site] = work.glob("lowest/lib/*/site-packages")
        pip = (*PIP, "--python", python)
        install = (*pip, "install", "--no-compile", f"{wheel()}[ec2,postgres]")
        bounds = {name: lower_bound(each) for name, each in REQUIREMENTS.items()}
        for name, locked in LOCKED.items():
            # Only a library that came as a wheel has a list of its files.
            is_listed = metadata.distribution(name).read_text("RECORD")
            if is_listed and bounds.get(name, Version(locked)) == Version(locked):
                copy_library(name, site)
        (work / "lowest.txt").write_text("".join(f"{x}=={bounds[x]}\n" for x in bounds))
        run(*install, "-c", work / "lowest.txt")
        run(python, "-P", "-c", _IMPORT_ALL)
        older = {name for name in bounds if bounds[name] < Version(LOCKED[name])}
        self.assertEqual(set(run(python, "-P", "-c", _OUTDATED).split()) & set(bounds), older)

        # The tools of the tests come from this environment, after the new one on Python's path.
        (site / "tools.pth").write_text(f"{sysconfig.get_path('purelib')}\n{ROOT}\n")
        tests = [f"tests.{name}" for name in TESTS]
        run(python, "-m", "twisted.trial", "--reporter=text", *tests, cwd=work)
        (site / "tools.pth").unlink()

        (work / "locked").mkdir()
        for name in LOCKED:
            write_empty_wheel(name, work / "locked")
        run(*install, "-c", LOCK, "--no-index", "--find-links", work / "locked")
        listed = json.loads(run(*pip, "list", "--format=json"))
        installed = {(canonicalize_name(each["name"]), each["version"]) for each in listed}
        self.assertEqual(LOCKED.items() - installed, set())
        self.assertEqual(outdated_libraries([site]), [])
