"""The names that clients give to the chunks of an upload."""

from __future__ import annotations

from tests.web.nextcloud.client import FILES, ClientCase

_UPLOAD = "/remote.php/dav/uploads/ann/rclone-chunked-upload-0f32"
_CHUNKS = (b"abcd", b"efgh", b"ij")
_NAMES = {
    "rclone": [f"{start:015}-{end:015}" for start, end in ((0, 3), (4, 7), (8, 9))],
    "android": ["000001", "000002", "000003"],
    "older android": [f"{start:016}-{end:016}" for start, end in ((0, 4), (4, 8), (8, 10))],
    "ios": ["9", "10", "11"],
    "desktop": ["00001", "00002", "00003"],
    "older desktop": [f"{start:016}" for start in (0, 4, 8)],
    "script": ["0-3", "4-7", "8-9"],
}


class ChunkNameTests(ClientCase):
    async def finish(self, status: int, name: str) -> None:
        await self.check(status, "MOVE", f"{_UPLOAD}/.file", destination=f"{FILES}/{name}")

    async def test_chunks_can_be_listed_with_the_properties_of_files(self) -> None:
        await self.check(201, "MKCOL", _UPLOAD)
        await self.check(201, "PUT", f"{_UPLOAD}/1", b"abcd")
        found = await self.list(_UPLOAD, "oc:id", "oc:fileid", "oc:size")
        self.assertEqual(
            [each.text for each in found[f"{_UPLOAD}/00001"].values()], [None, None, "4"]
        )

    async def test_chunks_are_listed_and_joined_in_order(self) -> None:
        for number, (client, names) in enumerate(_NAMES.items()):
            await self.check(404, "DELETE", f"{_UPLOAD}/")
            await self.check(201, "MKCOL", f"{_UPLOAD}/")
            for index in (2, 0, 1):
                await self.check(201, "PUT", f"{_UPLOAD}/{names[index]}", _CHUNKS[index])
            listed = list(await self.list(_UPLOAD, "d:getcontentlength"))[1:]
            shown = [name if "-" in name else f"{int(name):05}" for name in names]
            self.assertEqual(listed, [f"{_UPLOAD}/{name}" for name in shown], client)
            await self.finish(201, str(number))
            answer = await self.check(200, "GET", f"{FILES}/{number}")
            self.assertEqual(answer.body, b"abcdefghij", client)

    async def test_gap_between_ranges_is_refused_until_it_is_filled(self) -> None:
        await self.check(201, "MKCOL", _UPLOAD)
        await self.check(201, "PUT", f"{_UPLOAD}/0-3", b"abcd")
        await self.check(201, "PUT", f"{_UPLOAD}/8-9", b"ij")
        await self.finish(400, "a")
        await self.check(201, "PUT", f"{_UPLOAD}/4-7", b"efgh")
        await self.finish(201, "a")

    async def test_other_names_are_refused(self) -> None:
        await self.check(201, "MKCOL", _UPLOAD)
        for name in ("first", "-1", "1-", "1-2-3", "9" * 17):
            await self.check(400, "PUT", f"{_UPLOAD}/{name}", b"a")

    async def test_upload_without_chunks_is_an_empty_file_only_if_that_is_announced(self) -> None:
        await self.check(201, "PUT", f"{FILES}/a", b"old")
        await self.check(201, "MKCOL", _UPLOAD)
        await self.finish(400, "a")
        self.assertEqual((await self.check(200, "GET", f"{FILES}/a")).body, b"old")
        await self.check(
            204, "MOVE", f"{_UPLOAD}/.file", destination=f"{FILES}/a", oc_total_length="0"
        )
        self.assertEqual((await self.check(200, "GET", f"{FILES}/a")).body, b"")
