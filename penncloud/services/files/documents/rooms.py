"""The rooms of a process, one for each open document, and the limits on open editors."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.i18n import tr
from penncloud.platform.logged_failures import failures_logged
from penncloud.services.base.records import RowCache
from penncloud.services.files.documents.access import Visitor
from penncloud.services.files.documents.participants import Participant, Participants, TimeShares
from penncloud.services.files.documents.room import BaseRoom
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.tree.entries import FilesError
from penncloud.services.identity.renamed_users import detached_context

MAX_ROOMS: Final = 500
MAX_PER_ROOM: Final = 200
# Of one user, or of all guests of one link.
MAX_ROOMS_PER_VISITOR: Final = 30
MAX_EDITORS_PER_VISITOR: Final = 100
_CACHE_BYTES: Final = 4 * 1024 * 1024

# Makes the room for the id of a document. A CSV file can have one as a text and one as a spreadsheet.
RoomKind = Callable[[Documents, str, Participants, TimeShares], BaseRoom]

_log = Logger()


class TooManyEditors(FilesError):
    """A limit on open editors is reached. The message tells which."""


class Rooms:
    def __init__(self, documents: Documents) -> None:
        trees = documents.trees
        self._documents = documents
        self._rights: RowCache[Hashable, Any] = RowCache(
            "document_rights", trees.table, _CACHE_BYTES, trees.environment.now
        )
        self._shares = TimeShares(trees.environment.reactor.seconds)
        self._rooms: dict[tuple[RoomKind, str], BaseRoom] = {}
        self._opened: dict[Visitor, Counter[str]] = {}
        self._joined: dict[Participant, BaseRoom] = {}

    def join(self, participant: Participant, kind: RoomKind) -> BaseRoom:
        """Connect an editor to a document's editing session, starting it if needed.

        Call `leave` when the editor disconnects. Raises TooManyEditors.
        """
        visitor, document_id = participant.document.visitor, participant.document.id
        opened = self._opened.get(visitor, Counter()) + Counter([document_id])
        running = self._rooms.get((kind, document_id))
        if len(opened) > MAX_ROOMS_PER_VISITOR or opened.total() > MAX_EDITORS_PER_VISITOR:
            raise TooManyEditors(tr("you have too many documents open; close some of them"))
        if running is None and len(self._rooms) >= MAX_ROOMS:
            raise TooManyEditors(tr("too many documents are open on this server"))
        if running is not None and len(running.participants) >= MAX_PER_ROOM:
            raise TooManyEditors(tr("too many people have this document open"))
        room = running or kind(
            self._documents, document_id, Participants(self._documents, self._rights), self._shares
        )
        self._opened[visitor], self._joined[participant] = opened, room
        room.participants.add(participant)
        if running is None:
            # The room belongs to no request.
            detached_context().run(Deferred.fromCoroutine, self._run((kind, document_id), room))
        room.wake()
        return room

    def leave(self, participant: Participant) -> None:
        room, document = self._joined.pop(participant, None), participant.document
        if room is not None:
            if opened := self._opened.pop(document.visitor) - Counter([document.id]):
                self._opened[document.visitor] = opened
            room.participants.remove(participant)
            room.wake()

    async def _run(self, key: tuple[RoomKind, str], room: BaseRoom) -> None:
        self._rooms[key] = room
        with failures_logged(_log, "the room of a document has failed"):
            await room.run(closed=lambda: self._rooms.__delitem__(key))
