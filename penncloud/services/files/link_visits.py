"""Rechecks a public link's rights during a transfer, for pages and WebDAV."""

from __future__ import annotations

from msgspec.structs import replace

from penncloud.services.base.strictness import allows_more
from penncloud.services.files.service import Files
from penncloud.services.files.shares.links import Link, NoSuchLink


async def confirm_link(files: Files, link: Link) -> None:
    """Raise NoSuchLink if a link has ended, has lost a right or has a new password."""
    current = (await files.open_link(link.token)).link
    lost_right = allows_more(replace(link, expires=current.expires), current)
    if lost_right or not link.has_same_use(current):
        raise NoSuchLink
