"""The recipients of a message: suggestions and checks while the user writes, and the envelope."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.platform.i18n import Listed, tr, translate, trn
from penncloud.services.base.concurrency import both, gather, gather_limited
from penncloud.services.base.rights import Read
from penncloud.services.calendars.ical.fields import MAX_ATTENDEES
from penncloud.services.contacts.books import AddressBook
from penncloud.services.contacts.finding import Suggested, suggest_recipients
from penncloud.services.formats.addresses import (
    Address,
    BadAddress,
    NamedAddress,
    ascii_domain,
    comparable,
    parse_address,
)
from penncloud.services.identity.profiles import Person
from penncloud.services.identity.rows import find_name
from penncloud.services.identity.user_names import AmbiguousNames
from penncloud.services.mail.addresses.destinations import (
    Author,
    ListsAreOff,
    MembersOnly,
    Resolved,
)
from penncloud.services.mail.message.typed_addresses import MAX_TYPED_BYTES, as_typed, read_typed
from penncloud.services.mail.search.senders import find_senders
from penncloud.services.mail.sending.outbox import MAX_RECIPIENTS, UnknownRecipients
from penncloud.services.mail.sending.sending import InvalidMessage, Recipients
from penncloud.web.core import people_field
from penncloud.web.core.application import Application, json_response
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import sentence
from penncloud.web.core.people_field import Choice
from penncloud.web.core.request import WebRequest

# Domains of one field that are looked up.
_MAX_LOOKUPS: Final = 10
# Longer words are not looked up as local names (RFC 5321 4.5.3.1.1).
_MAX_NAME_CHARS: Final = 64
# Problems of one field that are shown at a time.
_MAX_PROBLEMS: Final = 3
_MAX_SUGGESTIONS: Final = 12
# With this many from other sources, the mailbox is not searched for people who have written.
_ENOUGH_SUGGESTIONS: Final = 5
_RESOLVED_AT_ONCE: Final = 16
MAX_TYPED_ATTENDEE_BYTES: Final = 80_000


@frozen
class FieldLimits:
    """The limits of an address field. `refusal` is the error message for too many entries."""

    entries: int
    size_bytes: int
    refusal: str


_RECIPIENTS: Final = FieldLimits(
    MAX_RECIPIENTS,
    MAX_TYPED_BYTES,
    tr("a message must have 1 to {limit} recipients", limit=MAX_RECIPIENTS),
)
ATTENDEES: Final = FieldLimits(
    MAX_ATTENDEES,
    MAX_TYPED_ATTENDEE_BYTES,
    tr("an event can have at most {limit} attendees", limit=MAX_ATTENDEES),
)


class RecipientPages(Pages):
    """Routes for the fields with recipients."""

    def mount(self, app: Application) -> None:
        app.route("/mail/recipients")(self.suggest)
        app.route("/mail/recipients/chips", methods=["POST"])(self.chips)
        app.route("/mail/recipients/check", methods=["POST"])(self.check)

    async def suggest(self, request: WebRequest) -> bytes:
        """Return suggestions for the beginning of a name or address, as options of a list."""
        text = request.query.text("q", "")[:100].strip()
        user = request.login.name
        found, books = await both(self._cloud.mail.suggestions.find(user, text), self._books(user))
        # Colleagues keep their places and photos. Others have the names that the user has given them.
        own_domain = f"@{self._context.cluster.domain}"
        known = {address.lower(): _choice(address, person) for address, person in found.items()}
        for each in map(_contact_choice, await suggest_recipients(books, text)):
            key = each.value if each.members else each.detail.lower()
            if key not in known or not key.endswith(own_domain):
                known[key] = each
        if len(known) < _ENOUGH_SUGGESTIONS:
            mail = self._cloud.mail
            mailbox = mail.shared.own(user).mailbox
            for sender in await find_senders(mailbox, text, mail.addresses.is_local):
                choice = _choice(sender.address, Person(sender.address, sender.name))
                known.setdefault(sender.address.lower(), choice)
        choices = list(known.values())[:_MAX_SUGGESTIONS]
        return people_field.suggestions(self._context, request, choices)

    async def _books(self, user: str) -> Sequence[AddressBook[Read]]:
        if not self._cloud.parts.is_on("contacts"):
            return []
        return await self._cloud.address_books.with_cards(user)

    async def chips(self, request: WebRequest) -> bytes:
        """Render typed recipients as chips, each with its error, if any."""
        try:
            text = await people_field.with_usernames(self._context, request.form().text("text", ""))
        except AmbiguousNames as error:
            return people_field.chips(self._context, request, (), sentence(error))
        limits = ATTENDEES if request.form().text("kind", "") == "attendees" else _RECIPIENTS
        entries, questions = await _read_field(self._context, text, limits)
        if questions:
            return people_field.chips(
                self._context, request, (), Listed.of(_sentences(questions), " ")
            )
        choices = await self._choices(entries, await self._problems(request.login.name, entries))
        return people_field.chips(self._context, request, choices)

    async def check(self, request: WebRequest) -> bytes:
        """Validate typed recipients, and return the errors as JSON.

        `text` is the normalized list, if it is unambiguous.
        """
        entries, questions = await _read_field(self._context, request.form().text("addresses", ""))
        if questions:
            return json_response(request, {"problems": _sentences(questions)})
        problems = list(dict.fromkeys((await self._problems(request.login.name, entries)).values()))
        return json_response(request, {"problems": problems, "text": as_typed(entries)})

    async def _choices(
        self, entries: Sequence[NamedAddress], problems: Mapping[NamedAddress, str]
    ) -> list[Choice]:
        """Return recipients as the field displays them, with local users' current names."""
        names = [self._user_name(each.address) for each in entries]
        people = await self._cloud.people.get_many(names)
        choices = []
        for each, name in zip(entries, names, strict=True):
            person, address = people[name], each.address
            if each not in problems and "@" not in address:
                address += f"@{self._context.cluster.domain}"
            if not person.full_name:
                person = replace(person, full_name=each.name)
            choices.append(_choice(address, person, problems.get(each, "")))
        return choices

    async def _problems(
        self, user: str, entries: Sequence[NamedAddress]
    ) -> dict[NamedAddress, str]:
        """Return the recipients that cannot receive the user's mail, with the reasons."""
        problems: dict[NamedAddress, str] = {}
        found: dict[NamedAddress, Address] = {}
        for each in entries:
            try:
                found[each] = _complete(each, self._context.cluster.domain)[1]
            except InvalidMessage as error:
                problems[each] = sentence(error)
        local_addresses = self._cloud.mail.addresses
        local = [each for each in found if local_addresses.is_local(found[each])]
        known: Resolved = {}
        destinations = await gather_limited(
            _RESOLVED_AT_ONCE,
            (local_addresses.route(found[each], known) for each in local),
        )
        for each, destination in zip(local, destinations, strict=True):
            if not destination.is_active:
                problems[each] = sentence(UnknownRecipients([str(found[each])]))
            elif destination.has_list_that_is_off:
                problems[each] = sentence(ListsAreOff(str(found[each])))
            elif not destination.admits(Author(user)):
                problems[each] = sentence(MembersOnly([str(found[each])]))
        domains = sorted({found[each].domain for each in found if each not in local})[:_MAX_LOOKUPS]
        if (dns := self._context.dns) is not None:
            accepting = await gather(_accepts_mail(dns, each) for each in domains)
            for domain, accepts in zip(domains, accepting, strict=True):
                for each in (x for x in found if not accepts and found[x].domain == domain):
                    problems[each] = tr(
                        "{domain} does not receive mail. Check the address.", domain=domain
                    )
        return problems


