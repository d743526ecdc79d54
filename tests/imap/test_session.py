"""Commands of IMAP as they are sent by a client."""

from __future__ import annotations

import base64
import itertools

from attrs import evolve
from twisted.internet import reactor
from twisted.internet.address import IPv4Address
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.trial.unittest import TestCase

from penncloud.imap import session
from penncloud.imap.context import ImapContext
from penncloud.platform.config import Cluster, Imap
from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.cloud import Cloud
from penncloud.services.identity.logins.app_passwords import AppPasswords
from penncloud.services.mail.maintenance.cleanup import clean_up
from tests.harness.memory_table import READS, SCANS
from tests.imap.world import HELLO, PASSWORD, ImapWorld, RawClient, SessionTestCase
from tests.services.mail.world import MailWorld


class LoginTests(SessionTestCase):
    async def test_login(self) -> None:
        client = await self.world.client("")
        self.assertEqual((await client.command("SELECT INBOX"))[-1][:4], "BAD ")
        self.assertIn("AUTHENTICATIONFAILED", (await client.command("LOGIN bob wrong"))[-1])
        plain = base64.b64encode(f"\0bob@penncloud\0{PASSWORD}".encode()).decode()
        self.assertEqual((await client.command(f"AUTHENTICATE PLAIN {plain}"))[-1][:2], "OK")
        self.assertEqual((await client.command(f"LOGIN bob {PASSWORD}"))[-1][:3], "BAD")

    async def test_other_user(self) -> None:
        """The login of one user does not open the mailbox of another."""
        client = await self.world.client("")
        plain = base64.b64encode(f"alice\0bob\0{PASSWORD}".encode()).decode()
        answer = (await client.command(f"AUTHENTICATE PLAIN {plain}"))[-1]
        self.assertIn("AUTHORIZATIONFAILED", answer)

    async def test_password_is_not_requested_without_tls(self) -> None:
        transport = StringTransport(peerAddress=IPv4Address("TCP", "192.0.2.1", 1))
        remote = self.session_on(transport)
        for command in ("AUTHENTICATE PLAIN", f'LOGIN bob "{PASSWORD}"'):
            transport.clear()
            remote.dataReceived(f"x {command}\r\n".encode())
            (answer,) = transport.value().decode().splitlines()
            self.assertIn("NO [PRIVACYREQUIRED]", answer)

    async def test_literal_that_looks_like_a_command(self) -> None:
        client = await self.world.client("")
        answer = await client.command("LOGIN {3+}\r\nbob {8+}\r\nabc{123}")
        self.assertIn("AUTHENTICATIONFAILED", answer[-1])

    async def test_password_is_deleted_while_a_program_is_connected(self) -> None:
        """Deleting a password closes its connections, even during IDLE: the phone may be stolen."""
        table, environment = self.world.mail.table, self.world.mail.environment
        passwords = AppPasswords(table, environment)
        for command in ("NOOP", "IDLE"):
            password = await passwords.create("bob", "Phone", requester=SYSTEM)
            client = await self.world.client("")
            await client.command(f"LOGIN bob {password}")
            self.assertEqual(await client.command("NOOP"), ["OK Done"])
            if command == "IDLE":
                client.sendLine(b"x IDLE")
                await client.line()
            await passwords.revoke_used("bob", password)
            self.world.mail.clock.advance(session._IDLE_NOTICE_S)
            if command == "NOOP":
                client.sendLine(b"x NOOP")
            await client.lost

    async def test_deleted_password_while_messages_arrive(self) -> None:
        """A program that waits for new mail does not learn of messages that arrive later."""
        passwords = AppPasswords(self.world.mail.table, self.world.mail.environment)
        password = await passwords.create("bob", "Phone", requester=SYSTEM)
        client = await self.world.client("")
        await client.command(f"LOGIN bob {password}")
        await client.command("SELECT INBOX")
        client.sendLine(b"x IDLE")
        await client.line()
        self.world.mail.clock.advance(session._CHECK_INTERVAL_S)
        await passwords.revoke_used("bob", password)
        await self.world.deliver(HELLO)
        self.assertEqual(await client.line(), "* BYE Please log in again")

    async def test_deletion_of_the_account_ends_its_connections_at_once(self):
        waiting, silent = await self.world.client(), await self.world.client()
        other = await self.world.client("alice")
        waiting.sendLine(b"x IDLE")
        await waiting.line()
        await self.world.mail.cloud.deletions.start("bob", actor="admin", erase_now=True)
        await self.world.mail.cloud.deletions.complete("bob")
        silent.sendLine(b"x NOOP")
        for client in (silent, waiting):
            self.assertEqual(await client.line(), "* BYE Please log in again")
        self.assertEqual(await other.command("NOOP"), ["OK Done"])

    async def test_deleted_password_during_too_many_failed_logins(self) -> None:
        """Failed logins, which a thief can cause, do not keep the connection open."""
        passwords = AppPasswords(self.world.mail.table, self.world.mail.environment)
        password = await passwords.create("bob", "Phone", requester=SYSTEM)
        client = await self.world.client("")
        await client.command(f"LOGIN bob {password}")
        with self.assertRaises(TooManyAttempts):
            for number in range(100):
                await self.world.context.authenticator.log_in_program(
                    "bob", f"wrong {number}", "127.0.0.1"
                )
        self.world.mail.clock.advance(session._CHECK_INTERVAL_S)
        await passwords.revoke_used("bob", password)
        client.sendLine(b"x NOOP")
        self.assertEqual(await client.line(), "* BYE Please log in again")

    async def test_invalid_commands(self) -> None:
        """Invalid commands are refused, and the session continues."""
        client = await self.world.client()
        await client.command("SELECT INBOX")
        for text in (
            "",
            "NOTHING",
            "FETCH",
            "FETCH 1",
            "FETCH 0 FLAGS",
            "FETCH 1:x FLAGS",
            "FETCH 1 (FLAGS",
            "FETCH 1 BODY[1.",
            "FETCH 1 BODY[MIME]",
            "FETCH 99999999999 FLAGS",
            "SEARCH",
            "SEARCH " + "(" * 1000 + ")" * 1000,
            "SEARCH " + "NOT " * 1000 + "ALL",
            "SEARCH SINCE 99-Foo-2020",
            "STORE 1 FLAGS",
            "SELECT",
            'SELECT "a',
            "UID",
            "UID FOO 1",
            "IDLE now",
        ):
            self.assertEqual((await client.command(text))[-1][:4], "BAD ", text[:50])
        self.assertEqual((await client.command("NOOP"))[-1], "OK Done")

    async def test_empty_line(self) -> None:
        client = await self.world.client()
        client.sendLine(b"")
        self.assertEqual((await client.line())[:6], "* BAD ")

    async def test_too_many_invalid_commands(self) -> None:
        client = await self.world.client()
        client.sendLine(b"a x\r\n" * 60)
        await client.lost


