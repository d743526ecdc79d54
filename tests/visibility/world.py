"""A cloud in this process, its model, and the clients of the actors."""

from __future__ import annotations

import re
from collections import defaultdict
from email import message_from_bytes, policy
from itertools import count
from random import Random

from penncloud.services.base.rights import SYSTEM
from penncloud.web.core.request import SESSION_COOKIE
from tests.rights.servers import Servers, Snapshot
from tests.rights.table import SCOPES
from tests.rights.ways import Login
from tests.rights.world import PASSWORD, log_in
from tests.visibility.client import Client
from tests.visibility.model import GUEST, VISITOR, Model

# Searching for the prefix finds every text.
PREFIX = "zqmark"
USERS = ("ann", "bob", "ken")
# `TEAM` has a folder, a mailbox, a channel and a calendar. `ARCHIVED_LIST` has a mailbox.
TEAM, ARCHIVED_LIST, LIST = "lab", "choir", "club"
MANAGER = "ann"
OUTSIDERS = ("olga@outside.test", "otto@elsewhere.test")
SUBSCRIBER = "sue@subscriber.test"

_USER_SCOPES = sorted(set(SCOPES) - {"admin"})
_JOB_DELAY_S = 12
_MAX_MAIL_BYTES = 1_000_000


class Impossible(Exception):
    """An action has found nothing to act on. It has changed nothing."""


def require(condition) -> None:
    if not condition:
        raise Impossible


class World:
    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.model = Model()
        self.servers = Servers(Snapshot({}))
        self.log: list[str] = []
        self.clients: dict[str, Client] = {}
        self.outgoing: dict[str, list[str]] = defaultdict(list)  # mail by outside address
        self.imported: set[str] = set()  # addresses
        self.links: list[str] = []  # the tokens of all links to files, also of revoked ones
        self._numbers = count(1)
        self._queued: set[str] = set()
        self._add_users()
        self._add_groups()
        self._add_guest()
        self.clients[VISITOR] = self.new_browser(VISITOR)

    def mark(self) -> str:
        return f"{PREFIX}{next(self._numbers):03}x"

    def pick(self, choices):
        """Choose one. Sets are sorted first, so that a seed means the same in every process."""
        ordered = sorted(choices) if isinstance(choices, set) else list(choices)
        require(ordered)
        return self.random.choice(ordered)

    def sometimes(self, probability: float = 0.5) -> bool:
        return self.random.random() < probability

    @property
    def active_users(self) -> set[str]:
        """The users who can act now."""
        people = self.model.people
        return (people.users & self.clients.keys()) - people.disabled

    def user(self, among=None) -> Client:
        """Choose one of the active users."""
        users = self.active_users
        return self.clients[self.pick(users if among is None else users & among)]

    def recipient(self, *excluded: str) -> str:
        """Choose a principal with whom to share."""
        return self.pick({*self.active_users, TEAM, LIST, GUEST} - set(excluded))

    def new_browser(self, actor: str) -> Client:
        client = Client(actor, Login(), self.servers, self.log)
        page = client.ask("GET /login")
        client.login.cookies.update(re.findall(r"(?i)set-cookie: ([^=]+)=([^;]*)", page.head))
        client.login.csrf = page.find('name="csrf" content="([^"]*)"')
        return client

    def log_in(self, actor: str, username: str) -> None:
        login = log_in(self.servers, username, _USER_SCOPES, f"device-{len(self.log)}")
        self.clients[actor] = Client(actor, login, self.servers, self.log)

    def settle(self) -> None:
        """Do the work of the job runners and mail servers. A job can send mail, and mail can start one."""
        for _ in range(2):
            self.servers.wait(self._process_mail())
            self.servers.clock.advance(_JOB_DELAY_S)
            self.servers.run_jobs()
        self.servers.wait(self._process_mail())
        self.servers.table.calls.clear()

    async def _process_mail(self) -> None:
        """Process the submissions. Mail for other servers is read, and stays in the queue."""
        mail = self.servers.cloud.mail
        for item in [each async for each in mail.queue.all() if not each.domain]:
            await mail.outbox.process(await mail.queue.claim_unsent(item.id))
        async for item in mail.queue.all():
            if item.domain and item.id not in self._queued:
                self._queued.add(item.id)
                text = decode_mail(await mail.bodies.read_all(item.message_id, _MAX_MAIL_BYTES))
                for recipient in item.recipients:
                    self.outgoing[recipient.address].append(text)

    def _add_users(self) -> None:
        servers = self.servers
        servers.wait(servers.cloud.accounts.create("admin", PASSWORD, reserved_names=True))
        self.admin = Client("admin", log_in(servers, "admin", SCOPES), servers, self.log)
        for user in USERS:
            self.admin.do("POST /api/v1/users", {"name": user, "password": PASSWORD})
            self.model.people.users.add(user)
            self.log_in(user, user)

    def _add_groups(self) -> None:
        settings = {
            TEAM: ("folder", "mailbox", "channel", "calendar"),
            ARCHIVED_LIST: ("mailing_list", "mailbox"),
            LIST: ("mailing_list",),
        }
        for group, parts in settings.items():
            members = [MANAGER, self.pick(set(USERS) - {MANAGER})]
            self.admin.do("POST /api/v1/groups", {"name": group, "members": members})
            turned_on = dict.fromkeys(parts, True)
            self.admin.do(f"PATCH /api/v1/groups/{group}", {"managers": [MANAGER], **turned_on})
            self.model.people.groups[group] = set(members)
        self.model.mail.shared_mailboxes = {TEAM, ARCHIVED_LIST}
        for group in (ARCHIVED_LIST, LIST):
            path = f"/api/v1/account/groups/{group}/list"
            self.clients[MANAGER].do(f"PATCH {path}", {"posters": "anybody"})
            self.clients[MANAGER].do(f"POST {path}/subscribers", {"text": SUBSCRIBER})
            self.model.mail.subscribers[group] = {SUBSCRIBER}

    def _add_guest(self) -> None:
        cloud, wait = self.servers.cloud, self.servers.wait
        self.admin.do("POST /admin/guests/mode", guests="users")
        client = self.clients[GUEST] = self.new_browser(GUEST)
        client.login.user = wait(cloud.guests.invite(SYSTEM, GUEST)).name
        session = wait(cloud.sessions.start_guest(client.login.user, []))
        client.login.cookies[SESSION_COOKIE] = session.cookie
        client.login.csrf = session.csrf

    def username(self, principal: str) -> str:
        return self.clients[GUEST].login.user if principal == GUEST else principal


def address_of(principal: str) -> str:
    return principal if "@" in principal else f"{principal}@penncloud"


def decode_mail(data: bytes) -> str:
    """Return the headers and texts of all parts of a message."""
    texts = []
    for part in message_from_bytes(data, policy=policy.compat32).walk():
        texts += [f"{name}: {value}" for name, value in part.items()]
        texts.append((part.get_payload(decode=True) or b"").decode(errors="replace"))
    return "\n".join(texts)