def _choice(address: str, person: Person, problem: str = "") -> Choice:
    return Choice(as_typed([NamedAddress(person.full_name, address)]), address, person, problem)


def _contact_choice(found: Suggested) -> Choice:
    members = [_choice(x, Person(x, "" if name == x else name)) for name, x in found.addresses]
    if not found.is_group:
        return members[0]
    members = list({each.detail.lower(): each for each in members}.values())
    count = translate(trn("{count} contact", "{count} contacts", len(members)))
    value = ", ".join(each.value for each in members)
    return Choice(value, count, Person("", found.label, is_group=True), members=members)


def _sentences(questions: Sequence[str]) -> list[str]:
    return [sentence(InvalidMessage(each)) for each in questions[:_MAX_PROBLEMS]]


async def _accepts_mail(dns: DnsClient, domain: str) -> bool:
    """Return whether a domain has mail servers (RFC 5321, 5.1; RFC 7505); True if DNS doesn't respond."""
    if domain.startswith("["):
        return True  # an IP address
    try:
        servers = await dns.mail_servers(domain)
        if servers:
            return any(host.strip(".") for _, host in servers)
        return bool(await dns.ipv4_addresses(domain) or await dns.ipv6_addresses(domain))
    except LookupFailed:
        return True


async def _read_field(
    context: WebContext, text: str, limits: FieldLimits = _RECIPIENTS
) -> tuple[Sequence[NamedAddress], list[str]]:
    """Parse a recipient field. Return the recipients, and the problem that the user must correct first."""
    if not text:
        return (), []
    typed = await context.environment.run_in_thread(read_typed, text, limits.size_bytes)
    words = list({each.word for each in typed.questions if each.word})
    if max(len(typed.entries), len(words) // 4) > limits.entries:
        return (), [limits.refusal]

    async def is_local(word: str) -> bool:
        if len(word) > _MAX_NAME_CHARS:
            return False
        return bool(await context.cloud.accounts.get(word) or await find_name(context.table, word))

    local = dict(zip(words, await gather(map(is_local, words)), strict=True))
    asked = [each for each in typed.questions if not each.word or local[each.word] == each.is_local]
    return typed.entries, list(dict.fromkeys(each.text for each in asked))


async def read_recipients(
    context: WebContext, *typed: Sequence[str], limits: FieldLimits = _RECIPIENTS
) -> Recipients:
    """Return the recipients of a message, each in the first field that has it. Raises InvalidMessage.

    `typed` are the texts of To, Cc and Bcc. `limits` apply to each.
    """
    addresses: dict[str, Address] = {}
    fields: list[tuple[NamedAddress, ...]] = []
    for texts in typed:
        entries: list[NamedAddress] = []
        for text in texts:
            found, problems = await _read_field(context, text, limits)
            if problems:
                raise InvalidMessage(problems[0])
            entries += found
        field = []
        for each in entries:
            shown, address = _complete(each, context.cluster.domain)
            if (key := comparable(shown.address)) not in addresses:
                addresses[key] = address
                field.append(shown)
        fields.append(tuple(field))
    if not addresses:
        raise InvalidMessage(tr("enter at least one recipient"))
    to, cc, bcc = fields
    return Recipients(to, cc, bcc, tuple(addresses.values()))


async def draft_recipients(context: WebContext, text: str) -> tuple[NamedAddress, ...]:
    """Parse a recipient field for a draft. Text that cannot be parsed yet is kept as a name without address.

    Raises InvalidMessage if the text is too long for that.
    """
    entries, problems = await _read_field(context, text)
    if len(text.encode()) > MAX_TYPED_BYTES:
        raise InvalidMessage(problems[0])
    try:
        for each in entries:
            _complete(each, context.cluster.domain)
    except InvalidMessage as error:
        problems.append(str(error))
    if problems:
        return (NamedAddress(text, ""),)
    # In a header, a username cannot have a name.
    return tuple(
        each if "@" in each.address else NamedAddress("", each.address) for each in entries
    )


def _complete(recipient: NamedAddress, domain: str) -> tuple[NamedAddress, Address]:
    """Return a recipient for the header and for the envelope. Raises InvalidMessage.

    A name without @ is a local user.
    """
    text = recipient.address
    try:
        address = parse_address(text if "@" in text else f"{text}@{domain}")
        # Checked again, because IDNA makes a domain longer.
        address = parse_address(str(Address(address.local, ascii_domain(address.domain))))
    except BadAddress as error:
        raise InvalidMessage(
            tr("“{text}” is not an email address: {error}", text=text[:100], error=error)
        ) from error
    return NamedAddress(recipient.name, str(address)), address
