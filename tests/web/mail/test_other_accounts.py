"""The pages, the API and the stored logins of other accounts, with a provider that accepts everything."""

from unittest import mock

from msgspec.structs import replace

from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.migrations import DataVersion
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.mail.imports.logins import LoginRefused, Password
from penncloud.services.mail.imports.source import Content, SourceMessage
from penncloud.services.mail.other_accounts.accounts import (
    ATTEMPTS,
    MAX_ALIASES,
    CannotSend,
    OtherAccounts,
)
from penncloud.services.mail.other_accounts.arrivals import Arrivals
from penncloud.services.mail.other_accounts.feature import OtherAccountsFeature
from penncloud.services.mail.other_accounts.fields import ACCOUNT_FIELDS, TypedAccount
from penncloud.services.mail.other_accounts.rows import KEYS, KEYS_ROW, FetchPosition, MailServer
from penncloud.services.mail.other_accounts.sending import SendingOff
from penncloud.services.mail.other_accounts.servers import MICROSOFT, FoundServers, find_servers
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from penncloud.services.mail.settings.mail_settings import change_settings
from penncloud.smtp.other_servers import AccountClient
from tests.edits.open_form import OpenForm
from tests.harness.memory_table import WRITES
from tests.services.dns_zone import Zone
from tests.web.core.case import FrontendCase

ADDRESS = "ada@uni.test"
SECRET = "the password there"
FORM = {
    "address": f"Ada <{ADDRESS}>",
    "imap_server": " IMAPS://Mail.Uni.test/ ",
    "smtp_server": "mail.uni.test:465",
    "other_password": SECRET,
}


