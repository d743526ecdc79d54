"""Commands take every name of an account, on their own connection."""

from __future__ import annotations

import ast
from contextlib import redirect_stderr, redirect_stdout
from io import StringIO
from pathlib import Path
from unittest import mock

from twisted.trial.unittest import SynchronousTestCase

import penncloud.cli
from penncloud.platform.errors import PennCloudError
from penncloud.services.identity.cloud_settings import SETTINGS_ROW
from penncloud.store.table import Unavailable
from tests.harness.memory_connector import MemoryConnector
from tests.renaming.case import RenamingCase

_READERS = {"get_user_name", "get_user_names", "get_optional_names"}
# Functions that hand the name on, and the function that converts it.
CONVERTED_ELSEWHERE = {
    "_cluster.py get_optional_names": "its callers",
    "_leaving.py _delete_user": "_delete",
    "_leaving.py _release": "Deletions.release",
    "channel.py _set": "_update",
    "ldap.py _link": "LdapAdministration.link_user",
    "user.py _run_with_name": "each command of `user`",
}


def _forgets_to_convert(function: ast.FunctionDef) -> bool:
    calls = [each for each in ast.walk(function) if isinstance(each, ast.Call)]
    reads_user = any(
        ast.unparse(each.func) in _READERS and ast.unparse(each.args[1]) != "arguments.group"
        for each in calls
    )
    return reads_user and not any("renamed.key" in ast.unparse(each.func) for each in calls)


class SourceTests(SynchronousTestCase):
    def test_every_command_converts_the_names_that_it_reads(self):
        found = {
            f"{path.name} {each.name}"
            for path in Path(penncloud.cli.__file__).parent.rglob("*.py")
            if "get_user_name" in (source := path.read_text())
            for each in ast.parse(source).body
            if isinstance(each, ast.FunctionDef) and _forgets_to_convert(each)
        }
        self.assertEqual(found, set(CONVERTED_ELSEWHERE))


class RenamedUserTests(RenamingCase):
    def setUp(self):
        super().setUp()
        self.rename("bob", "rob")
        self.rename("carl", "charles")
        self.connector = MemoryConnector(self.cloud)

    def call(self, line):
        with redirect_stdout(output := StringIO()), redirect_stderr(output):
            self.assertEqual(self.connector.call(*line.split()), 0, line)
        return output.getvalue()

    def refusal(self, line):
        with mock.patch("penncloud.cli.people.user.read_password", return_value="a good password"):
            return str(self.assertRaises(PennCloudError, self.call, line))

    def test_commands_take_and_print_the_new_name(self):
        for line in (
            "user quota rob --set 1",
            "user admin ann",
            "user admin rob",
            "user admin rob --undo",
            "user revoke rob",
            "user reset-two-factor rob",
            "user unlock rob",
            "user disable rob --forward-to charles",
            "user disable rob --undo",
            "group set lab --managers rob",
            "group remove lab charles",
            "channel create plans --private --members rob charles",
            "channel set plans --managers rob",
            "channel show plans",
            "calendar share rob default charles",
            "calendar unshare rob default charles",
            "mail forward rob",
            "mail reindex rob",
            "token list rob",
            "user delete rob --transfer-to charles --yes",
            "user erase rob --yes",
            "user release rob",
        ):
            self.assertNotRegex(self.call(line), r"\b(bob|carl)\b(?!@)", line)

    def test_old_names_can_be_hidden_and_shown_again(self):
        for option, found in ("--hide-old-names", []), ("--no-hide-old-names", ["bob"]):
            self.call(f"user rename rob rob {option}")
            self.run_now(self.cloud.settings.read_renamed())
            people = self.run_now(self.cloud.people.suggest("bob"))
            self.assertEqual([each.name for each in people], found)

    def test_the_name_of_a_mistaken_rename_can_be_released(self):
        self.call("user rename rob meant")
        self.call("user rename meant rob")
        self.call("user release meant")
        self.assertIn("meant", self.call("user rename charles meant"))

    def test_a_command_connects_once(self):
        with mock.patch.object(self.connector, "connect_table", return_value=self.table) as connect:
            self.call("user quota rob")
        self.assertEqual(connect.call_count, 1)

    def test_a_command_works_without_the_row_of_the_names(self):
        def refuse(request):
            if request.row == SETTINGS_ROW.row():
                raise Unavailable("no server")

        self.table.before(["get", "get_many", "scan"], refuse)
        self.assertIn("cannot read the new names", self.call("token list ann"))

    def test_a_taken_name_is_reported_as_typed(self):
        for name in ("bob", "rob"):
            self.assertEqual(self.refusal(f"user add {name}"), f"The username {name} is taken.")

    def test_errors_have_the_new_name(self):
        refusal = self.refusal("user delete bob --transfer-to rob --yes")
        self.assertEqual(refusal, "rob cannot receive its own data.")

    def test_a_preview_lists_all_addresses(self):
        output = self.call("user delete rob --dry-run")
        for name in ("bob", "rob"):
            self.assertIn(f"Mail to {self.address(name)} is rejected.", output)
