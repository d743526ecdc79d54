"""The base class of the tests of damaged data."""

import random
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.base.blobs import CHUNK_BYTES, chunk_cells
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.collections.collections import DEFAULT
from penncloud.services.contacts.fields import Fields
from penncloud.services.damage.naming import find_items
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.formats.addresses import NamedAddress, parse_address
from penncloud.services.mail.message.compose import OutgoingMessage, compose
from penncloud.services.mail.sending.outbox import Submission
from penncloud.services.mail.storage.bodies import BODY_ROWS, RAW
from tests.services.backups.case import MemorySnapshot
from tests.services.leaving_world import LeavingWorld

PHOTO = random.Random(1).randbytes(CHUNK_BYTES + 5000)
LONG_TEXT = "A line of a long message.\n" * 4000


class DamageCase(SynchronousTestCase):
    """A cloud with the users admin, alice and bob, and an empty target for backups."""

    def setUp(self):
        self.world = LeavingWorld()
        self.table, self.cloud, self.do = self.world.table, self.world.cloud, self.world.run
        self.do(
            self.cloud.accounts.create(
                "admin", "correct horse", reserved_names=True, administrator=True
            )
        )
        for name in ("alice", "bob"):
            self.do(self.cloud.accounts.create(name, "correct horse"))
        self.home = self.cloud.files.home("alice")
        self.tree = self.cloud.files.as_owner("alice")
        self.repository = Repository(Path(self.mktemp()))
        self.repository.open_to_write()
        self.addCleanup(self.repository.close)

    def upload(self, name, content=PHOTO, folder=ROOT, **options):
        upload = self.do(self.home.upload(folder, name, **options))
        self.do(upload.write(content))
        return self.do(upload.finish())

    def read(self, *path):
        return self.do(self.world.read("alice", *path))

    def send(self, subject, text=LONG_TEXT, to="bob@penncloud"):
        """Send a message from alice, and return the id of its body."""
        address = parse_address(to)

        def write(message_id):
            message = OutgoingMessage(
                sender=NamedAddress("", "alice@penncloud"),
                to=(NamedAddress("", to),),
                subject=subject,
                text=text,
                date=self.world.environment.now(),
                message_id=f"<{message_id}@penncloud>",
            )
            return compose(message, "b")

        submission = Submission("alice", "alice@penncloud", (address,), write)
        self.do(self.cloud.mail.outbox.send(subject, submission))
        return self.messages("alice", "sent")[-1].entry.id

    def messages(self, owner, folder_id):
        async def read():
            return [each async for each in self.cloud.mail.mailbox(owner).all(folder_id)]

        return self.do(read())

    def add_contact(self, name, **fields):
        """Add a contact for alice, and return its cell."""
        book = self.do(self.cloud.address_books.open("alice", DEFAULT))
        details = Fields(full_name=name, **fields)
        contact = self.do(self.cloud.contacts.add("alice", book.key, details))
        return b"contacts/alice", f"object/{book.collection.id}/{contact.name}".encode()

    def damage_blob(self, ref):
        """Damage the last chunk of a blob, and return its cell."""
        *_, (row, column, _) = chunk_cells(ref)
        return self.table.damage(row, column)

    def damage_body(self, message_id):
        blob = self.do(self.cloud.mail.bodies.find(message_id)).blob
        return (
            self.damage_blob(blob)
            if blob
            else self.table.damage(BODY_ROWS.row(message_id), RAW.name)
        )

    def damaged_cells(self):
        return self.do(self.table.list_damage()).cells

    def items(self):
        return self.do(find_items(self.cloud, [(x.row, x.col) for x in self.damaged_cells()]))

    def labels(self):
        return sorted(each.label for each in self.items() if each.is_needed)

    def back_up(self, **options):
        self.world.clock.advance(60)
        snapshot = MemorySnapshot(self.table, 3)
        environment = self.world.environment
        return self.do(
            create_backup(
                snapshot, self.repository, environment, "c", len, features=DECLARATIONS, **options
            )
        )
