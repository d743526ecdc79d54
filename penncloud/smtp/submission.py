"""Mail submission (RFC 6409): sends messages for the mail clients of our users."""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterable
from contextlib import suppress
from email.utils import formatdate

from attrs import define, field, frozen
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.formats.addresses import (
    Address,
    BadAddress,
    NamedAddress,
    ascii_domain,
    parse_address,
    parse_address_list,
)
from penncloud.services.identity.logins.authentication import Authenticator, ConnectionLogin
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.addresses.destinations import (
    Author,
    Destination,
    ListsAreOff,
    MembersOnly,
    Resolved,
)
from penncloud.services.mail.authentication.dkim import field_name
from penncloud.services.mail.delivery.local_delivery import LocalDelivery
from penncloud.services.mail.message import contents
from penncloud.services.mail.message.compose import address_field
from penncloud.services.mail.message.headers import Headers, decode_text
from penncloud.services.mail.message.invitation import calendar_text, method_and_uid
from penncloud.services.mail.sending.outbox import (
    MailboxesFull,
    Outbox,
    SubmittedMessage,
    TooLarge,
    UnknownRecipients,
)
from penncloud.services.mail.sending.sent_copies import bcc_text
from penncloud.services.mail.sending_limits import TooManyRecipients, TooManyToday
from penncloud.smtp.commands import Refusal, qualified
from penncloud.smtp.inbound_delivery import Envelope, HeaderFilter
from penncloud.smtp.rspamd import MAX_SCANNED_BYTES, Rspamd

_log = Logger()

_ADDRESS_LISTS = frozenset({b"to", b"cc", b"reply-to"})
_SINGLE_FIELDS = frozenset(
    {b"from", b"sender", b"date", b"subject", b"message-id", b"in-reply-to", b"references"}
)

# Replies to errors of the outbox: reply code and enhanced status code.
_REFUSALS: dict[type[PennCloudError], tuple[int, str]] = {
    TooManyToday: (450, "4.7.1"),
    TooManyRecipients: (452, "4.5.3"),
    UnknownRecipients: (550, "5.1.1"),
    ListsAreOff: (550, "5.2.1"),
    MembersOnly: (550, "5.7.2"),
    MailboxesFull: (452, "4.2.2"),
    QuotaExceeded: (552, "5.2.2"),
    TooLarge: (552, "5.3.4"),
}


@frozen
class SubmissionService:
    """Lets users log in, and sends their messages."""

    environment: Environment
    authenticator: Authenticator
    local_delivery: LocalDelivery
    outbox: Outbox
    hostname: str
    rspamd: Rspamd | None = None

    async def log_in(self, login: str, password: str, client: str) -> UserDelivery | None:
        """Log a user in, or return None for wrong credentials. Raises TooManyAttempts, Unavailable."""
        name = self.local_delivery.addresses.renamed.parse_accepted(login)
        found = await self.authenticator.log_in_program(name, password, client)
        return None if found is None else UserDelivery(self, found.name, found, client)


