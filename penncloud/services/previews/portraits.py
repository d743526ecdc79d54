"""Turns the picture that somebody uploads into the photo of a profile, or into a logo."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Final, Literal

import msgspec

from penncloud.platform.i18n import tr
from penncloud.services.identity.appearance import Logo
from penncloud.services.identity.profiles import BadProfile, Photo
from penncloud.services.previews.renderer import CannotRender, Renderer

MAX_PICTURE_BYTES: Final = 20_000_000
_MAX_PHOTO_BYTES: Final = 500_000
_PIECE_BYTES: Final = 256 * 1024


async def make_photo(renderer: Renderer, client: str, picture: bytes) -> Photo:
    """Crop an upload to a square profile photo without metadata. `client` is as in `Renderer.render`.

    Raises BadProfile, RenderingFailed, QueueFull.
    """
    return Photo(*await _render(renderer, client, picture, "portrait", tuple[bytes, bytes]))


async def make_logo(renderer: Renderer, client: str, picture: bytes) -> Logo:
    """Scale an uploaded picture, uncropped, to the sizes of a logo. Raises the errors of `make_photo`."""
    return await _render(renderer, client, picture, "logo", Logo)


async def _render[Result](
    renderer: Renderer,
    client: str,
    picture: bytes,
    kind: Literal["portrait", "logo"],
    shape: type[Result],
) -> Result:
    if len(picture) > MAX_PICTURE_BYTES:
        raise BadProfile(tr("choose a photo of up to {limit} MB", limit=MAX_PICTURE_BYTES // 10**6))

    async def pieces() -> AsyncGenerator[bytes]:
        for start in range(0, len(picture), _PIECE_BYTES):
            yield picture[start : start + _PIECE_BYTES]

    try:
        result = await renderer.render(client, kind, "", pieces())
        # The picture may have taken over the process that has decoded it.
        if len(result) > _MAX_PHOTO_BYTES:
            raise CannotRender
        return msgspec.msgpack.decode(result, type=shape)
    except (CannotRender, msgspec.DecodeError) as error:
        raise BadProfile(
            tr(
                "this file is not an image, or it is damaged or too large; choose a JPEG, PNG, "
                "WebP or HEIC file"
            )
        ) from error
