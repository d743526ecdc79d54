"""Who may see which marker, after the manual in docs/using. This module knows nothing of the product.

An *actor* is a user, the guest, the visitor, or somebody with an outside address. A *principal* is an actor
or a group. The visitor knows every public link that has ever been created. `id` and `url` are what the
cloud calls a thing; no rule reads them.
"""

from __future__ import annotations

from collections import defaultdict

from attrs import Factory, define

GUEST, VISITOR = "gina@outside.test", "visitor"


@define
class People:
    users: set[str] = Factory(set)
    groups: dict[str, set[str]] = Factory(dict)
    disabled: set[str] = Factory(set)
    guest_groups: set[str] = Factory(set)  # those that the guest is a member of
    without_address_book: set[str] = Factory(set)  # groups

    def members(self, *principals: str) -> set[str]:
        """Return the actors behind some principals. Of a group, these are only the users."""
        return {actor for each in principals for actor in self.groups.get(each, {each})}

    def with_guest(self, *principals: str) -> set[str]:
        """Like `members`, for what the guest of a group gets, too."""
        has_guest = not self.guest_groups.isdisjoint(principals)
        return self.members(*principals) | ({GUEST} if has_guest else set())


@define(eq=False)
class Thing:
    people: People

    def shows(self, actor: str) -> set[str]:
        """Return the markers that an actor must be able to find."""
        return set()

    def may_show(self, actor: str) -> set[str]:
        """Return further markers that are no secret from an actor, such as those in their trash."""
        return set()


@define(eq=False)
class Grant:
    """A share with a principal, or a public link, which is a share with the visitor."""

    principal: str
    maker: str
    name: str  # of the node, when it was shared
    id: str = ""


@define(eq=False)
class Node(Thing):
    """A file or a folder. Only a top-level node has a `root`, which is its owner."""

    name: str
    suffix: str = ""  # none for a folder
    parent: Node | None = None
    root: str = ""
    content: set[str] = Factory(set)
    comments: set[str] = Factory(set)
    grants: list[Grant] = Factory(list)
    is_deleted: bool = False
    # Replaced contents and names, with the principals who had access to them.
    past: dict[str, set[str]] = Factory(dict)
    former_names: set[str] = Factory(set)
    id: str = ""

    @property
    def lineage(self) -> list[Node]:
        return [*(self.parent.lineage if self.parent else []), self]

    @property
    def owner(self) -> str:
        return self.lineage[0].root

    @property
    def is_in_trash(self) -> bool:
        return any(each.is_deleted for each in self.lineage)

    @property
    def all_grants(self) -> list[Grant]:
        return [grant for each in self.lineage for grant in each.grants]

    @property
    def principals(self) -> set[str]:
        return {self.owner} | {each.principal for each in self.all_grants}

    def reached_by(self, grant: Grant) -> set[str]:
        if self.is_in_trash or self.owner in self.people.disabled:
            return set()
        has_left = grant.maker not in self.people.members(self.owner)
        if grant.principal == VISITOR:
            return set() if has_left or grant.maker in self.people.disabled else {VISITOR}
        return self.people.with_guest(grant.principal) - ({grant.maker} if has_left else set())

    @property
    def readers(self) -> set[str]:
        if self.is_in_trash:
            return set()
        return self.people.with_guest(self.owner).union(*map(self.reached_by, self.all_grants))

    def shows(self, actor):
        if actor not in self.readers:
            return set()
        # A share keeps the name under which its recipients have got it.
        knows_former_name = any(
            x.name != self.name and actor in self.reached_by(x) for x in self.grants
        )
        return self.content if knows_former_name else {self.name, *self.content}

    def may_show(self, actor):
        past = {x for x, had in self.past.items() if actor in self.people.with_guest(*had)}
        if actor in self.people.members(self.owner):
            return {self.name, *self.content, *self.comments, *past}
        if actor not in self.readers:
            return set()
        return {self.name} if actor == VISITOR else {self.name, *self.comments, *past}


@define(eq=False)
class Activity(Thing):
    """The names of what has left a folder, and the principals who had access to it at that time."""

    names: set[str]
    principals: set[str]

    def may_show(self, actor):
        return self.names if actor in self.people.with_guest(*self.principals) else set()


