"""Turns the picture that somebody uploads into the photo of a profile."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Final

import msgspec

from penncloud.platform.i18n import tr
from penncloud.services.identity.profiles import BadProfile, Photo
from penncloud.services.previews.renderer import CannotRender, Renderer

MAX_PICTURE_BYTES: Final = 20_000_000
_MAX_PHOTO_BYTES: Final = 500_000
_PIECE_BYTES: Final = 256 * 1024


async def make_photo(renderer: Renderer, client: str, picture: bytes) -> Photo:
    """Return the middle of a picture, without its metadata. `client` is as in `Renderer.render`.

    Raises BadProfile, RenderingFailed, QueueFull.
    """
    if len(picture) > MAX_PICTURE_BYTES:
        raise BadProfile(
            tr("choose a picture of up to {limit} MB", limit=MAX_PICTURE_BYTES // 10**6)
        )

    async def pieces() -> AsyncGenerator[bytes, None]:
        for start in range(0, len(picture), _PIECE_BYTES):
            yield picture[start : start + _PIECE_BYTES]

    try:
        result = await renderer.render(client, "portrait", "", pieces())
        # The picture may have taken over the process that has decoded it.
        if len(result) > _MAX_PHOTO_BYTES:
            raise CannotRender
        return Photo(*msgspec.msgpack.decode(result, type=tuple[bytes, bytes]))
    except (CannotRender, msgspec.DecodeError) as error:
        raise BadProfile(
            tr(
                "this file is not a picture, or it is damaged or too large; choose a JPEG, PNG, WebP or "
                "HEIC file"
            )
        ) from error