class ConnectionLimitTests(TestCase):
    async def test_idle_connection_is_closed_first(self) -> None:
        world = await ImapWorld.start(reactor, Imap(id="imap-1", max_connections_per_client=2))
        self.addCleanup(lambda: Deferred.fromCoroutine(world.stop()))
        first, second = await world.client(), await world.client()
        await first.command("NOOP")
        third = await world.client()
        await second.lost
        for client in (first, third):
            self.assertEqual(await client.command("NOOP"), ["OK Done"])

    async def test_users_at_one_address_do_not_close_the_connections_of_others(self) -> None:
        world = await ImapWorld.start(reactor, Imap(id="imap-1", max_connections_per_client=2))
        self.addCleanup(lambda: Deferred.fromCoroutine(world.stop()))
        users = [await world.client(name) for name in ("alice", "alice", "bob", "bob")]
        first, *strangers = [await world.client("") for _ in range(3)]
        await first.lost
        for client in (*users, *strangers):
            client.sendLine(b"a NOOP")
            self.assertFalse(client.lost.called)
            self.assertEqual(await client.line(), "a OK Done")

    async def test_logins_from_one_address_wait_for_their_hashes(self) -> None:
        mail = MailWorld(Clock())
        names = [f"user{number}" for number in range(100)]
        for name in names:
            await mail.cloud.accounts.create(name, PASSWORD)
        hashes = []

        async def hash_later(f, *args):
            hashes.append(Deferred())
            await hashes[-1]
            return f(*args)

        environment = evolve(mail.cloud.environment, hash_in_thread=hash_later)
        context = ImapContext(Cloud(mail.cloud.table, environment, Cluster()), Imap(), None)
        logins = [
            Deferred.fromCoroutine(context.authenticator.log_in_program(n, PASSWORD, "192.0.2.1"))
            for n in names
        ]
        while hashes:
            hashes.pop(0).callback(None)
        self.assertEqual([self.successResultOf(login).name for login in logins], names)


