"""A cloud with the Word file `docs/plan.docx`, and tabs that edit it. A content is `PK` and some words."""

from __future__ import annotations

from itertools import count

from penncloud.services.files.documents.access import User
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.word.saving import Save, WouldLose
from penncloud.services.files.word.service import WordDocuments
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.previews.renderer import RenderingFailed
from penncloud.services.word.findings import Inspection, Loss
from penncloud.services.word.word_files import CannotOpen
from tests.harness.clouds import cloud_on
from tests.services.files.case import FilesWorld

ORIGINAL = b"PK picture"


class FakeWordFiles:
    """Reports a loss if the word `picture` has vanished."""

    is_broken = False
    is_overloaded = False

    async def inspect(self, client, content):
        if self.is_broken:
            raise RenderingFailed("the child has died")
        if content and not content.startswith(b"PK"):
            raise CannotOpen("this is not a Word document")
        return Inspection([], "", False, [])

    async def clean(self, client, content):
        await self.inspect(client, content)
        return content.replace(b" leftover", b"")

    async def compare(self, client, old, new, deleted_letters, restored_characters):
        if self.is_overloaded:
            return [Loss("unchecked", 1, "The document could not be compared.")]
        is_lost = b"picture" in old and b"picture" not in new
        return [Loss("picture", 1, "1 picture is missing.")] if is_lost else []


class WordWorld(FilesWorld):
    """Ann owns the file. Bob may edit its folder, Carl only the file, and Dora may read it."""

    def __init__(self):
        super().__init__()
        self.word_files = FakeWordFiles()
        self.frontends = [self._frontend(), self._frontend()]
        self.ids = (f"{each:016}" for each in count())

    def _frontend(self):
        trees = cloud_on(self.table, self.environment).files.trees
        return WordDocuments(Documents(trees), self.word_files)

    async def create(self):
        for user in ("ann", "bob", "carl", "dora"):
            await self.table.mutate(USER_ROWS.row(user), [Account("", 0).put])
        self.docs = await self.home.create_folder(ROOT, "docs")
        file = await self.home.create_file(self.docs.id, "plan.docx", ORIGINAL)
        self.address = Address("ann", file.id)
        self.shares = self.files.shares("ann")
        for user, entry in (("bob", self.docs), ("carl", file), ("dora", file)):
            await self.shares.share(entry, user, can_edit=user != "dora")
        self.locks = self.files.trees.locks("ann", can_edit=True)

    async def open(self, visitor):
        tab = Tab(self, User(visitor) if isinstance(visitor, str) else visitor)
        tab.document_id = (await tab.service.open_file(tab.visitor, self.address)).id
        await tab.load()
        return tab

    async def file(self):
        return (await self.files.tree("ann").find_id(self.address.entry_id))[1]

    async def text(self):
        return await self.content(await self.file())

    async def versions(self, file=None):
        file = file or await self.file()
        return [await self.content(each.of(file)) for each in await self.home.versions(file)]

    async def replace(self, content):
        """Upload a content without looking at the file, as a sync client does."""
        await self.home.create_file(self.docs.id, "plan.docx", content, overwrite=True)


class Tab:
    """Sends the requests of static/js/word/session.js."""

    def __init__(self, world, visitor):
        self.world, self.visitor = world, visitor
        self.service = world.frontends[0]
        self.id = next(world.ids)
        self.accepted_loss = ""

    async def document(self):
        return await Documents(self.world.files.trees).open(self.visitor, self.document_id)

    async def load(self):
        document = await self.document()
        base = (await self.service.inspect(document, "")).digest
        self.content = await self.world.content(document.file)
        self.base, self.session, self.sequence = base, next(self.world.ids), 0

    async def lock(self, action):
        await self.service.change_lock(await self.document(), self.id, action)
        return await self.holder()

    async def holder(self):
        return await self.service.holder(await self.document(), self.id)

    def edit(self, content):
        self.content = content
        self.sequence += 1
        return Save(
            self.id,
            self.session,
            self.sequence,
            self.base,
            content,
            accepted_loss=self.accepted_loss,
        )

    async def send(self, save):
        receipt = await self.service.save(await self.document(), save, "")
        if receipt.session.outcome == "saved" and save.session_id == self.session:
            self.base = receipt.session.digest
        return receipt

    async def type(self, word):
        return await self.send(self.edit(self.content + b" " + word))

    async def save_anyway(self, content):
        """Send a content that has lost something, and accept the loss."""
        try:
            await self.send(self.edit(content))
        except WouldLose as error:
            self.accepted_loss = error.loss_id
        return await self.send(self.edit(content))
