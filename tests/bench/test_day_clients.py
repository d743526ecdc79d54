import asyncio

from twisted.trial.unittest import SynchronousTestCase

from bench.day.clients import SyncClient, WrongAnswer
from tests.event_loops import run


class SlowAnswers(SyncClient):
    """Its server reads the ETag at once, but answers only when `may_answer` is set."""

    def __init__(self, change_per_upload):
        super().__init__(0, "ada")
        self.version, self.change_per_upload = 0, change_per_upload
        self.may_answer = asyncio.Event()

    async def request(self, method, *_, **__):
        if method == "PUT":
            self.version += self.change_per_upload
            await asyncio.sleep(0)
            return b""
        answer = b"<getetag>%d</getetag>" % self.version
        await self.may_answer.wait()
        return answer


async def poll_after_overlapping_upload(client):
    client.may_answer.set()
    await client.poll()
    client.may_answer.clear()
    upload, poll = map(asyncio.ensure_future, (client.upload("a", b""), client.poll()))
    await upload
    client.may_answer.set()
    await poll
    return await client.poll()


class SyncClientTests(SynchronousTestCase):
    def test_a_poll_may_see_an_upload_and_be_answered_after_it(self):
        self.assertEqual(run(poll_after_overlapping_upload(SlowAnswers(1))), ["a"])

    def test_an_upload_has_to_change_the_etag(self):
        self.assertRaises(WrongAnswer, run, poll_after_overlapping_upload(SlowAnswers(0)))
