"""Rendering of files in child processes, with damaged and malicious files."""

from __future__ import annotations

import os
import signal
import struct
import zlib
from collections.abc import AsyncGenerator
from io import BytesIO

from PIL import Image, PngImagePlugin
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.services.previews.renderer import CannotRender, Kind, Renderer, RenderingFailed
from tests.services.previews.sample_files import image_file, pdf_file, pieces
from tests.services.previews.watching_reactor import WatchingReactor, until
from tests.tiers import second_tier

PHASE = "servers"


def black_png(side: int) -> bytes:
    """Return a square with one bit per pixel. Pillow would need a byte of memory for each."""
    output = BytesIO()
    output.write(b"\x89PNG\r\n\x1a\n")
    PngImagePlugin.putchunk(output, b"IHDR", struct.pack(">IIB4x", side, side, 1))
    PngImagePlugin.putchunk(output, b"IDAT", zlib.compress(bytes(side * (1 + side // 8))))
    PngImagePlugin.putchunk(output, b"IEND")
    return output.getvalue()


class RendererTests(TestCase):
    def setUp(self) -> None:
        self.renderer = Renderer(reactor)

    async def render(self, content: bytes, kind: Kind = "thumbnail", path: str = "") -> bytes:
        return await self.renderer.render("ann", kind, path, pieces(content))

    async def picture(self, content: bytes, kind: Kind = "thumbnail") -> Image.Image:
        return Image.open(BytesIO(await self.render(content, kind))).convert("RGB")

    async def test_thumbnails_fill_a_tile(self) -> None:
        """Larger images are reduced and cut, small ones stay as they are."""
        for size, expected in (
            ((3000, 1000), (480, 360)),
            ((1000, 3000), (480, 360)),
            ((64, 48), (64, 48)),
        ):
            self.assertEqual((await self.picture(image_file(size))).size, expected)

    async def test_orientation(self) -> None:
        """A photo taken with a rotated camera is upright."""
        exif = Image.Exif()
        exif[0x0112] = 6  # The top of the scene is at the left of the stored image.
        picture = await self.picture(image_file((1600, 1200), "JPEG", exif=exif), "picture")
        self.assertEqual(picture.size, (1200, 1600))
        right, left = picture.getpixel((1100, 800)), picture.getpixel((100, 800))
        assert isinstance(right, tuple)
        assert isinstance(left, tuple)
        self.assertGreater(right[0], 150)
        self.assertGreater(left[2], 150)

    async def test_formats(self) -> None:
        for file_format in ("AVIF", "BMP", "GIF", "JPEG", "PNG", "TIFF", "WEBP"):
            picture = await self.picture(image_file((600, 450), file_format))
            self.assertEqual(picture.size, (480, 360), file_format)
        for mode in ("1", "L", "LA", "P", "RGBA", "CMYK", "I;16"):
            output = BytesIO()
            Image.new(mode, (600, 450)).save(output, "TIFF")
            self.assertEqual((await self.picture(output.getvalue())).size, (480, 360), mode)

    async def test_pdf(self) -> None:
        """The thumbnail has the top of the first page."""
        picture = await self.picture(pdf_file(b"1 0 0 rg 0 700 600 100 re f"))
        self.assertEqual(picture.size, (480, 360))
        top, bottom = picture.getpixel((240, 10)), picture.getpixel((240, 350))
        assert isinstance(top, tuple)
        self.assertLess(top[1], 50)
        self.assertEqual(bottom, (255, 255, 255))

    async def test_damaged_files(self) -> None:
        for content in (
            b"",
            b"text",
            image_file((500, 500))[:300],
            b"%PDF-1.4 nothing",
        ):
            with self.assertRaises(CannotRender):
                await self.render(content)

    async def test_decompression_bombs(self) -> None:
        """Small files with huge images and pages fail, and other files are still rendered."""
        gif = BytesIO()
        Image.new("P", (13_000, 13_000)).save(gif, "GIF")
        for content in (black_png(40_000), gif.getvalue()):
            self.assertLess(len(content), 1_000_000)
            with self.assertRaises(CannotRender):
                await self.render(content)
        self.assertEqual((await self.picture(image_file((64, 64)))).size, (64, 64))

    @second_tier
    async def test_endless_pdf(self) -> None:
        """A page that takes too long ends the process."""
        lines = b"".join(b"%d 0 m 600 %d l S\n" % (n % 600, n % 800) for n in range(20_000))
        content = b"200 w 1 J [1 1] 0 d " + lines * 100
        with self.assertRaises((CannotRender, RenderingFailed)):
            await self.render(pdf_file(content), "picture")

    async def test_huge_result(self) -> None:
        """Small texts can repeat long addresses."""
        content = b"[a]: http://x/" + b"x" * 20_000 + b"\n\n" + b"[a] " * 1000
        with self.assertRaises(CannotRender):
            await self.render(content, "text", "/files/a.md")

    async def test_child_is_killed_for_lack_of_memory(self) -> None:
        """The file can be rendered later."""
        watching = WatchingReactor(self)

        async def content() -> AsyncGenerator[bytes]:
            os.kill((await until(watching.children))[0], signal.SIGKILL)
            yield image_file((64, 64))

        with self.assertRaises(RenderingFailed):
            await Renderer(watching).render("ann", "thumbnail", "", content())

    async def test_errors_of_the_source(self) -> None:
        """If the content cannot be read, the child ends, and the error is passed on."""

        async def broken() -> AsyncGenerator[bytes]:
            yield b"\x89PNG"
            raise ZeroDivisionError

        with self.assertRaises(ZeroDivisionError):
            await self.renderer.render("ann", "thumbnail", "", broken())
        self.assertEqual((await self.picture(image_file((64, 64)))).size, (64, 64))

    async def test_one_client_leaves_room_for_others(self) -> None:
        """A file of another user is rendered before the rest of a large folder."""
        order: list[str] = []

        async def render(client: str) -> None:
            await self.renderer.render(client, "thumbnail", "", pieces(image_file((64, 64))))
            order.append(client)

        running = [Deferred.fromCoroutine(render("ann")) for _ in range(8)]
        running.append(Deferred.fromCoroutine(render("bob")))
        for each in running:
            await each
        self.assertLess(order.index("bob"), 5)

    async def test_source_code(self) -> None:
        html = (await self.render(b"def f():\n    return '<b>'\n", "text", "/files/a.py")).decode()
        self.assertIn('<span class="k">def</span>', html)
        self.assertIn("&lt;b&gt;", html)

    async def test_encodings(self) -> None:
        for encoding in ("utf-8", "utf-8-sig", "utf-16", "cp1252"):
            html = (await self.render("Grüße".encode(encoding), "text", "/files/a")).decode()
            self.assertIn(">Grüße<", html, encoding)
        with self.assertRaises(CannotRender):
            await self.render(b"PK\x03\x04\0\0\0\0", "text", "/files/a")

    async def test_markdown(self) -> None:
        """Text is formatted, scripts become text, and relative addresses lead to other files."""
        source = b"""# Title
<script>alert(1)</script> <a href="javascript:alert(2)" onclick="alert(3)">x</a>

![Map](img/map.png) [More](../more.md) [Site](https://example.org/) ![Out](../../logout)"""
        html = (await self.render(source, "text", "/files/docs/read%20me.md")).decode()
        self.assertIn("<h1>Title</h1>", html)
        self.assertRegex(html, r'<pre class="as-written">&lt;script&gt;[^<]*</pre>')
        self.assertNotRegex(html, "<script|<[^>]*alert")
        self.assertIn('src="/files/docs/img/map.png?view=1"', html)
        self.assertIn('href="/files/more.md?preview=1"', html)
        self.assertIn('href="https://example.org/"', html)
        self.assertNotIn("logout", html)
