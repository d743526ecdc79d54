"""Web Push, with a push service on loopback."""

import json
from io import BytesIO
from zipfile import ZipFile

from joserfc import jwt
from joserfc.jwk import ECKey
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from werkzeug.http import http_date

from penncloud.platform.config import Http
from penncloud.platform.i18n import tr
from penncloud.platform.i18n.catalogues import PSEUDO
from penncloud.services.base.concurrency import gather
from penncloud.services.base.notifications import Notification
from penncloud.services.formats import base64url
from penncloud.services.notifications.feature import NotificationsFeature
from penncloud.services.push import client, devices, sender
from penncloud.services.push.feature import PushFeature
from tests.harness.memory_table import WRITES
from tests.web.api.case import DAY_S, PASSWORD
from tests.web.frontend import start_frontend
from tests.web.push_case import Phone, PushCase


class DeliveryTests(PushCase):
    async def test_messages_and_stored_problems_are_in_the_language_of_their_reader(self):
        phone = await self.phone()
        await self.cloud.people.note_browser("ada", PSEUDO, "UTC")
        await self.notify(tr("Welcome"), tr("Saved."))
        await self.push.sender.send_test("ada", phone.id)
        self.assertEqual([phone.titles[0][0], *(x["text"][0] for x in phone.messages)], ["⟦"] * 3)
        phone.status = 400
        await self.notify("Second")
        [device] = await self.listed()
        self.assertEqual(device["problem"], "push.test responded with status 400")
        page = await phone.browser.get("/account/push", accept_language=PSEUDO)
        self.assertRegex(page.text, 'field-problem">⟦[^<]*⟦')

    async def test_each_device_gets_a_signed_and_encrypted_message(self):
        phone, laptop, other = await self.phone(), await self.phone(), await self.phone("grace")
        await self.notify("Freezer <alarm> ❄")
        self.assertEqual([x.titles for x in (laptop, other)], [["Freezer <alarm> ❄"], []])
        [message], header = phone.messages, phone.requests[0].getHeader
        self.assertEqual(
            (message["url"], message["total"], len(message["unread"])), ("/memos", 1, 1)
        )
        self.assertEqual((header("ttl"), header("urgency")), (str(DAY_S - 6), "high"))
        self.assertEqual(header("host"), f"push.test:{self.port}")
        self.assertRegex(header("topic"), r"^[\w-]{32}$")
        key = json.loads((await phone.browser.get("/account/push/state")).body)["key"]
        token, _, sent_key = header("authorization").removeprefix("vapid t=").partition(", k=")
        self.assertEqual(sent_key, key)
        point = base64url.decode(key)
        x, y = base64url.encode(point[1:33]), base64url.encode(point[33:])
        claims = jwt.decode(
            token, ECKey.import_key({"kty": "EC", "crv": "P-256", "x": x, "y": y})
        ).claims
        self.assertEqual(claims["aud"], f"http://push.test:{self.port}")
        self.assertEqual(claims["sub"], "mailto:postmaster@penncloud")
        self.assertTrue(self.now + 3600 < claims["exp"] <= self.now + DAY_S)

    async def test_endpoint_is_used_as_it_is(self):
        for rest in (
            "/send/dX-_:APA91b",
            "/w/?token=BQ%2bx%2FA%3d%3d",
            "/a%2Fb+c=?a=b+c=&&d",
            "/%ff?%ff",
        ):
            phone = await self.phone(rest=rest)
            await self.push.sender.send_test("ada", phone.id)
            self.assertEqual(phone.requests[0].uri.decode()[2:], rest)

    async def test_longest_message_fits(self):
        phone = await self.phone()
        for number in range(99):
            memo = Notification(f"memos/{number}", "memo", "x", "", "/")
            await self.cloud.notifications.add("ada", memo)
        self.now += 1
        await self.notify("😀" * 500, "😀" * 500, key="k" * 190)
        self.assertEqual(phone.messages[-1]["text"], "😀" * 199 + "…")

    async def test_frontends_agree_on_one_key(self):
        other = start_frontend(reactor, table=self.frontend.table)
        self.addCleanup(lambda: Deferred.fromCoroutine(other.stop()))
        first, keys = other.context.cloud.feature(PushFeature), []

        async def overtake(_):
            overtaking.stop()
            keys.append(await first.sender.public_key())

        overtaking = self.frontend.table.before(WRITES, overtake)
        self.assertEqual([await self.push.sender.public_key()], keys)

    async def test_only_the_failing_device_is_repeated_after_retry_after(self):
        phone, laptop = await self.phone(), await self.phone()
        for title, header in (("one", lambda: "100"), ("two", lambda: http_date(self.now + 106))):
            phone.status, phone.answer_headers = 429, {"retry-after": header()}
            await self.notify(title)
            self.assertIn("429", "".join(each["problem"] for each in await self.listed()))
            phone.status = 201
            await self.notify(f"after {title}")
            await self.wait(93)
            self.assertNotIn(title, phone.titles)
            await self.wait(2)
            self.assertEqual(phone.titles[-2:], [title, f"after {title}"])
        self.assertEqual(laptop.titles, phone.titles)
        self.assertEqual([each["problem"] for each in await self.listed()], ["", ""])

    async def test_repetitions_end(self):
        phone = await self.phone()
        phone.status = 503
        await self.notify("one")
        for _ in range(10):
            await self.wait(3000)
        self.assertEqual(len(phone.requests), sender.MAX_ATTEMPTS)
        self.assertIsNone(await self.cloud.jobs.find(sender.RETRY, "ada"))

    async def test_repetition_leaves_out_what_is_read_or_forbidden_by_now(self):
        phone = await self.phone()
        for title in ("read", "forbidden"):
            phone.status = 503
            await self.notify(title)
            phone.status = 201
            await self.cloud.notifications.mark_read("ada", ["memos/read"])
            self.memos.is_allowed = title == "read"
            await self.wait(100)
        self.assertEqual((len(phone.requests), phone.titles), (2, []))

    async def test_repetition_waits_for_the_end_of_quiet_hours(self):
        phone = await self.phone()
        phone.status = 503
        await self.notify("one")
        phone.status = 201
        quiet = {"quiet_from": "22:00", "quiet_until": "23:00"}  # It is 22:13 in UTC.
        await self.cloud.feature(NotificationsFeature).choices.change("ada", quiet)
        await self.wait(100)
        self.assertEqual(phone.titles, [])
        await self.wait(3600)
        self.assertEqual(phone.titles, ["one"])

    async def test_refusals_and_redirects_are_not_repeated_or_followed(self):
        phone, other = await self.phone(), await self.phone("grace")
        phone.answer_headers = {"location": f"http://127.0.0.1:{self.port}/1"}
        for phone.status in (307, 403):
            await self.notify(str(phone.status))
            await self.wait(100)
        self.assertEqual((len(phone.requests), other.requests), (2, []))

    async def test_slow_service_gets_few_requests_and_delays_no_other(self):
        self.patch(client, "MAX_REQUESTS_PER_SERVICE", 1)
        self.patch(client, "_TURN_TIMEOUT_S", 0)
        slow = [await self.phone(service="http://slow.test") for _ in range(2)]
        quick = await self.phone("grace")
        slow[0].status = slow[1].status = None
        sending = Deferred.fromCoroutine(self.notify("one"))
        held = await self.service.unanswered.get()
        await self.push.sender.send_test("grace", quick.id)
        self.assertEqual((len(quick.messages), sum(len(each.requests) for each in slow)), (1, 1))
        held.transport.loseConnection()
        await sending
        slow[0].status = slow[1].status = 201
        self.patch(client, "_TURN_TIMEOUT_S", 3600)
        await self.wait(11)
        self.assertEqual([each.titles for each in slow], [["one"], ["one"]])

    async def test_silent_service_is_disconnected(self):
        phone = await self.phone()
        phone.status = None
        sending = Deferred.fromCoroutine(phone.browser.post("/account/push/test", {"id": phone.id}))
        closed = (await self.service.unanswered.get()).notifyFinish().addErrback(lambda _: None)
        soon = reactor.seconds() + client.TIMEOUT_S
        max(
            (x for x in reactor.getDelayedCalls() if x.getTime() <= soon), key=lambda x: x.getTime()
        ).reset(0)
        self.assertIn("push.test did not respond in time", (await sending).text)
        await closed


