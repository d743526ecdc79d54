"""The object through which pages, protocols and commands reach all files."""

from __future__ import annotations

from collections.abc import AsyncIterator

from penncloud.services.files.folder_sizes import count_folder_sizes
from penncloud.services.files.home import Home
from penncloud.services.files.partial_uploads import PartialUploads, part_sizes
from penncloud.services.files.trees import Trees
from penncloud.services.identity.quotas import compute_used


class Files(Trees):
    """The trees of all owners, and what each user sees of them and uploads to them."""

    def home(self, user: str) -> Home:
        """Return the files that a user sees."""
        return Home(self, user)

    def partial_uploads(self, user: str) -> PartialUploads:
        return PartialUploads(self, user)

    async def clean_up(self, owner: str) -> None:
        """Delete data of an owner that is no longer used."""
        tree = self.tree(owner)

        async def sizes() -> AsyncIterator[int]:
            for source in (tree.sizes(), part_sizes(tree.table, tree.row)):
                async for size in source:
                    yield size

        await self.partial_uploads(owner).clean_up()
        await tree.clean_up()
        await compute_used(tree.table, tree.row, sizes)
        await count_folder_sizes(tree.table, tree.row)
