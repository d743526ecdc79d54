"""The former help pages of the previous release, and those to which the mailed alerts of 0.7 link."""

from __future__ import annotations

from typing import Final

# The section to which each former page redirects.
MOVED_PAGES: Final = {
    "developing/access-example": "developing/sharing-and-groups#public-links",
    "developing/edits-example": "developing/edits#add-a-trash",
    "reference/rare-cases": "reference/mail#mail-reference",
    "reference/word-survival": "reference/editors#what-the-check-of-a-save-can-miss",
    "running/floating-address": "running/machines#set-up-a-floating-ip-address",
    "running/move-gradually": "running/move-in#migrate-mail-gradually-with-split-delivery",
    "running/reliability": "running/machines#which-failures-a-cloud-survives",
    "running/stolen": "running/security#respond-to-a-lost-or-stolen-disk",
    "running/viruses": "running/spam#scan-for-viruses-with-clamav",
}
