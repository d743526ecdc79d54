"""Mail programs of our users send messages, with `smtplib` as the client."""

from __future__ import annotations

import smtplib
from functools import partial
from typing import Any, cast
from unittest import mock

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.threads import blockingCallFromThread

from penncloud.services.identity.accounts import Accounts
from penncloud.services.ldap.settings import LdapUnavailable
from penncloud.services.mail.addresses.aliases import Aliases
from tests.services.mail.world import PASSWORD
from tests.smtp.inbound_fixtures import MESSAGE, SubmissionCase


def _send(client: smtplib.SMTP, sender: str, to: list[str], message: str) -> None:
    client.sendmail(sender, to, message)


class SubmissionTests(SubmissionCase):
    async def test_send(self) -> None:
        """Local recipients get the message, others are queued. The program stores the sent copy itself."""
        recipients = ["bob@penncloud", "carol@penncloud", "friend@example.org"]
        await self.run_client(
            lambda client: client.sendmail("alice@penncloud", recipients, MESSAGE),
            "alice@penncloud",
        )
        (received,) = (await self.world.local_delivery.mailbox("bob").page("inbox"))[0]
        raw = await self.world.bodies.read_all(received.entry.id, 10_000)
        self.assertFalse(received.entry.is_external)
        self.assertNotIn(b"carol", raw)
        self.assertNotIn(b"127.0.0.1", raw)
        for name in (
            b"Received: by mx.test (PennCloud) with ESMTPA",
            b"\nDate: ",
            b"\nMessage-ID: ",
        ):
            self.assertEqual(raw.count(name), 1, name)
        items = [item async for item in self.world.queue.all()]
        self.assertEqual([item.domain for item in items], ["example.org"])
        self.assertEqual((await self.world.local_delivery.mailbox("alice").page("sent"))[0], [])

    async def test_hidden_recipients_in_an_unusual_form(self) -> None:
        message = MESSAGE.replace("Bcc:", "Bcc :").replace(
            "\nSubject", "\nResent-Bcc: dora@x\nSubject"
        )
        await self.run_client(
            partial(_send, sender="alice@penncloud", to=["bob@penncloud"], message=message)
        )
        (received,) = (await self.world.local_delivery.mailbox("bob").page("inbox"))[0]
        raw = await self.world.bodies.read_all(received.entry.id, 10_000)
        self.assertNotIn(b"carol", raw)
        self.assertNotIn(b"dora", raw)

    async def test_repeated_fields_are_joined(self) -> None:
        message = (
            b"To: a@x.org\r\nCc:\r\nSubject: s\r\nTO: b@x.org\r\nSubject:s\r\nCc: c@x.org\r\n\r\nx"
        )
        await self.run_client(lambda c: c.sendmail("alice@penncloud", ["bob@penncloud"], message))
        ((found,), _) = await self.world.local_delivery.mailbox("bob").page("inbox")
        content = await self.world.bodies.read_all(found.entry.id, 10_000)
        self.assertIn(b"\nTo: a@x.org,\r\n b@x.org\r\nCc: c@x.org\r\nSubject: s\r\nFrom: ", content)

    async def test_postmaster_without_a_domain(self) -> None:
        """This address is valid in every domain (RFC 5321, 4.5.1)."""
        await self.run_client(
            partial(_send, sender="alice@penncloud", to=["postmaster"], message=MESSAGE)
        )
        self.assertEqual([item async for item in self.world.queue.all()], [])
        self.assertEqual(
            len((await self.world.local_delivery.mailbox("admin").page("inbox"))[0]), 1
        )

    async def test_smart_host(self) -> None:
        await self.check_smart_host()

    async def test_login_mechanisms(self) -> None:
        def use(client: smtplib.SMTP, mechanism: str, initial: bool) -> None:
            client.ehlo()
            client.user, client.password = "alice", PASSWORD
            client.auth(
                mechanism, getattr(client, f"auth_{mechanism.lower()}"), initial_response_ok=initial
            )
            self.assertEqual(client.noop()[0], 250)

        for mechanism in ("PLAIN", "LOGIN"):
            for initial in (True, False):
                await self.run_client(partial(use, mechanism=mechanism, initial=initial), login="")

    async def test_wrong_login(self) -> None:
        def use(client: smtplib.SMTP) -> None:
            with self.assertRaises(smtplib.SMTPAuthenticationError) as caught:
                client.login("alice", "wrong")
            self.assertEqual(caught.exception.smtp_code, 535)
            self.assertEqual(client.docmd("AUTH PLAIN", "***")[0], 501)
            client.docmd("AUTH LOGIN")
            self.assertEqual(client.docmd("*")[0], 501)
            self.assertEqual(client.docmd("MAIL FROM:<alice@penncloud>")[0], 530)

        await self.run_client(use, login="")

    async def test_outage_of_the_directory_is_a_temporary_failure_of_the_login(self) -> None:
        away = mock.AsyncMock(side_effect=LdapUnavailable("dc.internal does not answer"))
        self.patch(self.world.cloud.authenticator, "log_in_program", away)
        with self.assertRaises(smtplib.SMTPAuthenticationError) as caught:
            await self.run_client(smtplib.SMTP.noop)
        self.assertEqual(caught.exception.smtp_code, 454)
        self.assertIn(b"directory", caught.exception.smtp_error)
        self.assertNotIn(b"dc.internal", caught.exception.smtp_error)

    async def test_password_is_changed_while_a_program_is_connected(self) -> None:
        """The program cannot send any more messages. The phone may have been stolen."""
        accounts = Accounts(self.world.table, self.world.environment)

        def change() -> Deferred[Any]:
            return Deferred.fromCoroutine(accounts.set_password("alice", "another password"))

        def use(client: smtplib.SMTP) -> None:
            self.assertEqual(client.mail("alice@penncloud")[0], 250)
            client.rset()
            blockingCallFromThread(cast(Any, reactor), change)
            self.assertEqual(client.getreply()[0], 421)
            self.assertRaises(smtplib.SMTPServerDisconnected, client.mail, "alice@penncloud")

        await self.run_client(use)

    async def test_refusals_have_the_current_username(self) -> None:
        await self.world.cloud.renaming.rename("admin", "alice", "alex")
        forged, to = MESSAGE.replace("<alice@", "<bob@"), ["bob@penncloud"]
        for error, sender in ((smtplib.SMTPSenderRefused, "bob"), (smtplib.SMTPDataError, "alex")):
            text = await self.refused(error, f"{sender}@penncloud", to, forged)
            self.assertIn("is not an address of alex", text)

    async def test_sender(self) -> None:
        """Users send only from their own addresses and aliases, in the envelope and in the field From."""
        to = ["bob@penncloud"]
        for sender in ("bob@penncloud", "alice@example.org"):
            text = await self.refused(smtplib.SMTPSenderRefused, sender, to, MESSAGE)
            self.assertIn("is not an address of alice", text)
        forged = MESSAGE.replace("<alice@", "<bob@")
        text = await self.refused(smtplib.SMTPDataError, "alice@penncloud", to, forged)
        self.assertIn("is not an address of alice", text)
        await Aliases(self.world.table).put("info", ["alice"])
        for sender in ("info@penncloud", "alice+shop@penncloud"):
            message = MESSAGE.replace("alice@penncloud", sender)
            await self.run_client(partial(_send, sender=sender, to=to, message=message))
        self.assertEqual(len((await self.world.local_delivery.mailbox("bob").page("inbox"))[0]), 2)

    async def test_refused_messages(self) -> None:
        """Mail is refused for unknown recipients, for its size, or beyond the daily recipient limit."""
        await self.tearDown()
        await self.setUp(daily_limit=1)
        sender = "alice@penncloud"
        text = await self.refused(smtplib.SMTPRecipientsRefused, sender, ["zoe@penncloud"], MESSAGE)
        self.assertIn("No such user", text)
        await self.refused(
            smtplib.SMTPException, sender, ["bob@penncloud"], MESSAGE + "x\n" * 60_000
        )
        friends = ["a@example.org", "b@example.org"]
        text = await self.refused(smtplib.SMTPDataError, sender, friends, MESSAGE)
        self.assertIn("You can send mail to at most 1 recipients a day", text)
        self.assertEqual((await self.world.local_delivery.mailbox("bob").page("inbox"))[0], [])

    async def test_same_message_for_further_recipients_is_no_repetition(self) -> None:
        """Programs divide long lists, and scripts send a message to each recipient in turn."""
        recipients = [f"u{n}@example.org" for n in range(102)]
        message = "Message-ID: <1@x>\n" + MESSAGE

        def use(client: smtplib.SMTP) -> None:
            refused = client.sendmail("alice@penncloud", recipients, message)
            self.assertEqual([code for code, _ in refused.values()], [452, 452])
            client.sendmail("alice@penncloud", list(refused), message)

        await self.run_client(use)
        queued = [each.address async for item in self.world.queue.all() for each in item.recipients]
        self.assertEqual(sorted(queued), sorted(recipients))

    async def test_repeated_recipients_and_commas_in_tags_are_accepted(self):
        def use(client):
            client.mail("alice@penncloud")
            codes = {client.docmd("RCPT TO:<bob+a,b@penncloud>")[0] for _ in range(101)}
            return codes | {client.data(MESSAGE)[0]}

        self.assertEqual(await self.run_client(use), {250})

    async def test_from_of_a_script_is_completed(self) -> None:
        mailbox = self.world.local_delivery.mailbox("bob")
        for field, sender, shown in (
            ("", "alice+cron", "alice+cron@penncloud"),
            ("", "<>", "alice@penncloud"),
            ("From:\n", "alice", "alice@penncloud"),
            ("From: alice\n", "alice", "alice@penncloud"),
            ("From: root (Cron Daemon)\n", "alice", "Cron Daemon <alice@penncloud>"),
            ("From: Backup Job\n", "alice", "Backup Job <alice@penncloud>"),
        ):
            message = f"{field}Subject: s\n\nx\n"
            await self.run_client(partial(_send, sender=sender, to=["bob"], message=message))
            ((received,), _) = await mailbox.page("inbox")
            self.assertEqual(received.entry.sender, shown)
            await mailbox.editor.delete("inbox", [received.uid])

    async def test_repeated_message(self) -> None:
        """A program that did not receive the reply sends the message again. It is sent once."""
        message = "Message-ID: <1@x>\n" + MESSAGE
        for _ in range(2):
            await self.run_client(
                lambda client: client.sendmail("alice@penncloud", ["bob@penncloud"], message)
            )
        self.assertEqual(len((await self.world.local_delivery.mailbox("bob").page("inbox"))[0]), 1)
