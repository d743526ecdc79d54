"""When a room writes its document to the file, or looks at a file that has changed."""

from __future__ import annotations

import math
from typing import Final

from attrs import define

from penncloud.services.files.documents.replica import Replica

# The file is written after a pause in the typing, and at intervals during it.
PAUSE_S: Final = 1.0
INTERVAL_S: Final = 4.0
# Another content is usually the save of another process, which is about to store its snapshot.
_FILE_CHANGED_S: Final = 0.3
_RETRY_S: Final = 1.0
_WITHOUT_SPACE_S: Final = 10.0


@define
class SaveTimes:
    """Times are those of the reactor. `offset_s` differs between processes, so that one is first."""

    offset_s: float
    due_s: float = math.inf
    _position: int = -1
    _saved_position: int = -1
    _head_version: int = -1
    _edited_s: float = 0.0
    _unsaved_s: float = math.inf
    _differs_s: float = math.inf
    _tried_s: float = -math.inf

    def update(self, replica: Replica, etag: str, now_s: float, *, is_urgent: bool) -> None:
        """Set `due_s` for the present document, and the present content of its file."""
        if replica.head_version != self._head_version:
            self._head_version, self._tried_s = replica.head_version, -math.inf
            self._differs_s = math.inf
        if replica.head.position != self._saved_position:
            self._saved_position, self._unsaved_s = replica.head.position, math.inf
        if replica.position != self._position:
            self._position, self._edited_s = replica.position, now_s
        self._differs_s = math.inf if etag == replica.head.etag else min(self._differs_s, now_s)
        due_s = self._differs_s + _FILE_CHANGED_S
        if not replica.is_saved:
            self._unsaved_s = min(self._unsaved_s, now_s)
            if etag == replica.head.etag:
                due_s = min(self._edited_s + PAUSE_S, self._unsaved_s + INTERVAL_S)
        retry_s = self._tried_s + (_WITHOUT_SPACE_S if replica.head.lacks_space else _RETRY_S)
        self.due_s = max(now_s if is_urgent else due_s + self.offset_s, retry_s)

    def begin(self, now_s: float) -> None:
        self._tried_s, self.due_s = now_s, math.inf
