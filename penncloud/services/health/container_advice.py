"""Rewrites the advice of health findings for containers, which have no systemd, apt or pip."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.platform.i18n import Message, Wording
from penncloud.platform.stored import known_fields
from penncloud.services.base.findings import Finding

UP: Final = "docker compose up --detach"
BUILD: Final = "docker compose up --build --detach"
# The name of a value that no text has as a placeholder.
_ALTERNATIVE: Final = "in_container"


def or_in_container(usual: Message, alternative: Message) -> Message:
    """Return the `usual` text or advice of a finding, which `for_container` replaces by `alternative`."""
    values = usual.wording.values | {_ALTERNATIVE: alternative.wording}
    return replace(usual.wording, values=values).message()


def for_container(finding: Finding) -> Finding:
    texts = {
        field: alternative.message()
        for field, wording in finding.wordings.items()
        if isinstance(alternative := wording.values.get(_ALTERNATIVE), Wording)
    }
    # The constructor records the wordings of the new texts.
    return Finding(**known_fields(finding) | texts)