@frozen
class UserDelivery:
    """Accepts and sends the messages of one logged-in user."""

    service: SubmissionService
    user: str
    _login: ConnectionLogin
    _client: str  # IP address

    @property
    def username(self) -> str:
        """The current name of the account whose key is `user`."""
        return self.service.local_delivery.addresses.renamed.username(self.user)

    async def is_logged_in(self) -> bool:
        return await self.service.authenticator.is_still_valid(self._login, self._client)

    async def authorize_sender(self, sender: Address | None) -> None:
        """Raise Refusal unless the user can send from this address. Reading receipts have no sender."""
        if not await self.is_logged_in():
            raise Refusal(535, "5.7.8", "The password is no longer valid")
        if sender is not None and not await self.can_send_from(sender):
            raise Refusal(553, "5.7.1", f"{sender} is not an address of {self.username}")

    async def can_send_from(self, sender: Address) -> bool:
        return await self.service.outbox.can_send_from(self.user, self._qualified(sender))

    def _qualified(self, address: Address) -> Address:
        """Add the local domain to an address that lacks one, as scripts send it (RFC 6409, 4.2)."""
        return qualified(address, ascii_domain(self.service.local_delivery.domain))

    async def resolve(
        self, recipient: Address, size_bytes: int = 0, known: Resolved | None = None
    ) -> Destination:
        """Return where the mail for this address goes; nowhere for other domains. Raises Refusal."""
        addresses = self.service.local_delivery.addresses
        if not addresses.is_local(recipient):
            return Destination()
        found = await addresses.route(self._qualified(recipient), known)
        if not found.is_active:
            cause = "the mailbox is disabled" if found.recipients else ""
            raise Refusal(
                550, "5.1.1", "No such user here", cause=cause, mailbox=found.only_recipient
            )
        if found.has_list_that_is_off:
            raise _as_refusal(ListsAreOff(str(recipient)))
        if not found.admits(Author(self.user)):
            raise _as_refusal(MembersOnly([str(recipient)]))
        return found

    async def begin(self, envelope: Envelope) -> UserMessage:
        """Prepare to store a message. Raises Refusal, Unavailable."""
        service = self.service
        author = self._qualified(envelope.sender or Address(self.user, ""))
        sender = str(author) if envelope.sender else ""
        try:
            message = await service.outbox.begin(
                self.user, sender, list(envelope.recipients), keeps_copy=False
            )
        except PennCloudError as error:
            raise _as_refusal(error) from error
        now = service.environment.now()
        header = _SubmissionHeader(service.hostname, envelope.protocol, message.id, now, author)
        return UserMessage(self, envelope, message, header)


