"""Merges the submitted form of a share or link with the changes that others saved since it was opened."""

from __future__ import annotations

from datetime import tzinfo
from typing import Any, Final

from attrs import frozen
from msgspec import UNSET

from penncloud.platform.i18n import tr, trc
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import Base
from penncloud.services.files.shares.links import Link
from penncloud.services.files.shares.share_options import Options
from penncloud.services.files.shares.shares import NoSuchShare, Share
from penncloud.services.files.sharing import Sharing
from penncloud.services.files.tree.entries import EDITS, Entry
from penncloud.services.identity.links.limits import limits_of
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.forms import Form
from penncloud.web.core.links import LIMIT_LABELS, parse_day, read_limits

FOLDER_ACCESS: Final = {
    "view": trc("Visitors can", "view files"),
    "edit": trc("Visitors can", "view files and edit text files"),
    "add": trc("Visitors can", "view and upload files"),
    "add-edit": trc("Visitors can", "view, upload and edit text files"),
    "upload": trc("Visitors can", "only upload files"),
}
EDIT_LABELS: Final = {
    "add": tr("Can add files"),
    "change": tr("Can change and rename files"),
    "delete": tr("Can delete files"),
}
_LABELS: Final[dict[str, str | Shown]] = {
    "hides_download": tr("Hide downloads"),
    "note": Shown(tr("Note"), is_long=True),
    "label": tr("Label"),
    "access": Shown(tr("Visitors can"), lambda access: FOLDER_ACCESS.get(access, access)),
    "edit_xlsx": tr("Visitors who can edit text files can also edit xlsx files"),
    "edit_docx": tr("Visitors who can edit text files can also edit docx files"),
    "edit_pdf": tr("Visitors who can edit text files can also edit PDF files"),
    **LIMIT_LABELS,
    **EDIT_LABELS,
}


def access_of(link: Link, entry: Entry) -> str:
    """Return the access level of a public link, as a value of the "Visitors can" field."""
    if not entry.is_folder:
        return "edit" if link.lets_edit(entry) else "view"
    if link.can_upload:
        return "upload"
    if link.can_add:
        return "add-edit" if link.can_edit else "add"
    return "edit" if link.can_edit else "view"


def base_of(given: Share | Link, entry: Entry) -> Base:
    return Base.of(_link_values(given, entry) if isinstance(given, Link) else _share_values(given))


def _share_values(share: Share) -> dict[str, Any]:
    return {
        "last_day": share.last_day,
        "hides_download": share.hides_download,
        "note": share.terms.note,
        **{use: use not in share.terms.denied for use in EDITS},
    }


def _link_values(link: Link, entry: Entry) -> dict[str, Any]:
    values = {
        "access": access_of(link, entry),
        **limits_of(link),
        "hides_download": link.hides_download,
        "note": link.note,
        "label": link.label,
    }
    if entry.is_folder:
        values["edit_xlsx"] = link.can_edit_xlsx
        values["edit_docx"] = link.can_edit_docx
        values["edit_pdf"] = link.can_edit_pdf
    return values


@frozen
class ShareEdit:
    """Saves the form that edits a file's share or public link, merging it with concurrent changes.

    The methods return the form's next merge base, and raise FilesError and ConflictQuestion.
    """

    _sharing: Sharing
    _user: str
    _zone: tzinfo
    _entry: Entry
    _form: Form

    @retry_on_conflict
    async def save_share(self) -> Base:
        name = self._form.text("user")
        origin, stored = await self._sharing.origin(self._user, self._entry)
        conditions = await origin.shares.if_unchanged(stored.id, name)
        share = next((x for x in await origin.shares.grants(stored.id) if x.user == name), None)
        if share is None:
            raise NoSuchShare(tr("this share was removed while you were editing it"))
        # A share has a form for its role and one for the rest.
        if self._form.text("complete", ""):
            typed = self._typed_share()
            can_edit = share.can_edit
        else:
            typed = {}
            can_edit = self._form.text("role", "") == "edit"
        merged = self._merge(typed, _share_values(share))
        options = Options(
            hides_download=merged["hides_download"],
            note=merged["note"],
            edits=[use for use in EDITS if merged[use]],
        )
        await self._sharing.share(
            self._user,
            self._entry,
            [name],
            can_edit=can_edit,
            last_day=merged["last_day"],
            options=options,
            zone=self._zone,
            is_change=True,
            conditions=conditions,
        )
        return self._next_base(typed)

    @retry_on_conflict
    async def save_link(self) -> Base:
        link = (await self._sharing.find_link(self._user, self._form.text("token"))).access
        typed = self._typed_link()
        merged = self._merge(typed, _link_values(link, self._entry))
        options = Options(
            hides_download=merged["hides_download"],
            note=merged["note"],
            label=merged["label"],
            can_add=merged["access"] in ("add", "add-edit"),
            can_edit=merged["access"] in ("edit", "add-edit"),
            can_edit_xlsx=merged["edit_xlsx"],
            can_edit_docx=merged["edit_docx"],
            can_edit_pdf=merged["edit_pdf"],
        )
        keeps_password = merged["password"] == link.password_hash
        saved = await self._sharing.change_link(
            self._user,
            link.token,
            last_day=merged["last_day"],
            password=UNSET if keeps_password else self._form.text("password", ""),
            can_upload=merged["access"] == "upload",
            options=options,
            zone=self._zone,
            expected=link,
        )
        if "password" in typed:
            typed["password"] = saved.access.password_hash
        if not self._entry.is_folder:
            del typed["edit_xlsx"], typed["edit_docx"], typed["edit_pdf"]  # no choices there
        return self._next_base(typed)

    def _typed_share(self) -> dict[str, Any]:
        typed = self._typed_limits()
        if edits := self._form.all("edits"):
            typed |= {use: use in edits for use in EDITS}
        return typed

    def _typed_link(self) -> dict[str, Any]:
        form = self._form
        return self._typed_limits() | {
            **read_limits(form, self._zone).typed,
            "access": form.text("access", "view"),
            "edit_xlsx": bool(form.text("edit_xlsx", "")),
            "edit_docx": bool(form.text("edit_docx", "")),
            "edit_pdf": bool(form.text("edit_pdf", "")),
            "label": form.text("label", ""),
        }

    def _typed_limits(self) -> dict[str, Any]:
        return {
            "last_day": parse_day(self._form.text("expires", "")),
            "hides_download": bool(self._form.text("hide_download", "")),
            "note": self._form.text("note", ""),
        }

    def _merge(self, typed: dict[str, Any], stored: dict[str, Any]) -> dict[str, Any]:
        with ask_on_conflict(_LABELS, self._form):
            return stored | read_base(self._form).merge(typed, stored)

    def _next_base(self, typed: dict[str, Any]) -> Base:
        return Base.parse(f"{read_base(self._form)} {Base.of(typed)}")
