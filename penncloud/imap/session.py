"""The IMAP session of one client (RFC 9051, RFC 3501): handles login and dispatches commands.

Commands are executed one after the other. Changes by other sessions are reported after a command, except
those during which the client's message numbers must stay the same, and immediately during IDLE.
"""

from __future__ import annotations

import binascii
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from twisted.internet.defer import Deferred
from twisted.internet.protocol import connectionDone
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.imap.acl import AclCommands
from penncloud.imap.append import AppendCommand
from penncloud.imap.connection import (
    Command,
    Connection,
    ConnectionLost,
    Literal,
    Method,
    Methods,
    TooLong,
    parse_command,
)
from penncloud.imap.context import ImapContext
from penncloud.imap.folder_commands import FolderCommands
from penncloud.imap.message_commands import MessageCommands
from penncloud.imap.open_connections import ImapConnections
from penncloud.imap.search_commands import SearchCommands
from penncloud.imap.selected import ClientState, SelectedFolder, parse_client_state
from penncloud.imap.syntax import Arguments, BadCommand, Refused
from penncloud.platform.addresses import is_loopback
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.blobs import is_lost
from penncloud.services.base.fair_queue import QueueFull
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.logins.authentication import ConnectionLogin
from penncloud.services.identity.logins.login_watches import WatchedLogin
from penncloud.services.identity.logins.ways import KeeperUnavailable
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.mailbox.folders import (
    BadFolder,
    Folder,
    FolderExists,
    HasChildren,
    NoSuchFolder,
)
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.mailbox.withheld import PrivateLink
from penncloud.services.mail.sharing.shared_mailboxes import NoSuchMailbox
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.store.table import Subscription, Unavailable

# Time for a client to log in.
_LOGIN_TIMEOUT_S: Final = 60.0
# During IDLE, routers would forget a connection without traffic.
_IDLE_NOTICE_S: Final = 120.0
# Interval at which a login is checked although its account has not changed.
_CHECK_INTERVAL_S: Final = 60.0
# Each attempt waits for the store until its deadline. Together they outlast the failover of a database.
_IDLE_ATTEMPTS: Final = 6
_IDLE_RETRY_S: Final = 0.5
_MAX_ERRORS: Final = 50
# A refused message is read to its end up to this size, because clients show no reason if it is interrupted.
_MAX_DISCARDED_BYTES: Final = 1024**3

_EXTENSIONS: Final = (
    "IMAP4rev1 IMAP4rev2 LITERAL+ SASL-IR ENABLE ID IDLE NAMESPACE CHILDREN UNSELECT UIDPLUS MOVE CONDSTORE"
    " QRESYNC ESEARCH SEARCHRES SORT THREAD=REFERENCES LIST-EXTENDED LIST-STATUS SPECIAL-USE STATUS=SIZE"
    " QUOTA QUOTA=RES-STORAGE BINARY UTF8=ACCEPT ACL RIGHTS=texk"
)
_CAN_ENABLE: Final = {
    name.upper(): name for name in ("CONDSTORE", "QRESYNC", "IMAP4rev2", "UTF8=ACCEPT")
}
_RESPONSE_CODES: Final[Sequence[tuple[type[PennCloudError], str]]] = (
    (FolderExists, "ALREADYEXISTS"),
    (HasChildren, "HASCHILDREN"),
    (BadFolder, "CANNOT"),
    (NoSuchFolder, "NONEXISTENT"),
    (NoSuchMailbox, "NONEXISTENT"),
    (MailboxClosed, "NONEXISTENT"),
    (NotAllowed, "NOPERM"),
    (PrivateLink, "CANNOT"),
    (QuotaExceeded, "OVERQUOTA"),
    (NoSuchMessage, "EXPUNGEISSUED"),
    (TooManyAttempts, "LIMIT"),
    (QueueFull, "UNAVAILABLE"),
)
# After these commands, changes are reported even if the store has not notified this server yet.
_ADDS_MESSAGES: Final = frozenset({"NOOP", "APPEND", "COPY", "UID COPY"})
# These commands neither read nor change the selected folder.
_LEAVES_FOLDER: Final = frozenset({"SELECT", "EXAMINE", "UNSELECT", "LOGOUT"})
# Message numbers must not change during these commands (RFC 9051, 7.5.1; RFC 5256, 3).
_KEEPS_NUMBERS: Final = frozenset({"FETCH", "STORE", "SEARCH", "SORT", "THREAD"})