@define(eq=False)
class Calendar(Thing):
    owner: str
    rights: dict[str, str] = Factory(dict)  # "busy", "read" or "write", by principal
    urls: list[str] = Factory(list)

    def holders(self, *rights: str) -> set[str]:
        shared = {principal for principal, right in self.rights.items() if right in rights}
        if self.owner in self.people.disabled:
            shared = set()
        return self.people.with_guest(self.owner, *shared)

    @property
    def readers(self) -> set[str]:
        return self.holders("read", "write")


@define(eq=False)
class Event(Thing):
    calendar: Calendar
    author: str
    title: str
    details: set[str] = Factory(set)
    is_private: bool = False
    is_deleted: bool = False
    is_meeting: bool = False
    copies: list[Calendar] = Factory(list)  # of the users who are invited
    outsiders: set[str] = Factory(set)
    past: set[str] = Factory(set)
    id: str = ""

    def readers_in(self, calendar: Calendar) -> set[str]:
        if not self.is_private:
            return calendar.readers
        return calendar.readers & {self.author if calendar is self.calendar else calendar.owner}

    @property
    def readers(self) -> set[str]:
        return set().union(*map(self.readers_in, [self.calendar, *self.copies]))

    def shows(self, actor):
        is_shown = actor in self.readers and not self.is_deleted
        return {self.title, *self.details} if is_shown else set()

    def may_show(self, actor):
        """Attendees keep a canceled meeting, and notifications keep a former title."""
        keepers = self.readers - {VISITOR}
        if self.is_deleted:
            editors = self.readers_in(self.calendar) & self.calendar.holders("write")
            keepers = editors.union(*map(self.readers_in, self.copies))
        return {self.title, *self.details, *self.past} if actor in keepers else set()


@define(eq=False)
class Task(Thing):
    calendar: Calendar
    author: str
    title: str
    is_private: bool = False
    id: str = ""

    def shows(self, actor):
        readers = self.calendar.readers - {VISITOR}
        if self.is_private:
            readers &= {self.author}
        return {self.title} if actor in readers else set()


@define(eq=False)
class Channel(Thing):
    """A channel or a direct conversation. `messages` has the markers of each message by its id."""

    principals: set[str]
    manager: str = ""
    is_public: bool = False
    topic: set[str] = Factory(set)
    messages: dict[str, set[str]] = Factory(dict)
    authors: dict[str, str] = Factory(dict)
    id: str = ""

    @property
    def members(self) -> set[str]:
        return self.people.with_guest(*self.principals)

    @property
    def readers(self) -> set[str]:
        return self.people.users if self.is_public else self.members

    def shows(self, actor):
        return self.topic.union(*self.messages.values()) if actor in self.readers else set()


@define(eq=False)
class ChannelDocument(Thing):
    """Those who read a public channel without joining it have no access."""

    channel: Channel
    text: str
    id: str = ""

    def shows(self, actor):
        return {self.text} if actor in self.channel.members else set()


@define(eq=False)
class Contact(Thing):
    owner: str
    name: str
    is_deleted: bool = False
    id: str = ""

    def shows(self, actor):
        return set() if self.is_deleted else self.may_show(actor)

    def may_show(self, actor):
        is_off = self.owner in self.people.without_address_book
        return {self.name} if actor in self.people.members(self.owner) and not is_off else set()


@define(eq=False)
class MeetingNotes(Thing):
    """The notes of a meeting in a user's calendar, to which the guest is invited by address."""

    calendar: Calendar
    text: str = ""
    is_given: bool = False
    id: str = ""
    url: str = ""  # of the event

    def shows(self, actor):
        if actor == self.calendar.owner:
            return {self.text}
        if self.calendar.owner in self.people.disabled:
            return set()
        has_access = self.is_given if actor == GUEST else actor in self.calendar.holders("write")
        return {self.text} if has_access else set()


@define(eq=False)
class Form(Thing):
    owner: str
    title: str
    is_public: bool
    maker: str
    responses: dict[str, str] = Factory(dict)  # the respondent of each marker
    id: str = ""
    url: str = ""

    @property
    def respondents(self) -> set[str]:
        if self.owner in self.people.disabled:
            return set()
        has_maker = self.maker in self.people.members(self.owner) - self.people.disabled
        return self.people.users | ({GUEST, VISITOR} if self.is_public and has_maker else set())

    def shows(self, actor):
        if actor in self.people.members(self.owner):
            return {self.title, *self.responses}
        return {self.title} if actor in self.respondents else set()

    def may_show(self, actor):
        own = {marker for marker, by in self.responses.items() if by == actor != VISITOR}
        return own | {self.title} if own else set()


