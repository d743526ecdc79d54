"""A restore gives no access that the backup or the running cloud denies.

The test runs every `AccessRule` on random records. It tells from the name of a field what it grants, so it
also finds a declaration that is missing or the wrong way round.
"""

import math
import re
from typing import Annotated

import msgspec
from hypothesis import given, settings, strategies
from msgspec import inspect
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.stored import Stored
from penncloud.services.applications.rows import Client
from penncloud.services.base.access_rules import Choices, Comparison, Difference
from penncloud.services.base.strictness import (
    BOTH,
    EARLIEST,
    EITHER,
    INTERSECTION,
    UNION,
    allows_more,
    ranked,
    stricter,
    strictness_of,
)
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.identity.links.link import PublicLink
from tests.services.backups.rule_case import RuleCase

SEEDED = settings(derandomize=True, database=None, deadline=None, max_examples=25)
WORDS = ("a", "b", "c")

# For fields with these names, the set of what a value allows.
MEANINGS = {
    r"(can|allows|shows)_\w+|(is_)?public|administrator": lambda x: {1} if x else set(),
    r"has_(folder|mailbox|channel|calendar)|is_list": lambda x: {1} if x else set(),
    r"is_(paused|revoked|closed|removed)|hides_\w+|\w+_only|disabled": lambda x: (
        set() if x else {1}
    ),
    r"expires|closes_s": lambda x: {time for time in range(5) if time < (x or math.inf)},
    r"scopes|outside|\w*redirect_uris": set,
    r"denied": lambda x: set(WORDS) - set(x),
}
EXCEPTIONS = {
    "StoredSession.administrator": "the account decides that at each request",
    "Design.is_public": "the secret of the link gives the access",
    "Design.allows_several": "it changes how often people respond, not who can",
    "ResetLink.expires": "it never changes for one token",
    "Login.scopes": "every restore revokes the tokens of applications",
    "Entry.is_closed": "the user has only hidden a conversation",
    "Invitation.expires": "an invitation is never edited",
}


def meaning_of(struct, name):
    if f"{struct.__name__}.{name}" in EXCEPTIONS:
        return None
    return next((x for pattern, x in MEANINGS.items() if re.fullmatch(pattern, name)), None)


def values(info, *, varies):
    """Return a strategy for a type. Unless it `varies`, only nested fields that grant access do."""
    match info:
        case inspect.StructType(cls=struct, fields=fields):
            chosen = {}
            for field in fields:
                grants = field.name in strictness_of(struct) or meaning_of(struct, field.name)
                if grants or field.required or isinstance(field.type, inspect.StructType):
                    chosen[field.name] = values(field.type, varies=bool(grants))
            return strategies.builds(struct, **chosen)
        case inspect.UnionType(types=types) if varies:
            return strategies.one_of([values(each, varies=True) for each in types])
        case inspect.UnionType(types=types):
            return values(types[0], varies=False)
        case inspect.VarTupleType() if varies:
            return strategies.sets(strategies.sampled_from(WORDS)).map(sorted).map(tuple)
        case inspect.LiteralType(values=choices):
            pass
        case _:
            choices = {
                inspect.BoolType: (False, True),
                inspect.FloatType: (1.0, 2.0, 3.0),
                inspect.IntType: (1, 2, 3),
                inspect.StrType: ("a",),
                inspect.VarTupleType: ((),),
                inspect.DictType: ({},),
            }.get(type(info), (None,))
    return strategies.sampled_from(choices if varies else choices[:1])


def granted(record):
    """Return what a record allows, as pairs of a field and an item."""
    found = set()
    for name, value in msgspec.structs.asdict(record).items():
        if isinstance(value, msgspec.Struct):
            found |= granted(value)
        elif meaning := meaning_of(type(record), name):
            found |= {(f"{type(record).__name__}.{name}", each) for each in meaning(value)}
    return found


def ruled_structs():
    """Yield each rule whose column has a struct, with its codec and type."""
    for rule in (x for feature in DECLARATIONS for x in feature.access_rules if x.carry):
        (codec,) = (x.codec for x in rule.rows.declarations() if x.pattern == rule.pattern)
        if codec.decode_known:
            info = inspect.type_info(codec.decode_known.__self__.type)
            if isinstance(info, inspect.StructType):
                yield rule, codec, info