class ImapSession(Connection):
    """The IMAP session of one client connection."""

    log = Logger()

    def __init__(
        self,
        context: ImapContext,
        connections: ImapConnections,
        *,
        is_encrypted: bool,
    ) -> None:
        super().__init__(context.environment)
        self.client = ""  # IP address
        self.is_busy = False  # a command is running
        self._context = context
        self._connections = connections
        self._is_encrypted = is_encrypted
        self._is_closing = False
        self._errors = 0
        self._user = ""  # who has logged in
        self._watched_login: WatchedLogin | None = None
        self._next_check_s = 0.0
        self._folders: FolderCommands | None = None
        self._messages: MessageCommands | None = None
        self._subscriptions: list[Subscription] = []
        self._has_changes = False
        self._have_members_changed = False
        self._is_fetching = False
        self._idle: Deferred[None] | None = None  # fired when IDLE has something to do

    @property
    def is_idle(self) -> bool:
        """Whether the client is in IDLE, waiting for changes."""
        return self._idle is not None

    # -- connection ---------------------------------------------------------------------------------

    def connectionMade(self) -> None:
        super().connectionMade()
        self.client = str(getattr(self.transport.getPeer(), "host", ""))
        self._connections.add(self)

    def greet(self) -> None:
        Deferred.fromCoroutine(self._run()).addErrback(self._failed)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        super().connectionLost(reason)
        self._unselect()
        self._connections.remove(self)
        if self._watched_login is not None:
            self._context.login_watches.remove(self._watched_login)

    def say_bye(self, reason: str) -> None:
        """Tell the client that the server closes the connection, and close it."""
        if not self._is_closing and not self.is_lost:
            self._is_closing = True
            self.transport.write(f"* BYE {reason}\r\n".encode())
            self.close()

    def _failed(self, failure: Failure) -> None:
        if not failure.check(ConnectionLost):
            self.log.failure("session of {client} failed", failure, client=self.client)
            self.say_bye("Internal error")

    async def _run(self) -> None:
        await self.say(f"* OK [CAPABILITY {self._capabilities()}] PennCloud is ready")
        while not self._is_closing:
            timeout_s = self._context.config.idle_timeout_s if self._user else _LOGIN_TIMEOUT_S
            try:
                command, literal = await self.read_command(timeout_s)
            except TooLong as error:
                self.say_bye(_sentence(error))
                return
            self.is_busy = True
            self._connections.set_silent(self, False)
            if await self._has_access():
                await self._execute(command, literal)
            self.is_busy = False
            self._connections.set_silent(self, True)
            if self._errors > _MAX_ERRORS:
                self.say_bye("Too many errors")

    # -- commands -----------------------------------------------------------------------------------

    async def _execute(self, data: bytes, literal: Literal | None) -> None:
        command = parse_command(data, literal, is_utf8=self.is_utf8)
        had_condstore = "CONDSTORE" in self.enabled
        try:
            if command.tag == "*":
                raise BadCommand("invalid tag")
            if command.name not in _LEAVES_FOLDER:
                await self._check_membership()
            text = await self._call(command)
            response = f"OK {text or 'Done'}"
            if not had_condstore and command.name not in ("SELECT", "EXAMINE"):
                await self._report_condstore()
            if command.name in _ADDS_MESSAGES or (
                self._has_changes and command.name not in (*_KEEPS_NUMBERS, "LOGOUT")
            ):
                await self._try_to_report_changes()
        except ConnectionLost:
            raise
        except BadCommand as error:
            self._errors += 1
            response = f"BAD {_sentence(error)}"
        except PennCloudError as error:
            response = f"NO {self._refusal(error)}"
        if literal is not None and not await self._discard(literal):
            return
        if not self._is_closing:
            # Only IMAP4rev2 allows UTF-8 in the texts of responses.
            text = response if self.is_rev2 else _as_ascii(response)
            await self.say(f"{command.tag} {text}")
        if command.name == "STARTTLS" and response.startswith("OK"):
            self._start_tls()
        elif command.name == "LOGOUT":
            self._is_closing = True
            self.close()

    async def _call(self, command: Command) -> str | None:
        self._is_fetching = command.name in ("FETCH", "UID FETCH")
        try:
            return await self._find_method(command.name)(command)
        finally:
            self._is_fetching = False

    async def _report_condstore(self) -> None:
        """Send the modification sequence if CONDSTORE was enabled in an open folder (RFC 7162, 3.1)."""
        if self._messages is not None and "CONDSTORE" in self.enabled:
            await self.say(f"* OK [HIGHESTMODSEQ {self._messages.selected.modseq}] Highest")

    def _find_method(self, name: str) -> Method:
        """Return the implementation of a command. Raises BadCommand if it is not possible in this state."""
        for methods in self._possible_methods():
            if name in methods:
                return methods[name]
        raise BadCommand("unknown command, or not possible before login or without a mailbox")

    def _possible_methods(self) -> Iterator[Methods]:
        """Yield the groups of command handlers that the current state allows, most frequent first."""
        yield {
            "CAPABILITY": self._capability,
            "NOOP": self._noop,
            "LOGOUT": self._logout,
            "ID": self._id,
            "STARTTLS": self._check_tls,
            "LOGIN": self._login,
            "AUTHENTICATE": self._authenticate,
        }
        if self._folders is not None:
            yield {
                "ENABLE": self._enable,
                "SELECT": self._select,
                "EXAMINE": self._select,
                "IDLE": self._wait_for_changes,
            }
            if self._messages is not None:
                yield self._messages.methods()
                yield {"CLOSE": self._close_folder, "UNSELECT": self._close_folder}
                yield SearchCommands(self._context, self, self._messages.selected).methods()
            yield self._folders.methods()
            yield {"APPEND": AppendCommand(self._context, self, self._user).execute}
            yield AclCommands(self._context, self, self._user).methods()

    def _refusal(self, error: PennCloudError) -> str:
        if isinstance(error, Refused):
            return str(error)
        code = next((code for kind, code in _RESPONSE_CODES if isinstance(error, kind)), "")
        if code:
            return f"[{code}] {_sentence(error)}"
        self.log.warn("{client}: {error}", client=self.client, error=str(error))
        if is_lost(error):
            return "[CORRUPTION] A message is damaged on the server"
        if isinstance(error, KeeperUnavailable):
            return f"[UNAVAILABLE] {error.for_users}"
        if isinstance(error, Unavailable):
            return "[UNAVAILABLE] The mailbox is not available at the moment. Please try again."
        return f"[SERVERBUG] {_sentence(error)}"

    async def _discard(self, literal: Literal) -> bool:
        """Skip the rest of a refused message. Return False if it is too large, and close the connection."""
        if literal.is_waiting or literal.is_complete:
            return True
        limit = _MAX_DISCARDED_BYTES if self._user else self._context.max_message_bytes
        if literal.remaining > limit:
            self.say_bye("[TOOBIG] The message is too large")
            return False
        with suppress(BadCommand):  # The command has failed already.
            async for _ in self.read_literal(literal, _LOGIN_TIMEOUT_S):
                pass
        return True

    async def _capability(self, command: Command) -> None:
        await self.say(f"* CAPABILITY {self._capabilities()}")

    async def _noop(self, command: Command) -> None:
        command.arguments.end()

    async def _logout(self, command: Command) -> None:
        await self.say("* BYE Logging out")

    async def _id(self, command: Command) -> None:
        await self.say('* ID ("name" "PennCloud")')

    # -- login --------------------------------------------------------------------------------------

    @property
    def _can_log_in(self) -> bool:
        """Whether passwords can be sent: the connection is encrypted, or does not leave this machine."""
        return self._is_encrypted or is_loopback(self.client)

    def _capabilities(self) -> str:
        found = f"{_EXTENSIONS} APPENDLIMIT={self._context.max_message_bytes}"
        if self._user:
            return found
        if self._context.certificate is not None and not self._is_encrypted:
            found += " STARTTLS"
        return found + (" AUTH=PLAIN" if self._can_log_in else " LOGINDISABLED")

    async def _check_tls(self, command: Command) -> None:
        """Handle STARTTLS. The TLS handshake begins after the response."""
        command.arguments.end()
        if self._context.certificate is None or self._is_encrypted or self._user:
            raise BadCommand("TLS cannot be started now")

    def _start_tls(self) -> None:
        # Discard everything that was received in plain text (RFC 9051, 11.1).
        self.discard_input()
        self._is_encrypted = True
        self.transport.startTLS(self._context.certificate)

    async def _login(self, command: Command) -> str:
        arguments = command.arguments
        arguments.space()
        user = arguments.text()
        arguments.space()
        password = arguments.text()
        arguments.end()
        self._check_login()
        return await self._log_in(user, password)

    async def _authenticate(self, command: Command) -> str:
        arguments = command.arguments
        arguments.space()
        mechanism = arguments.keyword()
        response = arguments.atom().encode() if arguments.skip(b" ") else None
        arguments.end()
        if mechanism != "PLAIN":
            raise Refused("[CANNOT] Only AUTHENTICATE PLAIN is supported")
        # Before the client sends the password.
        self._check_login()
        if response is None:
            await self.say("+ ")
            response = await self.read_line(_LOGIN_TIMEOUT_S)
        try:
            parts = binascii.a2b_base64(response, strict_mode=True).decode().split("\0")
        except ValueError as error:
            raise BadCommand("the response is not valid base64") from error
        if len(parts) != 3:
            raise BadCommand("invalid response")
        if parts[0] not in ("", parts[1]):
            raise Refused("[AUTHORIZATIONFAILED] Users can only open their own mailbox")
        return await self._log_in(parts[1], parts[2])

    def _check_login(self) -> None:
        """Raise an error if the client cannot log in now."""
        if self._user:
            raise BadCommand("already logged in")
        if not self._can_log_in:
            raise Refused("[PRIVACYREQUIRED] Use TLS to log in")

    async def _log_in(self, user: str, password: str) -> str:
        name = self._context.mail.addresses.renamed.parse_accepted(user)
        login = await self._context.authenticator.log_in_program(name, password, self.client)
        if login is None:
            self._errors += 1
            raise Refused(
                "[AUTHENTICATIONFAILED] Wrong username or password. With two-factor authentication,"
                " use an app password."
            )
        self._user = login.name
        if self._connections.add_login(self, self._user):
            self._watch_login(login)
        else:
            self.say_bye("Too many connections")
        self._folders = FolderCommands(self._context, self, self._user)
        return f"[CAPABILITY {self._capabilities()}] Logged in"

    def _watch_login(self, login: ConnectionLogin) -> None:
        self._next_check_s = self._context.environment.reactor.seconds() + _CHECK_INTERVAL_S
        self._watched_login = WatchedLogin(
            self._user,
            partial(self._context.authenticator.is_still_valid, login, self.client),
            self._login_ended,
        )
        self._context.login_watches.add(self._watched_login)

    async def _has_access(self) -> bool:
        """Return whether the login is still valid. If it is not, the connection is being closed."""
        login, now_s = self._watched_login, self._context.environment.reactor.seconds()
        if login is None:
            return True
        if now_s >= self._next_check_s or login not in self._context.login_watches:
            self._next_check_s = now_s + _CHECK_INTERVAL_S
            login.check_again()
        return await login.is_valid()

    async def confirm_access(self) -> None:
        if self._watched_login is not None and not await self._watched_login.is_valid():
            raise ConnectionLost("the login has ended")
        if self._is_fetching and self._have_members_changed and self._messages is not None:
            self._have_members_changed = False
            try:
                with suppress(Unavailable):
                    await self._context.mail.shared.open(self._messages.access.owner, self._user)
            except NoSuchMailbox as error:
                self.transport.abortConnection()
                raise ConnectionLost("the membership has ended") from error

    def _login_ended(self) -> None:
        if self._is_fetching:
            self.transport.abortConnection()  # The client could take BYE for a part of a message.
        else:
            self.say_bye("Please log in again")

    async def _enable(self, command: Command) -> None:
        arguments = command.arguments
        arguments.space()
        names = [arguments.keyword()]
        while arguments.skip_spaces():
            names.append(arguments.keyword())
        arguments.end()
        enabled = [name for name in dict.fromkeys(names) if name in _CAN_ENABLE]
        self.enabled.update(enabled)
        if "QRESYNC" in enabled:
            self.enabled.add("CONDSTORE")
        await self.say("* ENABLED" + "".join(f" {_CAN_ENABLE[name]}" for name in enabled))

    # -- selected folder ----------------------------------------------------------------------------

    @property
    def has_selected_folder(self) -> bool:
        return self._messages is not None

    def _unselect(self) -> None:
        self._messages = None
        while self._subscriptions:
            self._subscriptions.pop().stop()

    async def _check_membership(self) -> None:
        """Close the connection if the selected folder is no longer shared with the user.

        IMAP has no other way to take a folder from a client. Raises NoSuchMailbox then, and Unavailable.
        """
        self._have_members_changed = False
        try:
            if self._messages is not None:
                await self._messages.check_access()
        except NoSuchMailbox:
            self.say_bye("You no longer have access to the selected mailbox")
            raise

    async def _try_to_report_changes(self) -> None:
        """Report changes, or do it after a later command if the mailbox is unavailable.

        The command has succeeded. If the response were an error, the client would repeat it, and for example
        add a message twice.
        """
        try:
            await self._report_changes()
        except Unavailable as error:
            self.log.info(
                "{client}: changes not reported: {error}", client=self.client, error=str(error)
            )

    async def _report_changes(self) -> None:
        self._has_changes = False
        if (messages := self._messages) is not None:
            try:
                await self._check_membership()
                await messages.report_changes()
            except Unavailable:
                self._has_changes = True
                raise

    def _on_change(self, version: int) -> None:
        self._has_changes = True
        self._wake_idle()

    def _on_members_change(self) -> None:
        self._have_members_changed = True
        self._on_change(0)

    def _wake_idle(self) -> None:
        idle, self._idle = self._idle, None
        if idle is not None:
            idle.callback(None)

    async def _select(self, command: Command) -> str:
        assert self._folders is not None
        name, client_state = self._parse_select(command.arguments)
        if self._messages is not None:
            self._unselect()
            await self.say("* OK [CLOSED] Closed the previous mailbox")
        found = (await self._context.namespaces(self._user, name)).find(name)
        mailbox, status = found.mailbox, found.status
        is_read_only = command.name == "EXAMINE" or not found.access.can_edit  # RFC 4314, 5.2
        writable = None if is_read_only else found.access.require(Edit)
        # Watch first, so that no change is missed.
        self._subscriptions = [mailbox.watch(self._on_change)]
        if found.access.is_shared:
            shared = self._context.mail.shared
            self._subscriptions += shared.watch_access(found.access, self._on_members_change)
            self._on_members_change()  # The access was checked before the watch.
        try:
            selected = await SelectedFolder.load(self._context.listings, mailbox, status, writable)
            self._messages = MessageCommands(self._context, self, selected, found.access)
            await self._messages.describe_flags()
            await self._describe_folder(status.folder, selected)
            if self.is_rev2:
                await self._folders.list_one(found.name, name)
            if client_state is not None and client_state.uid_validity == status.folder.created:
                await self._messages.resynchronise(client_state)
        except BaseException:
            self._unselect()
            raise
        return "[READ-ONLY] Opened" if is_read_only else "[READ-WRITE] Opened"

    def _parse_select(self, arguments: Arguments) -> tuple[str, ClientState | None]:
        """Parse SELECT's arguments into the folder name and the state that the client has cached."""
        arguments.space()
        name = arguments.mailbox()
        readers = {"CONDSTORE": None, "QRESYNC": lambda: parse_client_state(arguments)}
        options = arguments.options(readers) if arguments.skip_spaces() else {}
        arguments.end()
        if "QRESYNC" in options and "QRESYNC" not in self.enabled:
            raise BadCommand("QRESYNC has not been enabled")  # RFC 7162, 3.2.5
        if "CONDSTORE" in options:
            self.enabled.add("CONDSTORE")
        return name, options.get("QRESYNC")

    async def _describe_folder(self, folder: Folder, selected: SelectedFolder) -> None:
        """Send the responses that SELECT requires (RFC 9051, 6.3.2; RFC 3501, 6.3.1)."""
        await self.say(f"* {len(selected.uids)} EXISTS")
        if not self.is_rev2:
            await self.say(f"* {selected.count_recent()} RECENT")
            if selected.first_unread is not None:
                await self.say(f"* OK [UNSEEN {selected.first_unread}] First unread message")
        await self.say(f"* OK [UIDVALIDITY {folder.created}] UIDs are valid")
        await self.say(f"* OK [UIDNEXT {selected.last_uid + 1}] Next UID")
        await self.say(f"* OK [HIGHESTMODSEQ {selected.modseq}] Highest")

    async def _close_folder(self, command: Command) -> None:
        """Execute CLOSE or UNSELECT."""
        command.arguments.end()
        assert self._messages is not None
        if command.name == "CLOSE" and not self._messages.selected.is_read_only:
            await self._messages.delete_marked(self._messages.selected.uids)
        self._unselect()

    async def _wait_for_changes(self, command: Command) -> None:
        """IDLE (RFC 2177): report changes until the client ends the command."""
        command.arguments.end()
        await self.say("+ Waiting for changes")
        self._connections.set_silent(self, True)
        line = Deferred.fromCoroutine(self.read_line(self._context.config.idle_timeout_s))
        line.addBoth(self._idle_ended)
        # After these errors the connection is being closed, which ends `line`.
        with suppress(NoSuchMailbox, ConnectionLost):
            await self._report_until(line)
        if (await line).upper() != b"DONE":
            raise BadCommand("expected DONE")

    async def _report_until(self, line: Deferred[bytes]) -> None:
        failures = 0
        # The order matters: the client can end the command while its login is checked.
        while await self._has_access() and not line.called:
            if self._has_changes:
                try:
                    await self._report_changes()
                    failures = 0
                except Unavailable:
                    failures += 1
                    if failures == _IDLE_ATTEMPTS:
                        raise
                    await deferLater(self._context.environment.reactor, _IDLE_RETRY_S)
                continue
            self._idle = Deferred()
            notice = self.callLater(_IDLE_NOTICE_S, self._wake_idle)
            await self._idle
            if notice.active():
                notice.cancel()
            elif not line.called:
                await self.say("* OK Still here")

    def _idle_ended(self, line: bytes | Failure) -> bytes | Failure:
        # Later, because IDLE cannot await this result before this method has returned.
        self.callLater(0, self._wake_idle)
        return line


def _as_ascii(text: str) -> str:
    return text.replace("“", '"').replace("”", '"').encode("ascii", "replace").decode()


def _sentence(error: Exception) -> str:
    text = str(error)
    return text[:1].upper() + text[1:]
