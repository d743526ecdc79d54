"""The formats of mail settings. `STORED` has the filters as 0.7 and 0.8 write them."""

import json

import msgspec
from msgspec.structs import replace
from twisted.trial.unittest import TestCase

from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.base.migrations import DataVersion
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from penncloud.services.mail.settings.mail_settings import change_settings, read_settings
from penncloud.services.mail.settings.signatures import Signature, set_main_signature
from penncloud.services.migrations.mail import MailConverter
from tests.services.mail.world import MailWorld

SIMPLE = MailFilter([FilterCondition("subject", "HI")], move_to="archive")
FULL = MailFilter(
    [FilterCondition("delivered_to", "a", "is"), FilterCondition("delivered_to", "b")],
    match="any",
    mark_read=True,
    star=True,
    forward_to=["a@far.org"],
    continues=True,
    labels=["x"],
)
STORED = (
    b'[{"field":"subject","text":"HI","folder":"archive"},'
    b'{"field":"to_or_cc","text":"a","folder":"","test":"is",'
    b'"further":[{"field":"to_or_cc","text":"b","of_envelope":true}],"needs_all":false,'
    b'"marks_read":true,"stars":true,"forward_to":["a@far.org"],"continues":true,'
    b'"of_envelope":true,"labels":["x"]}]'
)


class SettingsCase(TestCase):
    async def setUp(self):
        self.world = MailWorld()
        self.box, self.table = self.world.mail.mailbox("bob"), self.world.table
        self.converter = MailConverter(self.world.cloud)
        await self.world.cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3))

    async def store(self, filters):
        await self.box.row.open()
        await self.table.put(b"mail/bob", b"settings", b'{"filters":%b}' % filters)

    async def stored(self):
        return json.loads((await self.table.get(b"mail/bob", b"settings")).value)["filters"]

    async def filters(self):
        return (await read_settings(self.box)).filters


class FilterFormatTests(SettingsCase):
    async def rewrite(self):
        await change_settings(self.box, lambda old: old.without_targets(()))
        await set_main_signature(self.box, Signature.from_text("Bob"))

    async def finalize(self):
        await self.world.cloud.migrations.advance(DataVersion(begun=DATA_VERSION))

    async def test_0_8_can_read_them_until_the_finalization(self):
        await self.store(STORED)
        await self.rewrite()
        self.assertEqual(await self.filters(), [SIMPLE, FULL])
        self.assertEqual(await self.stored(), json.loads(STORED))

    async def test_the_migration_and_each_later_change_write_the_new_format(self):
        await self.finalize()
        for write in (self.rewrite, lambda: self.converter.convert_finalized("bob")):
            await self.store(STORED)
            await write()
            self.assertEqual(await self.filters(), [SIMPLE, FULL])
            self.assertEqual(await self.stored(), msgspec.to_builtins([SIMPLE, FULL]))
        version = self.table.version
        for owner in ("bob", "carol"):
            await self.converter.convert_finalized(owner)
        self.assertEqual(self.table.version, version)

    async def test_unknown_fields_stay_in_both_formats(self):
        later = (
            b'[{"field":"to","text":"a","folder":"","further":[{"field":"cc","text":"b","case":0}],'
            b'"pin":true,"first":{"case":null}}]'
        )
        await self.store(later)
        await self.rewrite()
        self.assertEqual(await self.stored(), json.loads(later))
        await self.finalize()
        await self.rewrite()
        [rule] = await self.stored()
        self.assertEqual((rule["pin"], [x["case"] for x in rule["conditions"]]), (True, [None, 0]))

    async def test_malformed_filters_are_refused(self):
        parts = ('"further":1', '"further":[1]', '"further":[[]]', '"first":[]', '"stars":1')
        wrong = ['{"field":"to","text":"a",' + each + "}" for each in parts]
        for text in ("{", "1", "[]", "{}", *wrong):
            await self.store(f"[{text}]".encode())
            with self.assertRaises(msgspec.DecodeError):
                await self.filters()


class OldSettingsTests(SettingsCase):
    async def convert_with_copies(self, filters, copies):
        await self.store(json.dumps(filters).encode())
        await self.table.put(b"mail/bob", b"settings-filters", json.dumps(copies).encode())
        await self.converter.convert_old_owner("bob", COMPATIBILITY_FLOOR)
        self.assertIsNone(await self.table.get(b"mail/bob", b"settings-filters"))
        return [each.get("labels") for each in await self.stored()]

    async def test_labels_that_0_5_has_dropped_return(self):
        rules = [
            {"field": "to_or_cc", "text": x, "folder": ""} for x in ("ann", "al", "ben", "ben")
        ]
        copies = [x | {"labels": [label]} for x, label in zip(rules, "abcd", strict=True)]
        copies[1]["of_envelope"] = True
        self.assertEqual(await self.convert_with_copies(rules[1:], copies), [["b"], ["c"], ["d"]])

    async def test_copies_do_not_count_if_a_filter_has_labels(self):
        rules = json.loads(STORED)
        copies = [each | {"labels": ["old"]} for each in rules]
        self.assertEqual(await self.convert_with_copies(rules, copies), [None, ["x"]])

    async def test_name_becomes_the_full_name_unless_there_is_one(self):
        mail, people = self.world.mail, self.world.cloud.people
        await people.update("alice", full_name="Alice")
        for user in ("alice", "bob"):
            await change_settings(mail.mailbox(user), lambda old: replace(old, sender_name="Kim"))
            await self.converter.convert_old_owner(user, 7)
        found = await people.get_many(["alice", "bob"])
        self.assertEqual([each.full_name for each in found.values()], ["Alice", "Kim"])
        await people.update("bob", full_name="")
        self.assertEqual(await mail.sender_names.get("bob"), "")
