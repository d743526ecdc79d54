"""The optional settings of shares and links, as a request changes them."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, Final

from attrs import frozen
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from penncloud.services.files.tree.entries import EDITS, Use
from penncloud.services.identity.grants import Terms

# In characters. Longer texts are cut.
MAX_NOTE: Final = 1000
MAX_LABEL: Final = 255


@frozen(kw_only=True)
class Options:
    """Changes to the optional settings of a share or link. UNSET keeps the current value."""

    hides_download: bool | UnsetType = UNSET
    note: str | UnsetType = UNSET
    label: str | UnsetType = UNSET
    edits: Collection[Use] | UnsetType = UNSET  # of a share: what the right to edit includes
    can_add: bool | UnsetType = UNSET  # of a link
    can_edit: bool | UnsetType = UNSET  # of a link
    can_edit_xlsx: bool | UnsetType = UNSET  # of a link
    can_edit_docx: bool | UnsetType = UNSET  # of a link
    can_edit_pdf: bool | UnsetType = UNSET  # of a link

    def change_terms(self, terms: Terms) -> Terms:
        denied = set(terms.denied)
        if self.edits is not UNSET:
            denied = denied.union(EDITS).difference(self.edits)
        if self.hides_download is not UNSET:
            denied = denied | {"download"} if self.hides_download else denied - {"download"}
        return replace(terms, denied=tuple(sorted(denied)), **self._texts())

    def link_fields(self) -> dict[str, Any]:
        """Return the fields of a `Link` that are changed."""
        editors = "can_edit", "can_edit_xlsx", "can_edit_docx", "can_edit_pdf"
        names = "can_add", *editors, "hides_download"
        switches = {name: getattr(self, name) for name in names}
        return {name: x for name, x in switches.items() if x is not UNSET} | self._texts()

    def _texts(self) -> dict[str, str]:
        texts = {"note": (self.note, MAX_NOTE), "label": (self.label, MAX_LABEL)}
        return {name: _clean(x, limit) for name, (x, limit) in texts.items() if x is not UNSET}


UNCHANGED: Final = Options()


def _clean(text: str, length: int) -> str:
    """Return the beginning of a text, without the characters that XML cannot have."""
    kept = (x for x in text if x in "\n\t" or (x >= " " and x not in "\ufffe\uffff"))
    return "".join(kept)[:length]
