"""Converts the settings of a share or link to and from the fields that Nextcloud's apps use."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from datetime import date
from typing import Any, Final

import msgspec
from attrs import define, field
from msgspec import UNSET, UnsetType

from penncloud.services.files.shares.links import Link
from penncloud.services.files.shares.share_options import MAX_LABEL, MAX_NOTE, Options
from penncloud.services.files.shares.shares import Share
from penncloud.services.files.tree.entries import Entry, Use
from penncloud.services.identity.links.limits import PASSWORD_PLACEHOLDER
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import Form
from penncloud.web.core.links import parse_day

# Bits of `permissions`. The right to share further (16) is never given, and no response has it.
_READ, _CHANGE, _ADD, _DELETE = 1, 2, 4, 8
_BITS: Final[Mapping[Use, int]] = {"change": _CHANGE, "add": _ADD, "delete": _DELETE}
_BOOLEANS: Final = {"true": True, "1": True, "false": False, "0": False}


class _Attribute(msgspec.Struct):
    scope: str
    key: str
    value: Any = None
    enabled: Any = None  # the name of `value` before Nextcloud 30


@define
class ShareFields:
    """Parses the fields of a share request for `_entry`. The methods add ignored settings to `warnings`."""

    _form: Form
    _entry: Entry
    warnings: list[str] = field(factory=list)

    def of_share(self, old: Share | None) -> dict[str, Any]:
        """Convert a Nextcloud client's fields to the settings of a share with a user or group.

        They are for `Sharing.share`. Raises WebError.
        """
        if (permissions := self._permissions()) is None:
            bits = 0 if old else sum(_BITS.values())
        else:
            bits = permissions | _READ
        edits = [use for use, bit in _BITS.items() if bits & bit]
        if not self._entry.is_folder:
            edits = list(_BITS) if bits & _CHANGE else []
        if self._form.text("password", ""):
            self.warnings.append("Only links have a password.")
        if self._flag("publicUpload"):
            self.warnings.append("Only links have publicUpload.")
        try:
            last_day = self._last_day()
        except WebError:
            self.warnings.append("expireDate has no effect, because it is not YYYY-MM-DD.")
            last_day = UNSET
        hidden = sent = self._flag("hideDownload")
        # Phone apps have this switch only for links, and send "false" with each change of a share.
        if not hidden and self._form.fields.keys() - {"format", "hideDownload"}:
            hidden = None
        hides = _hides(bool(old and old.hides_download), self._attributes_hide(), hidden)
        if sent is False and old and old.hides_download and hides is not False:
            self.warnings.append("hideDownload=false has an effect only without other fields.")
        return {
            "can_edit": old.can_edit if old and not bits else bool(edits),
            "last_day": old.last_day if old and last_day is UNSET else last_day,
            "allows_past": True,
            "options": self._options(hides, edits=(edits or list(_BITS)) if bits else UNSET),
        }

    def of_link(self, old: Link | None) -> dict[str, Any]:
        """Convert a Nextcloud client's fields to the settings of a public link. Raises WebError.

        They are for `Sharing.create_link`, or with `old` for `change_link`.
        """
        permissions, wants_uploads = self._permissions(), self._flag("publicUpload")
        sent = permissions or 0
        if sent & _DELETE:
            if sent & _ADD and sent & _READ:
                raise WebError(
                    400, "Visitors of a link can add files and edit texts, but not delete files."
                )
            self.warnings.append("Visitors of a link cannot delete files.")
        if sent & _ADD and sent & _READ and not self._entry.is_folder:
            raise WebError(400, "Only folders can receive files.")
        if sent & _CHANGE and not sent & _READ:
            self.warnings.append("Visitors can edit texts only with the permission to view them.")
        bits = sent or (link_permissions(old) if old else _READ)
        if wants_uploads and not self._entry.is_folder:
            self.warnings.append("Only folders can receive files.")
        elif wants_uploads:
            bits |= _ADD
        elif (wants_uploads is False or permissions == 0) and not sent:
            if bits & _READ:
                bits = _READ
            else:
                # The visitors would see what others have uploaded.
                self.warnings.append(
                    "This link only accepts files. Send permissions to change that."
                )
        hides = _hides(
            bool(old and old.hides_download), self._flag("hideDownload"), self._attributes_hide()
        )
        last_day, password = self._last_day(), self._text("password")
        if old and password == PASSWORD_PLACEHOLDER:  # The iOS app sends it back with each change.
            password = UNSET
        return {
            "can_upload": bits & (_READ | _ADD) == _ADD,
            "last_day": None if old is None and last_day is UNSET else last_day,
            "allows_past": True,
            "password": "" if old is None and password is UNSET else password,
            "options": self._options(
                hides, can_add=bool(bits & _ADD), can_edit=bool(bits & _CHANGE and bits & _READ)
            ),
        }

    def _options(self, hides_download: bool | UnsetType, **more: Any) -> Options:
        if self._flag("sendPasswordByTalk"):
            self.warnings.append("Passwords cannot be sent by Talk.")
        for name, length in (("note", MAX_NOTE), ("label", MAX_LABEL)):
            if len(self._form.text(name, "")) > length:
                self.warnings.append(f"The {name} is cut after {length} characters.")
        # The desktop app can send the label of a link as `name`, as ownCloud calls it.
        label = self._text("label" if "label" in self._form.fields else "name")
        return Options(hides_download=hides_download, note=self._text("note"), label=label, **more)

    def _attributes_hide(self) -> bool | None:
        """Return whether `attributes` forbids downloads, or None without that field."""
        text = self._form.text("attributes", "")
        try:
            attributes = msgspec.json.decode(text or "null", type=list[_Attribute] | None)
        except msgspec.DecodeError, RecursionError:
            self.warnings.append(
                "attributes has no effect, because it is not a list of attributes."
            )
            return None
        if attributes is None:
            return None
        known = [x for x in attributes if (x.scope, x.key) == ("permissions", "download")]
        if len(known) < len(attributes):
            self.warnings.append("Only the attribute “download” has an effect.")
        return any((x.enabled if x.value is None else x.value) in (False, "false") for x in known)

    def _permissions(self) -> int | None:
        if not self._form.text("permissions", ""):
            return None
        return self._form.integer("permissions", 0, 0, 31)

    def _text(self, name: str) -> str | UnsetType:
        return self._form.text(name) if name in self._form.fields else UNSET

    def _flag(self, name: str) -> bool | None:
        text = self._form.text(name, "").lower()
        if text and text not in _BOOLEANS:
            self.warnings.append(f"{name} has no effect, because it is neither true nor false.")
        return _BOOLEANS.get(text)

    def _last_day(self) -> date | UnsetType | None:
        if "expireDate" not in self._form.fields:
            return UNSET
        # Some clients send a time, too.
        return parse_day(self._form.text("expireDate")[:10])


def _hides(is_hidden: bool, switch: bool | None, other: bool | None) -> bool | UnsetType:
    """Return whether to hide downloads, given the two request fields that can say so.

    Apps let the user change `switch`, and echo the `other` field from the last response.
    """
    sent = [each for each in (switch, other) if each is not None]
    if not sent:
        return UNSET
    return sent[0] if is_hidden else any(sent)


def link_permissions(link: Link) -> int:
    bits = (0 if link.can_upload else _READ) | (_ADD if link.accepts_files else 0)
    return bits | (_CHANGE if link.can_edit else 0)


def share_permissions(entry: Entry, denied: Collection[str], *, can_edit: bool) -> int:
    bits = sum(bit for use, bit in _BITS.items() if can_edit and use not in denied)
    return _READ | (bits if entry.is_folder else bits & _CHANGE)


def describe_limits(last_day: date | None, *, hides_download: bool) -> dict[str, Any]:
    # Without the attribute, the Android app shows downloads as forbidden.
    attribute = {"scope": "permissions", "key": "download", "value": not hides_download}
    return {
        "expiration": last_day and f"{last_day} 00:00:00",
        "hide_download": int(hides_download),
        "attributes": msgspec.json.encode([attribute]).decode(),
    }