class DeviceTests(PushCase):
    async def test_messages_end_with_logout_removal_and_404_or_410(self):
        phones = [await self.phone() for _ in range(4)]
        await phones[0].browser.post("/logout")
        await self.ada.call("DELETE", f"/push/devices/{phones[1].id}")
        phones[2].status, phones[3].status = 404, 410
        await self.notify("one")
        await self.notify("two")
        self.assertEqual([len(each.requests) for each in phones], [0, 0, 1, 1])
        self.assertEqual(await self.listed(), [])
        self.assertFalse(await self.cloud.notifications.has_push("ada"))

    async def test_waiting_messages_end_with_a_disabled_account(self):
        phone = await self.phone()
        phone.status = 503
        await self.notify("one")
        await self.cloud.accounts.set_enabled("ada", False)
        await self.wait(100)
        self.assertEqual(len(phone.requests), 1)

    async def test_oldest_device_gives_way(self):
        phones = [await self.phone() for _ in range(devices.MAX_DEVICES + 1)]
        self.assertEqual({each["id"] for each in await self.listed()}, {x.id for x in phones[1:]})

    async def test_subscription_moves_to_the_session_of_a_new_password(self):
        phone, new = await self.phone(), "another horse"
        await phone.browser.post("/account/password", {"old": PASSWORD, "new": new, "again": new})
        await phone.browser.get("/")
        await self.subscribe(phone.browser, phone.subscription(f"http://push.test:{self.port}/0"))
        await self.notify("one")
        self.assertEqual(phone.titles, ["one"])

    async def test_devices_of_others_cannot_be_tested_or_removed(self):
        phone = await self.phone("grace")
        for method, end in (("POST", "/test"), ("DELETE", "")):
            refusal = await self.ada.refusal(method, f"/push/devices/{phone.id}{end}")
            self.assertEqual(refusal, (404, "no_such_device"))

    async def test_tests_are_limited(self):
        phone = await self.phone()
        count = sender.MAX_TESTS_PER_MINUTE
        await gather(self.ada.call("POST", f"/push/devices/{phone.id}/test") for _ in range(count))
        answer = await phone.browser.post("/account/push/test", {"id": phone.id})
        self.assertEqual((answer.status, len(phone.messages)), (429, count))

    async def test_invalid_subscriptions_are_refused(self):
        browser, good = self.frontend.browser(), Phone().subscription("https://push.test/a")
        await browser.log_in("ada")
        endpoints = ("", "ftp://push.test/a", "https://a@push.test/", "https://push.test:99999/")
        for change in (
            *({"endpoint": each} for each in (*endpoints, "https://push.test/a b", "https://[:]/")),
            *({"endpoint": each} for each in ("https://xn--a/", "https://a..b/", "https://-/%")),
            {"endpoint": "https://push.test/" + "a" * 3000},
            {"keys": good["keys"] | {"auth": "AAAA"}},
            {"keys": good["keys"] | {"p256dh": "B" + "A" * 86}},
            {"keys": None},
        ):
            self.assertEqual((await self.subscribe(browser, good | change)).status, 400, change)

    async def test_export_has_no_secrets_and_deletion_leaves_nothing(self):
        phone = await self.phone()
        pieces = [piece async for piece in self.cloud.exports.zip("ada", actor="admin")]
        [exported] = json.loads(ZipFile(BytesIO(b"".join(pieces))).read("push/devices.json"))
        self.assertEqual(set(exported), {"id", "name", "service", "added", "problem"})
        self.assertEqual(exported["id"], phone.id)
        await self.cloud.deletions.start("ada", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ada")
        self.assertFalse((await self.frontend.table.scan(b"push/ada")).cells)


class PrivateAddressTests(PushCase):
    config = Http(id="http-1", port=0)

    async def test_service_on_this_machine_gets_nothing_by_default(self):
        for host in ("127.0.0.1", "localhost", "push.test", "[::ffff:127.0.0.1]"):
            for scheme in ("http", "https"):
                phone, self.now = await self.phone(service=f"{scheme}://{host}"), self.now + 60
                refusal = await self.ada.refusal("POST", f"/push/devices/{phone.id}/test")
                self.assertEqual((refusal, phone.requests), ((409, "push_failed"), []))
                self.assertIn("private_push_networks", self.ada.message)