class FolderTests(SessionTestCase):
    async def test_list(self) -> None:
        client = await self.world.client()
        await client.command("CREATE Entw&APw-rfe/2026")
        lines = await client.command('LIST "" "%"')
        self.assertIn('* LIST (\\Sent \\HasNoChildren) "/" "Sent"', lines)
        self.assertIn('* LIST (\\Noselect \\HasChildren) "/" "Entw&APw-rfe"', lines)
        self.assertEqual(len(lines), 8)
        lines = await client.command('LIST (SPECIAL-USE) "" ("T*" "J%") RETURN (STATUS (MESSAGES))')
        self.assertEqual(
            lines[:4],
            [
                '* LIST (\\Junk \\HasNoChildren) "/" "Junk"',
                '* STATUS "Junk" (MESSAGES 0)',
                '* LIST (\\Trash \\HasNoChildren) "/" "Trash"',
                '* STATUS "Trash" (MESSAGES 0)',
            ],
        )
        await client.command("ENABLE IMAP4rev2")
        self.assertIn(
            '* LIST (\\HasNoChildren) "/" "Entwürfe/2026"',
            await client.command('LIST "Entwürfe/" *'),
        )

    async def test_wildcards(self) -> None:
        client = await self.world.client()
        for name in ("a/b/c", "a/x", "ab"):
            await client.command(f"CREATE {name}")
        for pattern, expected in (
            ("a*", ["a", "a/b", "a/b/c", "a/x", "ab"]),
            ("a%", ["a", "ab"]),
            ("a/%", ["a/b", "a/x"]),
            ("%/c", []),
            ("*/c", ["a/b/c"]),
            ("*/b%", ["a/b"]),
            ("inbox", ["INBOX"]),
        ):
            lines = (await client.command(f'LIST "" "{pattern}"'))[:-1]
            self.assertEqual([line.split('"')[-2] for line in lines], expected, pattern)

    async def test_refused_folders(self) -> None:
        client = await self.world.client()
        for text, code in (
            ("CREATE inbox", "ALREADYEXISTS"),
            ("CREATE a//b", "CANNOT"),
            ("DELETE Sent", "CANNOT"),
            ("DELETE nothing", "NONEXISTENT"),
            ("SELECT nothing", "NONEXISTENT"),
            ("SUBSCRIBE nothing", "NONEXISTENT"),
            ("RENAME Sent x", "CANNOT"),
        ):
            self.assertIn(f"NO [{code}] ", (await client.command(text))[-1], text)

    async def test_quota(self) -> None:
        await self.world.mail.accounts.set_quota("bob", 10_000)
        client = await self.world.client()
        await client.command("APPEND INBOX {5000+}\r\n" + "x" * 5000)
        lines = await client.command("GETQUOTAROOT INBOX")
        self.assertEqual(lines[:2], ['* QUOTAROOT "INBOX" ""', '* QUOTA "" (STORAGE 5 9)'])
        self.assertIn("[OVERQUOTA]", (await client.command("APPEND INBOX {6000}"))[-1])

    async def test_full_mailbox_is_emptied_by_copying_to_the_trash(self):
        client = await self.world.client()
        await client.command('CREATE "Deleted Messages"')
        for quota, trash in ((6000, "Trash"), (100, "Trash"), (6000, '"Deleted Messages"')):
            await self.world.mail.accounts.set_quota("bob", 0)
            await client.command("APPEND INBOX {5000+}\r\n" + "x" * 5000)
            await self.world.mail.accounts.set_quota("bob", quota)
            await client.command("SELECT INBOX")
            self.assertIn("[OVERQUOTA]", (await client.command("COPY 1:* Archive"))[-1])
            self.assertIn("OK [COPYUID", (await client.command(f"COPY 1:* {trash}"))[-1])
            self.assertIn("[OVERQUOTA]", (await client.command(f"COPY 1:* {trash}"))[-1])
            for folder in ("INBOX", trash):
                for text in (f"SELECT {folder}", "STORE 1:* +FLAGS (\\Deleted)", "EXPUNGE"):
                    await client.command(text)
            self.assertIn("(STORAGE 0 ", (await client.command('GETQUOTA ""'))[0])

    async def test_no_empty_list_of_limits_while_a_folder_is_selected(self):
        client = await self.world.client("")
        await client.command('LOGIN bob "correct horse"')
        root, unlimited = '* QUOTAROOT "INBOX" ""', '* QUOTA "" ()'
        self.assertEqual(await client.command("GETQUOTAROOT INBOX"), [root, unlimited, "OK Done"])
        await client.command("SELECT INBOX")
        self.assertEqual(await client.command("GETQUOTAROOT INBOX"), [root, "OK Done"])
        self.assertEqual(await client.command('GETQUOTA ""'), [unlimited, "OK Done"])
        await self.world.mail.accounts.set_quota("bob", 10_000)
        self.assertIn('* QUOTA "" (STORAGE 0 9)', await client.command("GETQUOTAROOT INBOX"))


