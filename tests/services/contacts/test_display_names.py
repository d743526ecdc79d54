"""A display name follows the parts of which it is made."""

from msgspec.structs import replace
from twisted.trial.unittest import TestCase

from tests.harness.clouds import cloud_on
from tests.harness.memory_table import MemoryTable


class DisplayNameTests(TestCase):
    async def test_a_new_surname(self):
        cloud = cloud_on(MemoryTable())
        book = await cloud.address_books.open("ann", "default")
        for number, (before, after) in enumerate(
            (
                ("Ada Byron", "Ada Augusta King"),
                ("Byron, Ada", "King, Ada"),
                ("Byron, Ada Augusta", "King, Ada Augusta"),
                ("The countess", "The countess"),
            )
        ):
            card = f"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{number}\r\nFN:{before}\r\n"
            await book.put(
                f"{number}.vcf", f"{card}N:Byron;Ada;Augusta;;\r\nEND:VCARD\r\n".encode()
            )
            contact = await cloud.contacts.get("ann", "default", f"{number}.vcf")
            fields = replace(contact.fields, last_name="King")
            saved = await cloud.contacts.edit(contact, contact.etag, fields, None)
            self.assertEqual(saved.fields.full_name, after)