@define(eq=False)
class BookingPage(Thing):
    owner: str
    title: str
    has_link: bool = True
    id: str = ""
    url: str = ""

    @property
    def is_open(self) -> bool:
        return self.has_link and self.owner not in self.people.disabled

    def shows(self, actor):
        return {self.title} if actor == self.owner or self.is_open else set()


@define(eq=False)
class Booking(Thing):
    """The event has the title of its page. A public calendar must not show who has booked."""

    calendar: Calendar
    title: str
    name: str

    def may_show(self, actor):
        if actor not in self.calendar.readers:
            return set()
        return {self.title} if actor == VISITOR else {self.title, self.name}


@define
class Message:
    """A mail as its readers see it. Addresses of this cloud are the names of principals."""

    subject: str
    markers: set[str]  # with those that it quotes
    sender: str
    visible_recipients: set[str]


@define
class Mail:
    """The mailboxes of users, groups and outside addresses. A mail cannot be taken back."""

    people: People
    shared_mailboxes: set[str] = Factory(set)
    subscribers: dict[str, set[str]] = Factory(dict)  # by mailing list
    forwards: dict[str, str] = Factory(dict)
    messages: dict[str, list[Message]] = Factory(lambda: defaultdict(list))
    quotable: dict[str, set[str]] = Factory(lambda: defaultdict(set))

    def mailboxes_behind(self, address: str) -> set[str]:
        members = self.people.members(address) - self.people.disabled
        if address in self.subscribers:
            direct = members | self.subscribers[address] | ({address} & self.shared_mailboxes)
        elif address in self.people.groups and address not in self.shared_mailboxes:
            direct = members
        else:
            direct = {address}
        if address in self.people.guest_groups:
            direct = direct | {GUEST}
        forwarders = (direct & self.forwards.keys()) - self.people.disabled
        return direct | {self.forwards[each] for each in forwarders}

    def send(self, message: Message, bcc=()) -> None:
        self.messages[message.sender].append(message)
        self.deliver(message, {*message.visible_recipients, *bcc})

    def deliver(self, message: Message, recipients: set[str]) -> None:
        for mailbox in set().union(*map(self.mailboxes_behind, recipients)):
            self.messages[mailbox].append(message)

    def notify(self, address: str, markers: set[str]) -> None:
        """Deliver a mail that the cloud has written."""
        self.deliver(Message("", markers, "", {address}), {address})

    def allow(self, address: str, markers: set[str]) -> None:
        """Let mail to an address contain markers."""
        for mailbox in self.mailboxes_behind(address):
            self.quotable[mailbox] |= markers

    def mailboxes_of(self, actor: str) -> list[str]:
        groups = [each for each in self.shared_mailboxes if actor in self.people.groups[each]]
        return [actor, *sorted(groups)]

    def shows(self, actor: str) -> set[str]:
        messages = [each for box in self.mailboxes_of(actor) for each in self.messages[box]]
        return set().union(*(each.markers for each in messages))

    def allows(self, actor: str) -> set[str]:
        return self.shows(actor).union(*(self.quotable[x] for x in self.mailboxes_of(actor)))


@define
class Model:
    people: People = Factory(People)
    mail: Mail = Factory(lambda self: Mail(self.people), takes_self=True)
    things: list[Thing] = Factory(list)

    def add(self, kind, *arguments, **facts):
        self.things.append(kind(self.people, *arguments, **facts))
        return self.things[-1]

    def all(self, kind) -> list:
        return [each for each in self.things if isinstance(each, kind)]

    def shows(self, kind, actor: str) -> set[str]:
        return set().union(*(each.shows(actor) for each in self.all(kind)))

    def allows(self, actor: str) -> set[str]:
        """Return all markers that an actor may see now, outside of mail."""
        return set().union(*(each.shows(actor) | each.may_show(actor) for each in self.things))

    def allow_notices(self) -> None:
        """Let the cloud's own mail, such as that about a share, quote what its recipient sees now."""
        for actor in self.people.users | {GUEST}:
            self.mail.allow(actor, self.allows(actor))