class MessageTests(SessionTestCase):
    async def test_append(self) -> None:
        client = await self.world.client()
        text = "Subject: x\r\n\r\ntext"
        date = '"14-Dec-2026 10:00:00 +0100"'
        answer = await client.command(
            f"APPEND Sent (\\Seen $Own) {date} {{{len(text)}+}}\r\n{text}"
        )
        self.assertRegex(answer[-1], r"OK \[APPENDUID \d+ 1\] Done")
        await client.command("SELECT Sent")
        (line, _) = await client.command("FETCH 1 (INTERNALDATE FLAGS)")
        self.assertIn('INTERNALDATE "14-Dec-2026 09:00:00 +0000" FLAGS ($Own \\Seen', line)

    async def test_append_to_the_selected_folder(self) -> None:
        """The next command finds the message, even if the store notifies the server later."""
        client = await self.world.client()
        self.world.mail.table.is_silent = True
        await client.command("SELECT INBOX")
        await client.command("NOOP")
        answer = await client.command("APPEND INBOX {4+}\r\ntext")
        self.assertIn("* 1 EXISTS", answer)

    async def test_list_of_messages_does_not_read_them(self) -> None:
        await self.world.deliver("Subject: Grüße\r\n a\r\nX-Own: b\r\nTo: c@d\r\n\r\ntext".encode())
        client = await self.world.client()
        await client.command("SELECT INBOX")
        self.world.mail.table.is_row_unavailable = lambda row: row.startswith(b"message/")
        answer = await client.command(
            "FETCH 1 (ENVELOPE BODY.PEEK[HEADER.FIELDS (SUBJECT FROM TO)])"
        )
        self.assertEqual(answer[2:], ["Subject: Grüße", " a", "To: c@d", "", ")", "OK Done"])
        answer = await client.command("FETCH 1 BODY.PEEK[HEADER.FIELDS (X-OWN)]")
        self.assertNotIn("OK Done", answer)

    async def test_flags_in_any_case(self) -> None:
        """Names of flags are case-insensitive (RFC 9051, 9)."""
        for _ in range(2):
            await self.world.deliver(HELLO)
        client = await self.world.client()
        await client.command("APPEND INBOX (\\seen) {1+}\r\nx")
        await client.command("SELECT INBOX")
        (*_, line, _) = await client.command("STORE 1 +FLAGS (\\SEEN \\deleted $Junk)")
        self.assertIn("($Junk \\Deleted \\Seen \\Recent)", line)
        (line, _) = await client.command("STORE 1 +FLAGS ($JUNK)")
        self.assertIn("($Junk \\Deleted \\Seen \\Recent)", line)
        (line, _) = await client.command("STORE 1 -FLAGS ($junk)")
        self.assertIn("(\\Deleted \\Seen \\Recent)", line)
        (line, _) = await client.command("STATUS INBOX (UNSEEN)")
        self.assertEqual(line, '* STATUS "INBOX" (UNSEEN 1)')
        self.assertIn("* 1 EXPUNGE", await client.command("EXPUNGE"))

    async def test_recent_is_not_stored(self) -> None:
        """Clients copy the flags of a message, but cannot change \\Recent (RFC 3501, 2.3.2)."""
        await self.world.deliver(HELLO)
        client = await self.world.client()
        await client.command("SELECT INBOX")
        (line, _) = await client.command("STORE 1 FLAGS (\\Seen \\Recent)")
        self.assertIn("(\\Seen \\Recent)", line)
        self.assertEqual((await self.world.mailbox().get("inbox", 1)).flags, {"\\Seen"})

    async def test_refused_append(self) -> None:
        """The message is skipped, so that it is not executed as commands."""
        client = await self.world.client()
        evil = "x\r\na9 DELETE Sent\r\n"
        answer = await client.command(f"APPEND nothing {{{len(evil)}+}}\r\n{evil}")
        self.assertIn("[TRYCREATE]", answer[-1])
        self.assertEqual((await client.command("NOOP"))[-1], "OK Done")
        self.assertIn("[TOOBIG]", (await client.command("APPEND INBOX {99999999}"))[-1])

    async def test_sections(self) -> None:
        inner = "Subject: inner\r\nTo: x@y\r\n\r\ninner text"
        raw = (
            "Subject: outer\r\nX-Long: a\r\n b\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n"
            f"--b\r\n\r\nfirst\r\n--b\r\nContent-Type: message/rfc822\r\n\r\n{inner}\r\n--b\r\n"
            'Content-Type: application/x; name="a b"\r\nContent-Transfer-Encoding: base64\r\n\r\n'
            "eHk=\r\n--b--\r\n"
        )
        await self.world.deliver(raw.encode(), return_path="")
        client = await self.world.client()
        await client.command("EXAMINE INBOX")
        for section, expected in (
            ("1", "first"),
            ("2", inner),
            ("2.HEADER", "Subject: inner\r\nTo: x@y\r\n\r\n"),
            ("2.TEXT", "inner text"),
            ("2.1", "inner text"),
            ("2.HEADER.FIELDS (TO)", "To: x@y\r\n\r\n"),
            ("2.MIME", "Content-Type: message/rfc822\r\n\r\n"),
            ("3", "eHk="),
            ("HEADER.FIELDS (X-LONG)", "X-Long: a\r\n b\r\n\r\n"),
            ("1]<1.3>", "irs"),
        ):
            request = f"BODY.PEEK[{section}" + ("" if ">" in section else "]")
            lines = await client.command(f"FETCH 1 {request}")
            found = "\r\n".join(lines[:-1])
            head, _, content = found.partition("}\r\n")
            self.assertEqual(content, expected + ")", section)
            self.assertTrue(head.endswith(f"{{{len(expected)}"), head)
        self.assertIn("BODY[4] NIL)", (await client.command("FETCH 1 BODY.PEEK[4]"))[0])
        self.assertIn("BINARY.SIZE[3] 2)", (await client.command("FETCH 1 BINARY.SIZE[3]"))[0])
        structure = (await client.command("FETCH 1 BODYSTRUCTURE"))[0]
        self.assertIn('("application" "x" ("name" "a b") NIL NIL "base64" 4', structure)
        self.assertIn('("message" "rfc822" NIL NIL NIL "7bit" 37 (NIL "inner"', structure)

    async def test_sent_and_received_copy(self) -> None:
        """The sent and received copies share their content, but only the latter has Return-Path."""
        mail = self.world.mail
        await mail.outbox.send("t", mail.submission("bob@penncloud"))
        for name, folder in (("alice", "Sent"), ("bob", "INBOX")):
            client = await self.world.client(name)
            await client.command(f"SELECT {folder}")
            for section in ("TEXT", "1"):
                answer = await client.command(f"FETCH 1 BODY.PEEK[{section}]")
                self.assertEqual(answer[1:], ["hello", ")", "OK Done"], (name, section))

    async def test_changes_by_others(self) -> None:
        """Another program changes flags, deletes a message, and a new one arrives."""
        for _ in range(3):
            await self.world.deliver(HELLO)
        client, other = await self.world.client(), await self.world.client()
        await client.command("SELECT INBOX")
        await other.command("SELECT INBOX")
        await other.command("STORE 1 +FLAGS.SILENT (\\Flagged)")
        await other.command("MOVE 2 Trash")
        await self.world.deliver(HELLO)
        self.assertEqual((await client.command("FETCH 3 UID"))[0], "* 3 FETCH (UID 3)")
        lines = await client.command("NOOP")
        self.assertEqual(
            lines,
            [
                "* 2 EXPUNGE",
                "* 3 EXISTS",
                "* 3 RECENT",
                "* 1 FETCH (FLAGS (\\Flagged \\Recent))",
                "OK Done",
            ],
        )

    async def test_unavailable_during_an_append(self) -> None:
        """The whole command is read, so that the next one has its own response."""
        client = await self.world.client()
        self.world.mail.table.is_row_unavailable = lambda row: row.startswith(b"message/")
        answer = await client.command("APPEND INBOX {4+}\r\ntext")
        self.assertIn("NO [UNAVAILABLE]", answer[-1])
        self.assertEqual(await client.command("NOOP"), ["OK Done"])

    async def test_several_messages_in_one_command(self) -> None:
        """An APPEND with two messages is refused, and the second is not executed as a command."""
        client = await self.world.client()
        client.sendLine(b"x APPEND INBOX {1+}\r\na {15+}\r\ny DELETE Friends")
        await client.lost
        client = await self.world.client()
        self.assertEqual(
            await client.command("STATUS INBOX (MESSAGES)"),
            ['* STATUS "INBOX" (MESSAGES 0)', "OK Done"],
        )

    async def test_changes_are_reported_when_the_mailbox_is_available_again(self) -> None:
        """While the mailbox is unavailable, commands succeed, and the message numbers stay the same."""
        for _ in range(3):
            await self.world.deliver(HELLO)
        client = await self.world.client()
        await client.command("SELECT INBOX")
        await self.world.mailbox().editor.delete("inbox", [1])
        await self.world.mailbox().editor.mark("inbox", [2], unread=False)
        # The update reads the log, the changed flags and the new messages.
        for failing in range(3):
            reads = itertools.count(-failing)
            outage = self.world.mail.table.refuse(
                READS, lambda read, reads=reads: read.row == b"mail/bob" and next(reads) >= 0
            )
            answer = await client.command("NOOP")
            outage.stop()
            self.assertEqual(answer, ["OK Done"], failing)
            self.assertEqual((await client.command("FETCH 3 UID"))[0], "* 3 FETCH (UID 3)")
        self.assertEqual(
            await client.command("NOOP"),
            ["* 1 EXPUNGE", "* 2 RECENT", "* 1 FETCH (FLAGS (\\Seen \\Recent))", "OK Done"],
        )

    async def test_idle(self) -> None:
        client = await self.world.client()
        await client.command("SELECT INBOX")
        client.sendLine(b"x IDLE")
        self.assertEqual((await client.line())[:1], "+")
        await self.world.deliver(HELLO)
        self.assertEqual(await client.line(), "* 1 EXISTS")
        self.assertEqual(await client.line(), "* 1 RECENT")
        await self.world.mailbox().editor.mark("inbox", [1], unread=False)
        self.assertIn("\\Seen", await client.line())
        await self.world.mailbox().editor.delete("inbox", [1])
        self.assertEqual(await client.line(), "* 1 EXPUNGE")
        self.assertEqual(await client.line(), "* 0 RECENT")
        client.sendLine(b"DONE")
        self.assertEqual(await client.line(), "x OK Done")

    async def test_idle_outlasts_a_pause_of_the_store(self):
        client = await self.world.client()
        await client.command("SELECT INBOX")
        client.sendLine(b"x IDLE")
        await client.line()
        table, refusals = self.world.mail.table, iter([True] * 3)
        table.refuse(
            READS,
            lambda read: (
                any(x.startswith(b"message/") for x in table.columns(read.row))
                and next(refusals, False)
            ),
        )
        await self.world.deliver(HELLO)
        self.assertEqual(await client.line(), "* 1 EXISTS")

    async def test_unavailable_during_idle(self) -> None:
        """The command fails, and the next one reports the message that had arrived."""
        client = await self.world.client()
        await client.command("SELECT INBOX")
        client.sendLine(b"x IDLE")
        await client.line()
        table = self.world.mail.table
        outage = table.refuse(
            READS, lambda read: any(x.startswith(b"message/") for x in table.columns(read.row))
        )
        await self.world.deliver(HELLO)
        self.assertEqual((await client.line())[:18], "x NO [UNAVAILABLE]")
        outage.stop()
        client.sendLine(b"y IDLE")
        await client.line()
        client.sendLine(b"DONE")
        self.assertEqual(await client.line(), "* 1 EXISTS")

    async def test_connection_is_lost_during_idle(self) -> None:
        """Losing a connection during IDLE is common and does not count as an error."""
        client = await self.world.client()
        client.sendLine(b"x IDLE")
        await client.line()
        client.transport.abortConnection()
        await client.lost

    async def test_failed_selection(self) -> None:
        """The previous folder is closed, and its mailbox is no longer watched."""
        await self.world.deliver(HELLO)
        client = await self.world.client()
        await client.command("SELECT INBOX")
        table = self.world.mail.table
        await self.world.deliver(HELLO)
        # The list of folders can be read, but not the new message.
        table.refuse(SCANS, lambda scan: scan.col.startswith(b"message/"))
        self.assertIn("NO [UNAVAILABLE]", (await client.command("SELECT INBOX"))[-1])
        self.assertEqual(table.watched_rows(), [b"user/bob"])
        self.assertEqual((await client.command("FETCH 1 FLAGS"))[-1][:4], "BAD ")


