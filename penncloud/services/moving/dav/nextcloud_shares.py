"""Parses a Nextcloud or ownCloud user's file and calendar shares. No I/O."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta, tzinfo
from typing import Any, Final
from urllib.parse import unquote_plus

import msgspec

from penncloud.platform.i18n import tr
from penncloud.services.files.shares.share_options import Options
from penncloud.services.files.tree.entries import EDITS, Use
from penncloud.services.formats.sources import Skipped, Unreadable
from penncloud.services.identity.grants import Terms
from penncloud.services.identity.links.link import expiry_for
from penncloud.services.identity.profiles import find_zone
from penncloud.services.moving.dav.multistatus import Resource
from penncloud.services.moving.moved_shares import GROUP, OldShare

# With `reshares`, the list also has what others have passed on of the user's files.
SHARES_PATH: Final = "/ocs/v2.php/apps/files_sharing/api/v1/shares?format=json&reshares=true"
USER_PATH: Final = "/ocs/v2.php/cloud/user?format=json"
SHARES_HEADERS: Final = {"ocs-apirequest": "true"}
_USER, _GROUP, _LINK = 0, 1, 3
_READ: Final = 1
_BITS: Final[dict[Use, int]] = {"change": 2, "add": 4, "delete": 8}
_OTHER_RECIPIENT: Final = tr("only shares with users and groups are copied; share it again here")


class _Share(msgspec.Struct):
    share_type: int
    permissions: int
    uid_file_owner: str | int
    item_type: str
    path: str | None = None
    share_with: str | int | None = None  # For a link, this is the hash of its password.
    expiration: str | None = None
    note: str | None = None
    hide_download: bool | None = None
    attributes: str | None = None


class _Data(msgspec.Struct):
    data: list[_Share]


class _Answer(msgspec.Struct):
    ocs: _Data


def user_zone(answer: bytes) -> tzinfo | None:
    """Return the time zone from the response for `USER_PATH`. Older servers name none."""
    try:
        return find_zone(msgspec.json.decode(answer)["ocs"]["data"]["timezone"])
    except msgspec.DecodeError, LookupError, TypeError, RecursionError:
        return None


def file_shares(answer: bytes, user_id: str, zone: tzinfo) -> Iterator[OldShare | Skipped]:
    """Yield the shares of a user's own files from the response for `SHARES_PATH`. Raises Unreadable.

    The server gives their expiry in the user's time zone, without naming it.
    """
    try:
        for each in msgspec.json.decode(answer, type=_Answer, strict=False).ocs.data:
            if str(each.uid_file_owner) == user_id:
                yield _file_share(each, zone)
    except (msgspec.DecodeError, ValueError, OverflowError, RecursionError) as error:
        raise Unreadable(tr("the list of shares cannot be read")) from error


def collection_shares(collection: Resource, key: str) -> Iterator[OldShare | Skipped]:
    title = collection.title or collection.name
    for principal, can_edit in collection.invited:
        kind, _, name = principal.removeprefix("principal:principals/").partition("/")
        if "calendar" not in collection.types:
            yield Skipped(title, tr("address books cannot be shared here"), is_failure=False)
        elif kind in ("users", "groups"):
            # Only the names of groups are encoded.
            recipient = name if kind == "users" else GROUP + unquote_plus(name)
            yield OldShare("calendar", (key,), title, recipient, can_edit)
        else:
            yield Skipped(title, _OTHER_RECIPIENT, is_failure=False)


def _file_share(share: _Share, zone: tzinfo) -> OldShare | Skipped:
    path, is_folder = (share.path or "").strip("/"), share.item_type == "folder"
    if share.share_type == _LINK:
        return Skipped(
            path, tr("its public link is not copied; create a new one"), is_failure=False
        )
    if share.share_type not in (_USER, _GROUP) or not share.permissions & _READ:
        return Skipped(path, _OTHER_RECIPIENT, is_failure=False)
    edits = [use for use, bit in _BITS.items() if share.permissions & bit]
    options = Options(
        edits=edits if edits and is_folder else EDITS,
        hides_download=_hides_download(share),
        note=share.note or "",
    )
    expires = _expiry(share.expiration, zone) if share.expiration else None
    return OldShare(
        "folder" if is_folder else "file",
        tuple(path.split("/")),
        path,
        f"{GROUP if share.share_type == _GROUP else ''}{share.share_with}",
        can_edit=bool(edits) if is_folder else "change" in edits,
        terms=options.change_terms(Terms(expires)),
    )


def _expiry(expiration: str, zone: tzinfo) -> float:
    last_second = datetime.fromisoformat(expiration) - timedelta(seconds=1)
    return expiry_for(last_second.date(), zone)


def _hides_download(share: _Share) -> bool:
    attributes = msgspec.json.decode(share.attributes or "[]", type=list[dict[str, Any]] | None)
    # Older versions call the value `enabled`.
    return bool(share.hide_download) or any(
        each.get("key") == "download" and not each.get("value", each.get("enabled"))
        for each in attributes or ()
    )
