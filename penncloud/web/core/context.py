"""Services, page templates and navigation, shared by all features of the web application."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from functools import cache, lru_cache, partial
from importlib.resources import files
from typing import Any, Final

import msgspec
from attrs import define, field, frozen
from jinja2 import Environment as Templates
from jinja2 import FunctionLoader, StrictUndefined
from markupsafe import Markup
from prometheus_client import CollectorRegistry

from penncloud.platform.config import Cluster, Http
from penncloud.platform.dns import DnsClient
from penncloud.platform.environment import Environment
from penncloud.platform.sizes import size_text
from penncloud.services.base.addresses import NamedAddress, comparable, parse_address_list
from penncloud.services.base.audit import AuditLog
from penncloud.services.cluster.admin import ServerControl
from penncloud.services.cluster.cell_browser import RawCells
from penncloud.services.files import Files
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.authentication import Authenticator
from penncloud.services.identity.quotas import Quotas
from penncloud.services.identity.sessions import Sessions
from penncloud.services.mail.bodies import Bodies
from penncloud.services.mail.folders import Folder
from penncloud.services.mail.local_delivery import LocalDelivery
from penncloud.services.mail.mailbox_cells import Entry
from penncloud.services.mail.notices import Notices
from penncloud.services.mail.outbox import Outbox
from penncloud.services.mail.queue import Queue
from penncloud.services.previews.renderer import Renderer
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.table import Table
from penncloud.web.core.events import Events
from penncloud.web.core.request import WebRequest

# Rows of mail lists that are kept, because the same page is often shown again. A row has about 1 kB.
_CACHED_ROWS: Final = 4000


@frozen
class NavigationEntry:
    """Entry of the navigation bar."""

    label: str
    path: str
    icon: str  # name of a symbol in templates/icons.html
    admin_only: bool = False


@define
class Navigation:
    """Entries of the navigation bar, in the order of the features."""

    entries: list[NavigationEntry] = field(factory=list)

    def add(self, label: str, path: str, *, icon: str, admin_only: bool = False) -> None:
        self.entries.append(NavigationEntry(label, path, icon, admin_only))

    def visible(self, is_admin: bool) -> list[NavigationEntry]:
        return [entry for entry in self.entries if is_admin or not entry.admin_only]


def person(sender: str, is_external: bool = False, *, domain: str) -> str:
    """Return the name in "Name <address>". Without a name, return the username or the address.

    `is_external`: another server has sent the message, so it may not be from a user of this domain.
    """
    name = sender.rpartition(" <")[0]
    if name.startswith('"'):
        name = re.sub(r"\\(.)", r"\1", name[1:].removesuffix('"'))
    address = sender.strip("<>")
    return name or (address if is_external else address.removesuffix(f"@{domain}"))


def folder_name(folder: Folder) -> str:
    """Return the name of a mail folder to show. IMAP calls the inbox INBOX."""
    return "Inbox" if folder.role == "inbox" else folder.name


def people(addresses: str, *, domain: str) -> str:
    """Return the names in an address list, separated by commas."""
    return ", ".join(person(str(each), domain=domain) for each in parse_address_list(addresses))


def claimed_local_sender(
    entry: Entry, senders: Sequence[NamedAddress] = (), *, domains: Sequence[str]
) -> str:
    """Return the address of a local user that another mail server claims as the sender, or "".

    `senders` are those of the message, if they are known; the entry has only the first one.
    """
    if not entry.is_external:
        return ""
    claimed = (each.address or each.name for each in senders or parse_address_list(entry.sender, 1))
    endings = tuple(comparable(f"@{each}") for each in domains)
    return next((text for text in claimed if comparable(text.rstrip(".")).endswith(endings)), "")


def initials(name: str) -> str:
    """Return the text of an avatar: "AL" for "Ada Lovelace", "a" for "ada"."""
    words = [word for word in re.split(r"[\s.@_-]+", name.partition("@")[0]) if word[:1].isalnum()]
    return "".join(word[0] for word in [*words[:1], *words[1:][-1:]]) or "?"


def tone(name: str) -> int:
    """Return the number of an avatar's colour. `js/avatar.js` has the same rule."""
    return sum(map(ord, name)) % 8


def iso_time(unix_s: float) -> str:
    """Return a time for `<time datetime>`. Scripts show it in the local time zone."""
    return datetime.fromtimestamp(unix_s, UTC).isoformat(timespec="seconds")