class OtherAccountTests(FrontendCase):
    async def log_in(self):
        self.cloud = self.frontend.context.cloud
        self.store = self.cloud.feature(OtherAccountsFeature).store
        self.provider = mock.AsyncMock(return_value=FetchPosition(1, 0, 0.0))
        self.enterContext(mock.patch.object(OtherAccounts, "_try", self.provider))
        self.enterContext(mock.patch.object(self.store, "schedule_check", mock.AsyncMock()))
        await self.cloud.accounts.create("ada", "correct horse")
        self.browser = self.frontend.browser()
        await self.browser.log_in("ada")

    async def connect(self):
        await self.log_in()
        await self.browser.post("/mail/accounts/connect", FORM)
        [self.account] = await self.store.all("ada")

    async def fetch(self, raw):
        content = Content(10_000)
        self.addCleanup(content.close)
        content.write(raw)
        arrivals = Arrivals(self.cloud, self.cloud.mail.delivery, self.store)
        await arrivals.take("ada", self.account, SourceMessage("INBOX, UID 1", 1.0, content))

    async def keys(self):
        return await KEYS_ROW.open(self.cloud.table).keys(KEYS)

    async def test_login_is_neither_shown_nor_exported_nor_stored_in_plain(self):
        await self.connect()
        self.assertEqual(str(self.account.servers.imap), "mail.uni.test:993")
        self.assertEqual(await self.store.credentials.open(self.account), Password(SECRET))
        self.assertNotIn(SECRET.encode(), self.account.login.data)
        [file] = [x async for x in self.cloud.feature(OtherAccountsFeature).export("ada")]
        texts = [b"".join([each async for each in file.content]).decode()]
        for path in ("/mail/accounts", f"/mail/accounts/connect?id={self.account.id}"):
            texts.append((await self.browser.get(path)).text)
        for text in texts:
            self.assertIn(ADDRESS, text)
            self.assertNotIn(SECRET, text)
            self.assertNotIn(self.account.login.key_id, text)

    async def test_simultaneous_attempts_cannot_exceed_the_limit(self):
        await self.log_in()
        for _ in range(ATTEMPTS.events - 1):
            await self.cloud.throttle.add(ATTEMPTS, "ada")

        async def take_last_attempt(_request):
            hook.stop()
            await self.cloud.throttle.take(ATTEMPTS, "ada")

        requester = await self.cloud.accounts.get("ada")
        accounts = self.cloud.feature(OtherAccountsFeature).of("ada", requester, mock.AsyncMock())
        typed = TypedAccount(
            address=ADDRESS,
            imap_server="mail.uni.test",
            smtp_server="mail.uni.test",
            login=Password(SECRET),
        )
        hook = self.frontend.table.before(WRITES, take_last_attempt)
        with self.assertRaises(TooManyAttempts):
            await accounts.connect(typed)
        self.provider.assert_not_called()

    async def test_a_refused_form_keeps_its_input_without_the_password(self):
        await self.log_in()
        typed = FORM | {"username": "ada\N{ZERO WIDTH SPACE}"}
        answer = await self.browser.post("/mail/accounts/connect", typed)
        self.assertEqual((answer.status, self.provider.await_count), (409, 0))
        self.assertIn("invisible characters", answer.text)
        self.assertIn(f'value="{FORM["smtp_server"]}"', answer.text)
        self.assertNotIn(SECRET, answer.text)

    async def test_the_form_shows_every_declared_field_as_it_was_stored(self):
        await self.connect()
        await self.browser.post("/mail/accounts/connect", FORM | {"username": "lovelace"})
        path = f"/mail/accounts/connect?id={self.account.id}"
        form = await OpenForm.load(self.browser, path, "address")
        expected = {
            "address": ADDRESS,
            "imap_server": "mail.uni.test:993",
            "smtp_server": "mail.uni.test:465",
            "username": "lovelace",
            "receive_only": "",
            "smtp_username": "",
        }
        self.assertEqual({name: form.value(name) for name in ACCOUNT_FIELDS}, expected)

    async def test_login_reaches_no_other_server(self):
        await self.connect()
        moved = {**FORM, "smtp_server": "other.test", "other_password": ""}
        response = await self.browser.post("/mail/accounts/connect", moved)
        self.assertEqual((response.status, self.provider.await_count), (409, 1))
        servers = replace(self.account.servers, smtp=MailServer("other.test", 465))
        with self.assertRaises(LoginRefused):
            await self.store.credentials.open(replace(self.account, servers=servers))

    async def test_login_ends_with_its_cause(self):
        await self.connect()
        feature = self.cloud.feature(OtherAccountsFeature)
        kept = [each.key for each in await feature.revocable("ada")]
        self.assertEqual((await feature.revoke("ada", kept), len(await self.keys())), ({}, 1))
        for end, accounts_left in (
            (lambda: feature.account_disabled("ada"), 1),
            (lambda: feature.revoke("ada", ()), 0),
            (lambda: feature.delete("ada"), 0),
        ):
            await self.browser.post("/mail/accounts/connect", FORM)
            self.assertEqual(len(await self.keys()), 1)
            await end()
            self.assertEqual(await self.keys(), [])
            self.assertEqual(len(await self.store.all("ada")), accounts_left)
            self.assertNotIn(ADDRESS, await self.cloud.mail.addresses.sender_addresses("ada"))

    async def test_reply_is_from_the_account_also_without_its_address_in_to(self):
        await self.connect()
        await self.fetch(b"From: ann@x.test\r\nTo: all@lists.test\r\nSubject: a\r\n\r\nb\r\n")
        page = (await self.browser.get("/mail/inbox/1/reply")).text
        self.assertRegex(page, rf"<option[^>]* selected[^>]*>{ADDRESS}")

    async def save_aliases(self, typed):
        form = {"id": self.account.id, "action": "aliases", "aliases": typed}
        with mock.patch.object(AccountClient, "check", mock.AsyncMock()):
            return await self.browser.post("/mail/accounts", form)

    async def test_reply_is_from_the_alias_that_was_written_to(self):
        await self.connect()
        await self.save_aliases(f"Ada <al@uni.test>;\r\n\r\nAL@uni.test, {ADDRESS}\nlab@uni.test ")
        [self.account] = await self.store.all("ada")
        self.assertEqual(self.account.aliases, ("al@uni.test", "lab@uni.test"))
        for uid, (to, sender) in enumerate(
            (("Lab@uni.test", "lab@uni.test"), (f"al@uni.test, {ADDRESS}", ADDRESS)), 1
        ):
            await self.fetch(f"From: ann@x.test\r\nTo: {to}\r\n\r\nb\r\n".encode())
            page = (await self.browser.get(f"/mail/inbox/{uid}/reply")).text
            self.assertRegex(page, rf"<option[^>]* selected[^>]*>{sender}")

    async def test_a_draft_from_a_removed_alias_says_that_its_sender_has_changed(self):
        await self.connect()
        draft = stream_of(b"From: al@uni.test\r\n\r\nHello")
        uid = await self.cloud.mail.drafts.save(self.cloud.mail.mailbox("ada"), draft)
        note = "You cannot send from al@uni.test here, so ada@penncloud was chosen as the sender."
        for aliases, is_noted in (("al@uni.test", False), ("", True)):
            await self.save_aliases(aliases)
            page = (await self.browser.get(f"/mail/drafts/{uid}")).text
            self.assertEqual(note in page, is_noted)

    async def test_refused_aliases_stay_in_their_form(self):
        await self.connect()
        many = " ,".join(f"{number}@uni.test" for number in range(MAX_ALIASES + 1))
        for typed, cause in (
            ("admin@PennCloud", "address of this cloud"),
            ("no address", "Enter one email address"),
            (many, "up to 10 aliases"),
        ):
            answer = await self.save_aliases(typed)
            self.assertRegex(answer.text, f"(?s){cause}.*>{typed}</textarea>")
        self.assertEqual((await self.store.all("ada"))[0].aliases, ())

    async def test_reply_to_a_receive_only_account_names_its_sender(self):
        await self.log_in()
        form = FORM | {"receive_only": "on", "smtp_server": ""}
        await self.browser.post("/mail/accounts/connect", form)
        self.assertIsNone(self.provider.await_args.args[-1])
        [self.account] = await self.store.all("ada")
        await self.fetch(f"From: ann@x.test\r\nTo: {ADDRESS}, kim@x.test\r\n\r\nb\r\n".encode())
        page = (await self.browser.get("/mail/inbox/1/reply-all")).text
        note = f"You cannot send from {ADDRESS} here, so ada@penncloud was chosen as the sender."
        self.assertIn(note, page)
        form = await OpenForm.load(self.browser, "/mail/inbox/1/reply-all", "to")
        self.assertEqual((form.value("to"), form.value("cc")), ("ann@x.test, kim@x.test", ""))

    async def test_a_provider_without_sending_is_connected_for_receiving(self):
        await self.log_in()
        self.provider.side_effect = CannotSend(SendingOff("the tenant says no")), mock.DEFAULT
        answer = await self.browser.post("/mail/accounts/connect", FORM)
        page = (await self.browser.get(answer.header("location"))).text
        self.assertRegex(page, "(?s)only for receiving.*Sending: Off.*>The tenant says no[.]<")
        self.assertNotIn(ADDRESS, await self.cloud.mail.addresses.sender_addresses("ada"))

    async def test_what_the_previous_release_would_ignore_waits_for_the_finalization(self):
        await self.frontend.context.cloud.migrations.advance(
            DataVersion(*[COMPATIBILITY_FLOOR] * 3)
        )
        await self.connect()
        answers = [await self.save_aliases("al@uni.test")]
        for more in ({"receive_only": "on"}, {"smtp_username": "a"}, {"smtp_password": "b"}):
            answers.append(await self.browser.post("/mail/accounts/connect", FORM | more))
        self.provider.side_effect = CannotSend(SendingOff("the tenant says no"))
        answers.append(await self.browser.post("/mail/accounts/connect", FORM))
        for each in answers:
            self.assertIn("upgrade is finalized", each.text)
        self.assertEqual(await self.store.all("ada"), [self.account])

    async def test_the_password_for_sending_is_as_safe_as_the_other(self):
        await self.log_in()
        form = FORM | {"smtp_server": "relay.test", "smtp_username": "relayed"}
        await self.browser.post("/mail/accounts/connect", form | {"smtp_password": "second secret"})
        feature = self.cloud.feature(OtherAccountsFeature)
        [account] = await self.store.all("ada")
        servers, login = await feature.sending.login(account)
        self.assertEqual((servers.username, login), ("relayed", Password("second secret")))
        self.assertNotIn("second secret", repr(account))
        answer = await self.browser.post("/mail/accounts/connect", form)
        self.assertIn("Enter the password for sending", answer.text)
        self.assertEqual(self.provider.await_count, 1)
        moved = replace(account.servers, smtp=MailServer("other.test", 465))
        with self.assertRaises(LoginRefused):
            await feature.sending.login(replace(account, servers=moved))
        await feature.account_disabled("ada")
        with self.assertRaises(LoginRefused):
            await feature.sending.login(account)

    async def test_reused_message_id_hides_no_mail(self):
        await self.connect()
        for hop, text in ((b"a", b"disk full"), (b"b", b"disk full"), (b"c", b"disk repaired")):
            await self.fetch(b"Received: %b\r\nMessage-ID: <1@x.test>\r\n\r\n%b\r\n" % (hop, text))
        inbox = (await self.cloud.mail.mailbox("ada").page("inbox"))[0]
        self.assertEqual(sorted(x.entry.snippet for x in inbox), ["disk full", "disk repaired"])

    async def test_filters_and_the_spam_filter_apply(self):
        await self.connect()
        mailbox = self.cloud.mail.mailbox("ada")
        rule = MailFilter(
            conditions=[FilterCondition(field="subject", text="news")], move_to="archive"
        )
        await change_settings(mailbox, lambda old: replace(old, filters=(rule,)))
        await self.fetch(b"Subject: news\r\n\r\nb\r\n")
        with mock.patch.object(self.cloud.mail.delivery.judge, "why_junk", return_value="words"):
            await self.fetch(b"Subject: pills\r\n\r\nb\r\n")
        for folder, subject in (("archive", "news"), ("junk", "pills")):
            self.assertEqual([x.entry.subject for x in (await mailbox.page(folder))[0]], [subject])

    async def test_servers_are_found_by_provider_or_by_the_usual_names(self):
        dns = DnsClient(Zone({"lab.test": [{"MX": [0, "lab-test.mail.protection.outlook.com"]}]}))
        self.assertEqual(await find_servers(dns, "lab.test"), MICROSOFT)
        for exchanger, expected in (
            ("mta5.am0.yahoodns.net", "imap.mail.yahoo.com:993"),
            ("mx-aol.mail.gm0.yahoodns.net", "imap.aol.com:993"),
        ):
            names = DnsClient(Zone({"lab.test": [{"MX": [0, exchanger]}]}))
            self.assertEqual((await find_servers(names, "lab.test")).imap_server, expected)
        usual = FoundServers("imap.uni.test:993", "smtp.uni.test:587")
        self.assertEqual(await find_servers(dns, "uni.test"), usual)
