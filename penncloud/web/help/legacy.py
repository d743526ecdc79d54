"""The former help pages to which the alerts of 0.7 link. Administrators have got those by mail."""

from __future__ import annotations

from typing import Final

# The section to which each former page redirects.
MOVED_PAGES: Final = {
    "running/floating-address": "running/machines#set-up-a-floating-ip-address",
    "running/move-gradually": "running/move-in#migrate-mail-gradually-with-split-delivery",
    "running/reliability": "running/machines#which-failures-a-cloud-survives",
    "running/stolen": "running/security#respond-to-a-lost-or-stolen-disk",
    "running/viruses": "running/spam#scan-for-viruses-with-clamav",
}
