"""Messages and responses give account keys their type, so that a renamed user's old name is not shown.

These rules go by the names of values. `tests/renaming/test_old_names.py` finds what they miss.
"""

import ast
import re
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

_ROOT = Path(__file__).resolve().parents[2] / "penncloud"
_KEY_WORDS = (
    "actor answered_by assignee creator deleted_by grantee invited_by inviter leaver maker managers members"
    " mentions new_owner owner pinned_by readers sent_by transfer_to user users"
).replace(" ", "|")
# A variable or attribute that holds a key.
_KEY = re.compile(rf"(?:\w+\.)*(?:{_KEY_WORDS}|(?:account|login)\.name)")
_RESPONSE_FILES = (
    "web/**/*api*.py",
    "web/api/*.py",
    "services/**/public_forms.py",
    "services/**/administration.py",
)

# Values with such a name that are no keys, or never those of a user.
NO_KEYS = {
    "services/files/sharing.py user=author",
    "services/leaving/deletions.py new_owner=new_owner",
    "web/core/people_field.py users=users",
}


def untyped_values(source):
    """Return the values in messages that look like keys, and lack `account_name`."""
    calls = (each for each in ast.walk(ast.parse(source)) if isinstance(each, ast.Call))
    messages = (each for each in calls if ast.unparse(each.func) in ("tr", "trc", "trn"))
    values = ((x.arg or "", x.value) for each in messages for x in each.keywords)
    return [
        f"{name}={ast.unparse(value)}"
        for name, value in values
        if name != "group"
        and isinstance(value, ast.Name | ast.Attribute)
        and (_KEY.fullmatch(name) or _KEY.fullmatch(ast.unparse(value)))
    ]


def untyped_fields(source):
    """Return the fields of response structs that look like keys, and have plain strings."""
    classes = (each for each in ast.parse(source).body if isinstance(each, ast.ClassDef))
    return [
        f"{struct.name}.{ast.unparse(field.target)}"
        for struct in classes
        if any(ast.unparse(base).endswith("Struct") for base in struct.bases)
        for field in struct.body
        if isinstance(field, ast.AnnAssign)
        and _KEY.fullmatch(ast.unparse(field.target))
        and re.search(r"\bstr\b", ast.unparse(field.annotation))
    ]


def _found(check, *patterns):
    paths = {path for pattern in patterns for path in _ROOT.glob(pattern)}
    return {f"{x.relative_to(_ROOT)} {each}" for x in paths for each in check(x.read_text())}


class AccountKeyTests(SynchronousTestCase):
    def test_keys_have_their_type(self):
        found = _found(untyped_values, "services/**/*.py", "web/**/*.py", "cli/**/*.py")
        found |= _found(untyped_fields, *_RESPONSE_FILES)
        self.assertEqual(sorted(found), sorted(NO_KEYS))

    def test_the_rule_for_messages(self):
        source = 'tr("", name=view.owner, user=name, owner=account_name(owner), folder=folder.name)'
        self.assertEqual(untyped_values(source), ["name=view.owner", "user=name"])

    def test_the_rule_for_fields(self):
        source = "class Memo(Struct):\n owner: str | None\n user: AccountKey\n title: str"
        self.assertEqual(untyped_fields(source), ["Memo.owner"])
