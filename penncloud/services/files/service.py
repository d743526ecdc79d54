"""The object through which pages, protocols and commands reach all files."""

from __future__ import annotations

from penncloud.services.files.aside import delete_old_marks
from penncloud.services.files.home import Home
from penncloud.services.files.partial_uploads import PartialUploads
from penncloud.services.files.tree import CLEANUP
from penncloud.services.files.trees import Trees
from penncloud.services.files.word_index import WordIndex


class Files(Trees):
    """The trees of all owners, and what each user sees of them and uploads to them."""

    def home(self, user: str) -> Home:
        """Return the files that a user sees."""
        return Home(self, user)

    def partial_uploads(self, user: str) -> PartialUploads:
        return PartialUploads(self, user)

    def words(self, owner: str) -> WordIndex:
        return WordIndex(self._common, self.tree(owner))

    async def clean_up(self, owner: str) -> float | None:
        """Delete data of an owner that is no longer used. Return the Unix time when there is more, if any."""
        tree, words = self.tree(owner), self.words(owner)
        due = [
            await self.partial_uploads(owner).clean_up(),
            await tree.trash.delete_expired(),
            None if await tree.trash.delete_detached() else tree.now(),
            await tree.forget_old_uploads(await words.last_read()),
            await delete_old_marks(tree, tree.now()),
        ]
        await words.follow_cleanup(await self.blobs.collect(tree.row))
        due.append(await self.blobs.next_collection(tree.row))
        first = min(filter(None, due), default=None)
        # Things that expire one after the other share a run.
        return None if first is None else max(first, tree.now() + CLEANUP.delay_s)
