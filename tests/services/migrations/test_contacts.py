"""The conversions of contacts."""

from twisted.trial.unittest import TestCase

from penncloud.services.migrations.contacts import ContactsConverter
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import MemoryTable
from tests.services.contacts.cards import card


class UndoTests(TestCase):
    async def test_deleted_card_that_0_6_has_kept_is_removed(self):
        table = MemoryTable()
        head = b'{"book":"default","name":"k.vcf","time":1}\n'
        await table.put(b"contacts/bob", b"undo", head + card("FN:Kim"))
        await ContactsConverter(cloud_on(table)).convert_old_owner("bob", 12)
        self.assertIsNone(await table.get(b"contacts/bob", b"undo"))
