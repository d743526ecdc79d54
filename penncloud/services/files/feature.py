"""The `Feature` declaration of files, which builds their services."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from functools import partial
from typing import Self

from penncloud.platform.i18n import tr, trc
from penncloud.services.base.blobs import BLOB_PREVIEWS
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, GuestItem, Inheritance
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.notifications import Source
from penncloud.services.base.parts import Part
from penncloud.services.base.records import Row
from penncloud.services.base.restoration import Restoration
from penncloud.services.base.search_results import Found, ResultKind
from penncloud.services.base.secrets import Secret
from penncloud.services.base.text_index.query import SearchQuery
from penncloud.services.common import Common
from penncloud.services.files import word_search
from penncloud.services.files.access_requests import REQUEST_LIMIT, AccessRequests
from penncloud.services.files.audience_documents import AudienceDocuments
from penncloud.services.files.audience_folders import PASSING_ON, AudienceFolders
from penncloud.services.files.consequences import file_consequences
from penncloud.services.files.contents import photo_sizes
from penncloud.services.files.contents.photo_sizes import PHOTO_SIZE_ROWS
from penncloud.services.files.damage import FileFinder
from penncloud.services.files.documents.rooms import Rooms
from penncloud.services.files.documents.rows import DOCUMENT_ROWS, SAVING
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.given_access import GivenFiles
from penncloud.services.files.home import team_folders
from penncloud.services.files.home.addresses import (
    NEW_OWNER_ROW,
    add_new_owner,
    address_of,
    remove_new_owner,
)
from penncloud.services.files.home.transfer_records import TRANSFERRING
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.keyed_rows import KeyedRows
from penncloud.services.files.lifecycle import inheritance
from penncloud.services.files.lifecycle.documents import OwnedDocuments
from penncloud.services.files.lifecycle.export import export_files
from penncloud.services.files.lifecycle.restoring import FileReferences, FileRestore, confirm_owners
from penncloud.services.files.notifications import FileNotifications
from penncloud.services.files.public_links import FileLinks
from penncloud.services.files.search.word_index import WORD_ROWS
from penncloud.services.files.service import Files
from penncloud.services.files.shares.access_rules import ACCESS_RULES
from penncloud.services.files.shares.links import LINK_INDEX
from penncloud.services.files.sharing import NOTICE_LIMIT
from penncloud.services.files.sheets.room import SheetRoom
from penncloud.services.files.sheets.rows import SHEET_SAVING
from penncloud.services.files.sheets.service import SheetHistoryDeletion, Sheets
from penncloud.services.files.table_files import TableFiles
from penncloud.services.files.tree.audience_index import AUDIENCE_INDEX, MOVED_ROW
from penncloud.services.files.tree.rows import CLEANUP, FILE_ROWS, INDEXING, NAME_ROWS, POINTER_ROWS
from penncloud.services.files.waiting_edits import EditorLogs
from penncloud.services.files.word.legacy import WordLeftovers
from penncloud.services.files.word.rows import SESSIONS
from penncloud.services.files.word.service import WordDocuments
from penncloud.services.previews.renderer import Renderer
from penncloud.services.sheets.spreadsheets import Spreadsheets
from penncloud.services.word.word_files import WordFiles


class FilesFeature(Feature):
    """Files and folders, with their trash, versions and shares."""

    name = "files"
    parts = (
        Part(
            "spreadsheets",
            tr("Spreadsheets"),
            tr("They are ordinary files, which can be viewed and downloaded but not edited here."),
        ),
        Part(
            "word",
            tr("Word editor"),
            tr("Word files can be viewed and downloaded, but not edited here."),
        ),
    )
    left_in_backup = (
        ("grant/ITEM/GRANTEE", "shares of files"),
        ("mount/ID", "files that others had shared"),
        ("link/TOKEN", "public links to files"),
        ("version/ID/NUMBER", "earlier versions of files"),
        ("trash/ID", "the trash of files"),
        ("favourite/ID", "favourite files"),
    )
    access_rules = ACCESS_RULES
    rows = (
        FILE_ROWS,
        NAME_ROWS,
        WORD_ROWS,
        PHOTO_SIZE_ROWS,
        POINTER_ROWS,
        LINK_INDEX,
        AUDIENCE_INDEX,
        MOVED_ROW,
        NEW_OWNER_ROW,
        BLOB_PREVIEWS,
        DOCUMENT_ROWS,
    )
    usage_label = trc("what takes space", "files with versions and trash")
    grant_rows = FILE_ROWS
    group_switch = "has_folder"
    has_pages = True
    is_purged_by_owner = True
    references = FileReferences
    result_kinds = (word_search.RESULTS,)

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self._trees = Trees.create(common)
        self.files = Files(self._trees)
        self._links = FileLinks(self._trees)
        self._audience_folders = AudienceFolders(self._trees)
        self.documents = Documents(self._trees)
        self.sheets = Sheets(self.documents, Spreadsheets(Renderer(common.environment.reactor)))
        self.sheet_room = partial(SheetRoom, self.sheets)
        self.word = WordDocuments(self.documents, WordFiles(Renderer(common.environment.reactor)))
        self.rooms = Rooms(self.documents)
        # Not that of the pages, so that thumbnails never wait for the index.
        self._renderer = Renderer(common.environment.reactor)

    def notification_source(self) -> Source:
        requests = AccessRequests(self._common, self.files)
        return FileNotifications(self.files, requests)

    def offers(self) -> Sequence[object]:
        leftovers = WordLeftovers(self.documents, self.word.word_files)
        return (
            AudienceDocuments(self._trees),
            SheetHistoryDeletion(self.documents),
            EditorLogs(self.documents, self.sheets, leftovers),
            self._links,
            GivenFiles(self._common, self._trees),
            FileFinder(self._table, self.files),
            TableFiles(self._common, self.files),
            KeyedRows(self._common, self.files, self.sheets),
        )

    def secrets(self) -> Sequence[Secret]:
        effect = "Public links to files are deleted. Users have to make and send new ones."
        return [self._links.secret(tr("public links to files"), effect)]

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {
            CLEANUP: self.files.clean_up,
            INDEXING: self._index,
            TRANSFERRING: self.files.continue_transfer,
            PASSING_ON: self._audience_folders.pass_on,
            SAVING: self.documents.look_after,
            SHEET_SAVING: self.sheets.look_after,
        }

    async def search(
        self, user: str, query: SearchQuery, limit: int, kind: ResultKind, after: str
    ) -> Found:
        return await word_search.find_results(self.files, user, query, limit)

    async def group_changed(self, group: str) -> None:
        await team_folders.follow_group(self._trees, group)
        grants = await self._common.grants.received(self.name, group, is_group=True)
        for owner in sorted({group, *(each.owner for each in grants)}):
            await self.files.shares(owner).remove_ended_locks()

    async def membership_changed(self, group: str, user: str, *, is_member: bool) -> None:
        await team_folders.follow_member(self._trees, group, user, is_member=is_member)
        for grant in await self._common.grants.received(self.name, group, is_group=True):
            shares = self.files.shares(grant.owner)
            await (shares.mount_for_member if is_member else shares.unmount_if_ended)(
                grant.item, user
            )
        if not is_member:
            await self._audience_folders.request_run(user)

    async def account_disabled(self, user: str) -> None:
        # The members of a channel must not wait for their documents until a deleted user is erased.
        await self._audience_folders.request_run(user)

    async def reached(self, guest: str) -> Sequence[GuestItem]:
        return [
            GuestItem(
                x.name, address_of(x.owner, x.id).url, "files" if x.is_folder else "file", x.owner
            )
            for _, x in await self.files.home(guest).places.mounted()
        ]

    async def promote_guest(self, guest: str, user: str) -> None:
        for grant in await self._common.grants.copy_received(self.name, guest, user):
            await self.files.shares(grant.owner).mount_for_member(grant.item, user)
        await self.delete(guest)

    async def has_data(self, owner: str) -> bool:
        return await inheritance.has_own_entries(self.files.as_owner(owner))

    def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        return export_files(self._trees, self.sheets, owner)

    async def restore(self, saved: Self, restoration: Restoration) -> None:
        owner = restoration.owner
        tree = self.files.as_owner(owner)
        await FileRestore(
            saved.files.tree(owner), tree, restoration, self.documents, self.sheets
        ).run()

    def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        return file_consequences(self._common, self._trees, self._links, action)

    def inheritance(self) -> Inheritance:
        return Inheritance(
            given=(
                trc("data of a deleted account", "files with their versions, shares and links"),
            ),
            deleted=(
                trc(
                    "data of a deleted account",
                    "the trash of files, unfinished uploads and favorites",
                ),
            ),
        )

    async def check_transfer(self, owner: str, new_owner: str) -> int:
        return await inheritance.check_transfer(self._trees, owner, new_owner)

    async def hand_over(self, owner: str, new_owner: str) -> None:
        await inheritance.hand_over(self._trees, owner, new_owner)
        if await inheritance.find_new_owner(self.files.as_owner(owner)) is not None:
            await add_new_owner(self._table, owner, new_owner)
            await self._photo_sizes(new_owner).scan_again()
            await self.files.words(new_owner).scan_again()
            await self._audience_folders.request_run(new_owner)

    async def delete(self, owner: str) -> None:
        await self._audience_folders.pass_on(owner)
        await inheritance.delete_owner(self._trees, owner)
        await remove_new_owner(self._table, owner)
        await self.files.words(owner).delete()
        await self._photo_sizes(owner).delete()
        await self._common.throttle.forget(NOTICE_LIMIT, owner)
        await self._common.throttle.forget(REQUEST_LIMIT, owner)

    async def purge(self, key: str, *, is_urgent: bool) -> None:
        await self.files.purge(key, is_urgent=is_urgent)

    async def repair_restored(self, row: bytes) -> None:
        # It was saved at another moment than the files. The owner's jobs build a new one.
        if any(each.matches(row) for each in (WORD_ROWS, NAME_ROWS, PHOTO_SIZE_ROWS)):
            await Row(self._table, row).delete_all()
        for owner in FILE_ROWS.values_of(row) or ():
            await confirm_owners(self.files.tree(owner))
            await OwnedDocuments(self._trees, owner).repair_restored()
            # A tab that is still open would take the restored content for its own last save, and replace it.
            await Row(self._table, row).delete_all(SESSIONS)

    async def repair_after_loss(self, owner: str) -> None:
        await confirm_owners(self.files.tree(owner))

    async def _index(self, owner: str) -> float | None:
        due = (
            await self.files.words(owner).update(self._renderer),
            await self._photo_sizes(owner).update(self._renderer),
        )
        return min((each for each in due if each is not None), default=None)

    def _photo_sizes(self, owner: str) -> photo_sizes.PhotoSizes:
        return photo_sizes.PhotoSizes(self.files.as_owner(owner))