@define(eq=False)
class UserMessage:
    """Message of a user that is being received. `size_bytes` is its size on the wire so far."""

    _delivery: UserDelivery
    _envelope: Envelope
    _message: SubmittedMessage
    _header: _SubmissionHeader
    size_bytes: int = field(default=0, init=False)
    _digest: hashlib._Hash = field(factory=hashlib.sha256, init=False)
    _head: bytearray = field(factory=bytearray, init=False)  # for the checks of the content
    # The author that the user has replaced in From, see `_store_header`.
    _organizer: NamedAddress | None = field(default=None, init=False)

    @property
    def id(self) -> str:
        return self._message.id

    @property
    def message_id(self) -> str:
        return self._header.message_id.decode(errors="replace")

    async def write(self, content: bytes) -> None:
        """Store the next part of the message. Raises Refusal, Unavailable."""
        self.size_bytes += len(content)
        self._digest.update(content)
        had_header = self._header.is_finished
        data = self._header.feed(content)
        if had_header:
            await self._store(data)
        elif self._header.is_finished:
            await self._store_header(data)

    async def _store_header(self, data: bytes) -> None:
        """Check the author, and store data that begins with the header section.

        Outlook forwards a meeting with its organizer in From and the user in Sender. We must not sign that,
        and it would fail DMARC. So the user becomes the author.
        """
        authors, senders = self._header.authors, self._header.headers.addresses("sender", 2)
        if (
            len(authors) == len(senders) == 1
            and not await self._is_own(authors[0])
            and await self._is_own(senders[0])
        ):
            self._organizer = authors[0]
            data = self._header.replace_author(senders[0], data)
        data = await self._with_delegate(data)
        await self._store(data)
        await self._check_addresses(self._header.authors)
        # Only the first author decides which server vouches for the message.
        for each in self._header.authors[1:]:
            if self._delivery.service.outbox.addresses.is_elsewhere(each.address):
                raise Refusal(550, "5.7.1", f"From: {each} has to be the only author")
        # Recipients see this field, and scripts may have another sender in the envelope.
        for each in self._header.authors[:1]:
            await self._message.set_author(each.address)

    async def _with_delegate(self, data: bytes) -> bytes:
        """Name the user in Sender if they write on behalf of an author (RFC 5322, 3.6.2)."""
        outbox, user = self._delivery.service.outbox, self._delivery.user
        for each in self._header.authors:
            with suppress(BadAddress):
                if await outbox.delegating_owner(user, each.address):
                    if len(self._header.authors) > 1:
                        raise Refusal(550, "5.7.1", f"From: {each} has to be the only author")
                    return self._header.set_sender(await outbox.named_address(user), data)
        return data

    async def _store(self, data: bytes) -> None:
        if self._delivery.service.rspamd is not None or self._organizer is not None:
            self._head += data[: MAX_SCANNED_BYTES - len(self._head)]
        try:
            await self._message.write(data)
        except TooLarge as error:
            raise _as_refusal(error) from error

    async def _check_addresses(self, authors: Iterable[NamedAddress]) -> None:
        """Raise Refusal unless the user can send from these addresses in the From header."""
        for each in authors:
            if not await self._is_own(each):
                raise self._foreign_author(each)

    async def _is_own(self, author: NamedAddress) -> bool:
        try:
            return await self._delivery.can_send_from(parse_address(author.address))
        except BadAddress:
            return False

    def _foreign_author(self, author: NamedAddress) -> Refusal:
        username = self._delivery.username
        return Refusal(550, "5.7.1", f"From: {author} is not an address of {username}")

    async def _check_forwarded_meeting(self) -> None:
        """Raise Refusal if a message with somebody else in `From` is not a forwarded invitation."""
        run_in_thread = self._delivery.service.environment.run_in_thread
        if self._organizer is not None and not await run_in_thread(
            _is_invitation, bytes(self._head)
        ):
            raise self._foreign_author(self._organizer)

    async def _confirm_rights(self) -> None:
        """Raise Refusal if the login or the right to an address has ended while the client was sending."""
        user, sender = self._delivery.user, self._envelope.sender
        await self._delivery.authorize_sender(sender if sender and sender.local != user else None)
        await self._check_addresses(
            each for each in self._header.authors if each.address.rpartition("@")[0] != user
        )

    async def deliver(self) -> None:
        """Send the message. Raises Refusal, Unavailable. After Unavailable, the client can send it again."""
        if not self._header.is_finished:
            await self._store_header(self._header.finish())
        await self._check_forwarded_meeting()
        await self._confirm_rights()
        await self._scan()
        # A client that did not receive our reply sends the same message again. Without a Message-ID,
        # different messages may have the same content. With other recipients, it is no repetition.
        self._digest.update("\n".join(sorted(map(str, self._envelope.recipients))).encode())
        token = self._digest.hexdigest()[:40] if self._header.message_id else self.id
        try:
            await self._message.send(f"smtp-{token}", bcc_text(self._header.headers))
        except PennCloudError as error:
            raise _as_refusal(error) from error
        _log.info("{id}: submitted by {user}", id=self.id, user=self._delivery.user)

    async def _scan(self) -> None:
        """Raise Refusal if the message is spam, because a stranger may have the user's password."""
        rspamd, envelope = self._delivery.service.rspamd, self._envelope
        if rspamd is not None:
            await rspamd.scan(
                bytes(self._head),
                is_complete=len(self._head) == self._message.writer.size,
                client=envelope.client,
                helo=envelope.helo,
                sender=str(envelope.sender or ""),
                recipients=[str(each) for each in envelope.recipients],
                user=self._delivery.user,
            )

    def confirm(self) -> None:
        """Do nothing: a mail client gives each message an identifier of its own."""

    async def abort(self) -> None:
        """Remove the stored part of a message that is not sent."""
        self._message.abort()


def _is_invitation(head: bytes) -> bool:
    return method_and_uid(calendar_text(contents.read(head)))[0] == "REQUEST"


def _as_refusal(error: PennCloudError) -> PennCloudError:
    code, status = _REFUSALS.get(type(error), (0, ""))
    text = str(error)
    return Refusal(code, status, text[:1].upper() + text[1:]) if code else error