def nested_structs(record):
    """Return the fields of a record that are structs, by their names."""
    fields = msgspec.structs.asdict(record)
    return {name: value for name, value in fields.items() if isinstance(value, msgspec.Struct)}


def structs_in(info):
    yield info.cls
    for field in info.fields:
        if isinstance(field.type, inspect.StructType):
            yield from structs_in(field.type)


def subclasses_of(base):
    for each in base.__subclasses__():
        yield each
        yield from subclasses_of(each)


class RestoreTests(RuleCase):
    def restored_by(self, rule, codec, saved, present):
        row = re.sub(r"\{\w+\}", "lab", rule.rows.pattern)
        column = re.sub("[A-Z]+", "lab", rule.pattern)
        table = self.servers.table
        original = table.rows().get(row.encode(), {}).get(column.encode())
        if original is None:  # Some rules read the present cell themselves.
            self.wait(table.put(row.encode(), column.encode(), codec.encode(present)))
        comparison = Comparison(table, table, 0.5, Choices(), lambda *_: None, {})
        key = column.removeprefix(re.match("[^A-Z]*", rule.pattern)[0])
        restored = self.wait(rule.carry(Difference(comparison, "lab", key, saved, present)))
        if original is None:
            self.wait(table.delete(row.encode(), column.encode()))
        return restored

    def check_rule(self, rule, codec, records):
        @SEEDED
        @given(records, records)
        def check(saved, present):
            restored = self.restored_by(rule, codec, saved, present)
            is_gone = restored is None or getattr(restored, "is_removed", False)
            if not is_gone and saved != present:
                if isinstance(present, Client) and present.settings.allows_all_users:
                    # It names no groups, and admits them all.
                    present = msgspec.structs.replace(present, groups=WORDS)
                where = f"{rule.rows.pattern} {rule.pattern}"
                self.assertEqual(granted(restored) - granted(present), set(), where)
                self.assertEqual(granted(restored) - granted(saved), set(), where)
                self.assertFalse(allows_more(restored, present), where)
                for name, part in nested_structs(restored).items():
                    self.assertFalse(allows_more(part, getattr(present, name)), f"{where} {name}")

        check()

    def test_no_rule_opens_what_one_side_has_closed(self):
        self.wait(self.cloud.groups.create("lab"))
        rules = list(ruled_structs())
        names = {info.cls.__name__ for _, _, info in rules}
        self.assertLessEqual({"Grant", "Link", "Client", "Form", "Group", "StoredToken"}, names)
        for rule, codec, info in rules:
            self.check_rule(rule, codec, values(info, varies=False))

    def test_every_declaration_has_a_rule_that_applies_it(self):
        checked = {each for _, _, info in ruled_structs() for each in structs_in(info)}
        ignored = [
            f"{struct.__name__}.{name}"
            for struct in subclasses_of(Stored)
            if struct.__module__.startswith("penncloud.") and not struct._unknown_names
            # `test_public_links` restores links, which can be stored in lists.
            if struct not in checked and not issubclass(struct, PublicLink)
            for name in strictness_of(struct)
        ]
        self.assertEqual(ignored, [], "a restore would reopen the access in these fields")


class Sample(msgspec.Struct, frozen=True):
    can_edit: Annotated[bool, BOTH]
    is_paused: Annotated[bool, EITHER]
    expires: Annotated[float | None, EARLIEST]
    scopes: Annotated[tuple[str, ...], INTERSECTION]
    denied: Annotated[tuple[str, ...], UNION]
    label: str = ""


class MergeTests(SynchronousTestCase):
    samples = values(inspect.type_info(Sample), varies=False)

    @settings(SEEDED, max_examples=100)
    @given(samples, samples)
    def test_the_result_allows_exactly_what_both_allow(self, first, second):
        first = msgspec.structs.replace(first, label="first")
        merged = stricter(first, second)
        self.assertEqual(granted(merged), granted(first) & granted(second))
        self.assertEqual(merged.label, "first")
        self.assertEqual(allows_more(first, second), not granted(first) <= granted(second))

    def test_the_more_closed_of_ranked_values_wins(self):
        merge = ranked("anybody", "members", "nobody").merge
        self.assertEqual(
            [merge("anybody", "members"), merge("nobody", "members")], ["members", "nobody"]
        )
