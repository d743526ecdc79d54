"""Checksums that clients send with files, in the header OC-Checksum and the property `oc:checksums`."""

from __future__ import annotations

import hashlib
from typing import Final

from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest

# The names in `hashlib`. Checksums of other kinds are ignored.
_ALGORITHMS: Final = {"SHA1": "sha1", "MD5": "md5", "SHA256": "sha256", "SHA3-256": "sha3_256"}


class Checksum:
    """Compares a content with the checksum in a request. `text` is like "SHA1:0f32…", or empty."""

    def __init__(self, request: WebRequest) -> None:
        self.text = ""
        self._digest = None
        for each in (request.getHeader("oc-checksum") or "").split():
            kind, _, value = each.upper().partition(":")
            if kind in _ALGORITHMS and value:
                self.text = f"{kind}:{value.lower()}"
                self._digest = hashlib.new(_ALGORITHMS[kind])
                break

    def update(self, data: bytes) -> None:
        if self._digest is not None:
            self._digest.update(data)

    def check(self) -> None:
        """Raise WebError if the data has another checksum."""
        if self._digest is not None and self._digest.hexdigest() != self.text.partition(":")[2]:
            raise WebError(400, "The file was damaged during the upload. Please try again.")
