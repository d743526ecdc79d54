"""A used Idempotency-Key never makes the cloud drop a different request."""

from tests.web.api.case import DAY_S, ApiCase

REUSED = 409, "idempotency_key_reused"
START = "2030-01-07T10:00:00Z"
QUESTIONS = [{"id": "a", "kind": "text", "title": "a"}]
BODIES = {
    "/mail/send": lambda text: {"to": ["ada"], "subject": text, "text": "a"},
    "/chat/channels/general/messages": lambda text: {"text": text},
    "/calendars": lambda text: {"title": text},
    "/calendars/default/events": lambda text: {"title": text, "start": START},
    "/contacts/books": lambda text: {"title": text},
    "/contacts/books/default/contacts": lambda text: {"full_name": text},
    "/forms": lambda text: {"design": {"title": text, "questions": QUESTIONS}},
}


class KeyTests(ApiCase):
    def post(self, path, text, key="1"):
        return self.ada.call("POST", path, BODIES[path](text), idempotency_key=key)

    def refusal(self, path, text):
        return self.ada.refusal("POST", path, BODIES[path](text), idempotency_key="1")

    async def test_a_different_request_is_refused_and_the_same_is_accepted(self):
        for path in BODIES:  # Each of them has its own keys.
            await self.post(path, "first")
            self.assertEqual(await self.refusal(path, "second"), REUSED, path)
            await self.post(path, "first")

    async def test_the_order_of_the_fields_does_not_matter(self):
        await self.post("/mail/send", "first")
        reordered = dict(reversed(BODIES["/mail/send"]("first").items()))
        sent = await self.ada.call("POST", "/mail/send", reordered, idempotency_key="1")
        self.assertTrue(sent["repeated"])

    async def test_a_refused_request_leaves_its_key_unused(self):
        wrong = BODIES["/mail/send"]("first") | {"to": ["nobody"]}
        await self.ada.refusal("POST", "/mail/send", wrong, idempotency_key="1")
        self.assertFalse((await self.post("/mail/send", "first"))["repeated"])

    async def test_a_key_is_reserved_while_its_feature_recognizes_it(self):
        for path in BODIES:
            await self.post(path, "first")
        self.now += 4 * DAY_S
        self.assertFalse((await self.post("/mail/send", "second"))["repeated"])
        self.assertEqual(await self.refusal("/chat/channels/general/messages", "second"), REUSED)
        self.now += 20 * DAY_S
        self.assertEqual(await self.refusal("/calendars/default/events", "second"), REUSED)