class _SubmissionHeader(HeaderFilter):
    """Filters a submitted message's headers: adds missing ones (RFC 6409, 8), and removes `Bcc`.

    The Received header does not contain the address of the user's device. `author` is for a missing From.
    """

    def __init__(
        self, hostname: str, protocol: str, message_id: str, now: float, author: Address
    ) -> None:
        date = formatdate(now)
        received = (
            f"Received: by {hostname} (PennCloud) with {protocol} id {message_id};\r\n\t{date}\r\n"
        )
        super().__init__(received.encode(), hostname)
        self._author = author
        self._missing = {
            "from": f"From: {author}\r\n",
            "date": f"Date: {date}\r\n",
            "message-id": f"Message-ID: <{message_id}@{hostname}>\r\n",
        }

    @property
    def headers(self) -> Headers:
        """The fields as received, except for a replaced author."""
        fields = (each.partition(b":") for each in self.original_fields)
        return Headers(
            tuple(
                (name.decode("ascii").strip().lower(), value.strip()) for name, _, value in fields
            )
        )

    @property
    def authors(self) -> list[NamedAddress]:
        """The addresses in all From headers."""
        fields = (Headers((each,)) for each in self.headers.fields)
        return [author for each in fields for author in each.addresses("from")]

    def replace_author(self, author: NamedAddress, data: bytes) -> bytes:
        """Replace From and Sender by a new From, here and in `data`, which begins with this section."""
        return self._replace(("from", "sender"), address_field("From", [author]), data)

    def set_sender(self, sender: NamedAddress, data: bytes) -> bytes:
        """Like `replace_author`, but replace only Sender."""
        return self._replace(("sender",), address_field("Sender", [sender]), data)

    def _replace(self, names: Collection[str], new: bytes, data: bytes) -> bytes:
        def replaced(fields: list[bytes]) -> list[bytes]:
            return [*(each for each in fields if field_name(each) not in names), new + b"\r\n"]

        self.original_fields, self._fields = replaced(self.original_fields), replaced(self._fields)
        header = b"".join(self._fields) + b"\r\n"
        body, self.stored_bytes = data[self.stored_bytes :], len(header)
        return header + body

    def _end_field(self) -> None:
        name, _, value = bytes(self._field).partition(b":")
        name = name.strip().lower()
        if name == b"from" and b"@" not in value:
            self._field = bytearray(self._completed_from(decode_text(value)))
        if name in (b"bcc", b"resent-bcc"):
            self.original_fields.append(bytes(self._field))
        else:
            super()._end_field()
        self._field = bytearray()

    def _completed_from(self, value: str) -> bytes:
        """Return the field for a From that has only a name, as in `root (Cron Daemon)`."""
        given = next(iter(parse_address_list(value, 1)), NamedAddress("", ""))
        name = given.name or ("" if given.address == self._author.local else value)
        return address_field("From", [NamedAddress(name, str(self._author))]) + b"\r\n"

    def _finish(self) -> bytes:
        self._end_field()
        names = {name for name, _ in self.headers.fields}
        self._fields += [text.encode() for name, text in self._missing.items() if name not in names]
        self._fields = _without_repetitions(self._fields)
        return super()._finish()


def _without_repetitions(fields: list[bytes]) -> list[bytes]:
    """Join or drop repeated fields that may occur only once (RFC 5322, 3.6), because Gmail refuses them.

    Fields that contradict each other stay.
    """
    result: list[bytes] = []
    positions: dict[bytes, int] = {}
    for each in fields:
        name, _, value = each.partition(b":")
        name = name.strip().lower()
        at = positions.setdefault(name, len(result))
        if at == len(result) or name not in _ADDRESS_LISTS | _SINGLE_FIELDS:
            result.append(each)
            continue
        first = result[at].partition(b":")[2].strip()
        if not first:
            result[at] = each
        elif value.strip() in (b"", first):
            continue
        elif name in _ADDRESS_LISTS:
            result[at] = result[at].rstrip(b", \t\r\n") + b",\r\n " + value.lstrip()
        else:
            result.append(each)
    return result