class ResynchronisationTests(SessionTestCase):
    """Programs that were offline learn only what has changed (RFC 7162)."""

    async def select_and_close(self, client: RawClient) -> tuple[str, str]:
        """Return UIDVALIDITY and HIGHESTMODSEQ of the inbox."""
        await client.command("ENABLE QRESYNC")
        lines = await client.command("SELECT INBOX")
        (validity,) = [line.split()[3][:-1] for line in lines if "UIDVALIDITY" in line]
        (modseq,) = [line.split()[3][:-1] for line in lines if "HIGHESTMODSEQ" in line]
        await client.command("UNSELECT")
        return validity, modseq

    async def test_changes(self) -> None:
        for _ in range(5):
            await self.world.deliver(HELLO)
        client = await self.world.client()
        validity, modseq = await self.select_and_close(client)
        await self.world.mailbox().editor.mark("inbox", [2], unread=False)
        await self.world.mailbox().editor.delete("inbox", [3, 4])
        lines = await client.command(f"SELECT INBOX (QRESYNC ({validity} {modseq}))")
        self.assertIn("* VANISHED (EARLIER) 3:4", lines)
        flags = [line for line in lines if "FETCH" in line]
        self.assertEqual(len(flags), 1)
        self.assertIn("* 2 FETCH (UID 2 FLAGS (\\Seen) MODSEQ (", flags[0])
        answer = await client.command(f"UID STORE 1,2 (UNCHANGEDSINCE {modseq}) +FLAGS (\\Flagged)")
        self.assertIn("[MODIFIED 2]", answer[-1])

    async def test_deletion_of_the_newest_message(self) -> None:
        for _ in range(5):
            await self.world.deliver(HELLO)
        client = await self.world.client()
        validity, modseq = await self.select_and_close(client)
        await self.world.mailbox().editor.delete("inbox", [2, 5])
        for known, expected in (("", "2,5"), (" 1:5", "2,5"), (" 3:*", "5")):
            lines = await client.command(f"SELECT INBOX (QRESYNC ({validity} {modseq}{known}))")
            self.assertIn(f"* VANISHED (EARLIER) {expected}", lines, known)

        # Later, the server does not know which messages were deleted, and reports all missing UIDs.
        self.world.mail.offset_s += 31 * 86400
        await clean_up(self.world.mailbox())
        lines = await client.command(f"SELECT INBOX (QRESYNC ({validity} {modseq}))")
        self.assertIn("* VANISHED (EARLIER) 2,5", lines)

    async def test_deleted_messages_in_fetch(self) -> None:
        """FETCH reports only the deleted messages that the client asks for."""
        for _ in range(5):
            await self.world.deliver(HELLO)
        client = await self.world.client()
        _, modseq = await self.select_and_close(client)
        await self.world.mailbox().editor.delete("inbox", [2, 4, 5])
        await client.command("SELECT INBOX")
        for uids, expected in (
            ("1", []),
            ("1:2", ["* VANISHED (EARLIER) 2"]),
            ("4:*", ["* VANISHED (EARLIER) 4:5"]),
        ):
            command = f"UID FETCH {uids} (FLAGS) (CHANGEDSINCE {modseq} VANISHED)"
            self.assertEqual(await client.command(command), [*expected, "OK Done"])
        answer = await client.command(f"FETCH 1 (FLAGS) (CHANGEDSINCE {modseq} VANISHED)")
        self.assertEqual(answer[-1][:4], "BAD ")

    async def test_folder_without_recent_changes(self) -> None:
        """A folder's flags are not reported again when old changes of other folders are forgotten."""
        for _ in range(3):
            await self.world.deliver(HELLO)
        mailbox = self.world.mailbox()
        await mailbox.editor.delete("inbox", [2])
        client = await self.world.client()
        validity, modseq = await self.select_and_close(client)
        await mailbox.editor.copy("inbox", [1], "archive")
        await mailbox.editor.mark("archive", [1], unread=False)
        self.world.mail.offset_s += 31 * 86400
        await clean_up(mailbox)
        for command in (
            "SELECT INBOX",
            f"SELECT INBOX (QRESYNC ({validity} {modseq}))",
            "NOOP",
        ):
            lines = await client.command(command)
            reported = [line for line in lines if "FETCH" in line or "VANISHED" in line]
            self.assertEqual(reported, [], command)
