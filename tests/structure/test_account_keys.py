"""Messages and responses give account keys their type, so that a renamed user's old name is not shown.

These rules go by the names of values. `tests/renaming/test_old_names.py` finds what they miss.
"""

import ast
import re
from pathlib import Path
from typing import get_args, get_type_hints

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.identity.renamed_users import key_fields
from tests.rights.attempts import world
from tests.rights.servers import Servers

_ROOT = Path(__file__).resolve().parents[2] / "penncloud"
_KEY_WORDS = (
    r"\w+_by actor assignee author creator grantee inviter leaver maker managers members mentions new_owner"
    " organizer owner readers transfer_to uploader user users"
).replace(" ", "|")
# A variable, attribute or call that gives a key.
_KEY = re.compile(rf"(?:\w+\.)*(?:{_KEY_WORDS}|(?:account|login)\.name)|name_of\(.*\)")
_RESPONSE_FILES = (
    "web/**/*api*.py",
    "web/api/*.py",
    "services/**/public_forms.py",
    "services/**/administration.py",
)

# Values with such a name that are no keys, or never those of a user.
NO_KEYS = {
    "imap/acl.py {access.owner}",
    "services/chat/search.py name=author",
    "services/mail/lists/rewriting.py author=name",
    "web/calendars/_api.py CalendarEvent.organizer",
    "services/files/sharing.py user=author",
    "services/leaving/deletions.py new_owner=new_owner",
    "web/core/people_field.py users=users",
}


_HOW_TO_TYPE = """
Pass account_name(key) to a message, and give a field the type AccountKey: see "Usernames" in
docs/developing/feature-tools.md. If it is no key, add it to NO_KEYS."""


def _is_key(value, placeholder=""):
    match value:
        case ast.BoolOp(values=choices):
            return any(_is_key(each, placeholder) for each in choices)
        case ast.IfExp(body=first, orelse=second):
            return _is_key(first, placeholder) or _is_key(second, placeholder)
        case ast.Name() | ast.Attribute() if _KEY.fullmatch(placeholder):
            return not ast.unparse(value).endswith(("label", "username"))
    return bool(_KEY.fullmatch(ast.unparse(value)))


def _values_in_messages(node):
    """Yield the placeholders and values of a call of `tr`, or of an error that is raised with an f-string."""
    match node:
        case ast.Call(func=ast.Name(id="tr" | "trc" | "trn"), keywords=keywords):
            yield from ((each.arg or "", each.value) for each in keywords)
        case ast.Raise(exc=ast.Call(args=arguments)):
            pieces = (
                x for each in arguments if isinstance(each, ast.JoinedStr) for x in each.values
            )
            yield from (("", each.value) for each in pieces if isinstance(each, ast.FormattedValue))


def untyped_values(source):
    """Return the values in messages that look like keys, and lack `account_name`."""
    return [
        f"{name}={ast.unparse(value)}" if name else f"{{{ast.unparse(value)}}}"
        for node in ast.walk(ast.parse(source))
        for name, value in _values_in_messages(node)
        if name != "group" and _is_key(value, name)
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


def _add_classes(annotation, found):
    """Collect the structs and `attrs` classes in a type, and in their fields."""
    for each in get_args(annotation):
        _add_classes(each, found)
    has_fields = hasattr(annotation, "__struct_fields__") or hasattr(annotation, "__attrs_attrs__")
    if isinstance(annotation, type) and has_fields and annotation not in found:
        found.add(annotation)
        for each in get_type_hints(annotation).values():
            _add_classes(each, found)


def _found(check, *patterns):
    paths = {path for pattern in patterns for path in _ROOT.glob(pattern)}
    return {f"{x.relative_to(_ROOT)} {each}" for x in paths for each in check(x.read_text())}


class AccountKeyTests(SynchronousTestCase):
    def test_keys_have_their_type(self):
        packages = "services", "web", "cli", "imap", "smtp"
        found = _found(untyped_values, *(f"{each}/**/*.py" for each in packages))
        found |= _found(untyped_fields, *_RESPONSE_FILES)
        self.assertEqual(sorted(found - NO_KEYS), [], _HOW_TO_TYPE)
        self.assertEqual(sorted(NO_KEYS - found), [], "remove them from NO_KEYS")

    def test_all_that_the_api_returns_has_typed_keys(self):
        endpoints = Servers(world().present).context.endpoints
        self.assertGreater(len(endpoints), 200)
        returned = set()
        for each in endpoints:
            _add_classes(each.response_type, returned)
        found = {
            f"{each.__name__}.{name}"
            for each in returned
            for name, annotation in get_type_hints(each).items()
            if _KEY.fullmatch(name)
            and re.search(r"\bstr\b", str(annotation))
            and not (issubclass(each, msgspec.Struct) and name in key_fields(each))
        }
        addresses = {"CalendarEvent.organizer", "LogEntry.author"}
        self.assertEqual(found, addresses)

    def test_the_rule_for_messages(self):
        source = 'tr("", name=view.owner, user=name, owner=account_name(owner), folder=folder.name)'
        self.assertEqual(untyped_values(source), ["name=view.owner", "user=name"])

    def test_a_key_is_found_within_an_expression(self):
        source = 'tr("", a=page.owner or "", b=name_of(page.host), c=x if y else page.created_by)'
        self.assertEqual([each[0] for each in untyped_values(source)], ["a", "b", "c"])

    def test_the_rule_for_untranslated_errors(self):
        source = 'raise Refused(f"{form.owner} and {account_name(user)} have {count}")'
        self.assertEqual(untyped_values(source), ["{form.owner}"])

    def test_the_rule_for_fields(self):
        source = "class Memo(Struct):\n owner: str | None\n user: AccountKey\n title: str"
        self.assertEqual(untyped_fields(source), ["Memo.owner"])