def day_text(unix_s: float) -> str:
    """Return a date as YYYY-MM-DD."""
    return datetime.fromtimestamp(unix_s, UTC).date().isoformat()


def time_text(unix_s: float) -> str:
    """Return a time for browsers without scripts."""
    return datetime.fromtimestamp(unix_s, UTC).strftime("%Y-%m-%d %H:%M UTC")


def _read_template(name: str) -> str | None:
    """Return `PACKAGE/templates/FILE` for the name PACKAGE/FILE. A name without a package is in `core`."""
    package, _, file = name.rpartition("/")
    path = files("penncloud.web") / (package or "core") / "templates" / file
    return path.read_text("utf-8") if path.is_file() else None


@define
class WebContext:
    """Services, configuration and page templates for all features. `templates` escapes all values."""

    environment: Environment
    table: Table
    raw: RawCells
    directory: ServerDirectory
    control: ServerControl
    accounts: Accounts
    sessions: Sessions
    cluster: Cluster
    config: Http
    registry: CollectorRegistry
    events: Events
    authenticator: Authenticator
    static_url: Callable[[str], str]
    dns: DnsClient | None = None
    navigation: Navigation = field(factory=Navigation)
    audit: AuditLog = field(init=False)
    quotas: Quotas = field(init=False)
    files: Files = field(init=False)
    renderer: Renderer = field(init=False)
    local_delivery: LocalDelivery = field(init=False)
    mail_queue: Queue = field(init=False)
    notices: Notices = field(init=False)
    templates: Templates = field(init=False)

    def __attrs_post_init__(self) -> None:
        self.audit = AuditLog(self.table, self.environment)
        self.quotas = Quotas(self.table, self.cluster.quota_bytes)
        self.files = Files(self.table, self.environment, self.quotas)
        self.renderer = Renderer(self.environment.reactor)
        self.local_delivery = LocalDelivery(
            self.table,
            Bodies(self.table, self.environment),
            self.environment,
            self.accounts,
            self.cluster.domain,
            self.quotas,
            self.cluster.other_domains,
        )
        # Queue items that an earlier run of this frontend has not completed are taken over by mail servers.
        incarnation = int(self.environment.now() * 1000)
        self.mail_queue = Queue(self.table, self.environment, self.config.id, incarnation)
        delivery = self.local_delivery
        outbox = Outbox(self.environment, delivery.bodies, delivery, self.mail_queue)
        self.notices = Notices(self.environment, outbox, self.cluster.domain)
        self.templates = Templates(
            loader=FunctionLoader(_read_template),
            autoescape=True,
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
            auto_reload=False,
        )
        self.templates.filters.update(
            static_url=self.static_url,
            size=size_text,
            iso=iso_time,
            time=time_text,
            day=day_text,
            person=partial(person, domain=self.cluster.domain),
            people=partial(people, domain=self.cluster.domain),
            claimed_local_sender=partial(claimed_local_sender, domains=self.cluster.domains),
            folder_name=folder_name,
            json=lambda value: msgspec.json.encode(value).decode(),
            initials=initials,
            tone=tone,
        )
        icons: Any = self.templates.get_template("icons.html").module
        icons.icon = cache(icons.icon)
        template: Any = self.templates.get_template("mail/row.html").module
        row = lru_cache(_CACHED_ROWS)(template.message_row)
        self.templates.globals["message_rows"] = lambda messages: Markup(
            "\n".join(map(row, messages))
        )

    def page(self, request: WebRequest, template: str, **values: Any) -> bytes:
        """Render a template of `templates/` as the response to `request`.

        Besides `values`, templates can use `session` (or none), `csrf`, `path`,
        `navigation`, `lb_url`, `is_redirected` and `domain`.
        """
        session = request.session
        common: dict[str, Any] = {
            "session": session,
            "csrf": request.csrf,
            "path": request.path.decode("utf-8", "replace"),
            "navigation": self.navigation.visible(session.is_admin) if session else [],
            "lb_url": self.config.lb_url,
            # If False, the load balancer has the same address as the page.
            "is_redirected": not request.is_proxied,
            "domain": self.cluster.domain,
        }
        request.setHeader(b"content-type", b"text/html; charset=utf-8")
        return self.templates.get_template(template).render(common | values).encode()
