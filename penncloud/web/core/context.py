"""The shared context of all pages: services, configuration, templates, navigation and link previews."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from typing import Any, Final
from urllib.parse import SplitResult

from attrs import define, field, frozen
from jinja2 import Environment as Templates
from markupsafe import Markup
from prometheus_client import CollectorRegistry

from penncloud.platform.config import Cluster, Http
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import reader_locale
from penncloud.platform.i18n.catalogues import ENGLISH, catalogue_of
from penncloud.platform.releases import own_release
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.concurrency import gather
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.admin import Administration
from penncloud.services.cluster.cell_browser import CellBrowser
from penncloud.services.previews.renderer import Renderer
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.table import Table
from penncloud.web.core.compiled_templates import CompiledTemplates
from penncloud.web.core.endpoints import Endpoint
from penncloud.web.core.events import Events
from penncloud.web.core.gates import Gate, Gates
from penncloud.web.core.help_links import help_url, role_of
from penncloud.web.core.home_cards import HomeCards
from penncloud.web.core.languages import locale_of, note_browser
from penncloud.web.core.offline import OfflineSources
from penncloud.web.core.rendering import create_templates, in_language
from penncloud.web.core.request import WebRequest
from penncloud.web.core.settings import Entry, SettingsSection, SettingsSections
from penncloud.web.core.undo_deletion import trashed_id

# Pieces that `long_page` renders in one step. Jinja yields about two for each row of a table.
_PIECES_PER_STEP: Final = 16


@frozen
class LinkPreview:
    icon: str  # name of a symbol in templates/icons.html
    title: str
    detail: str = ""  # one line, with times in the reader's zone
    image_url: str = ""


Describer = Callable[[WebRequest, SplitResult], Awaitable[LinkPreview | None]]


@define(eq=False)
class LinkPreviews:
    """A registry of link preview functions by path prefix, so features can preview each other's links."""

    _gates: Gates
    _describers: dict[str, tuple[Describer, Gate]] = field(factory=dict)

    def add(self, prefix: str, describe: Describer) -> None:
        """Register the function that previews links with a path prefix.

        `describe` must check the rights of the request's user, and return None or raise if they are missing.
        """
        self._describers[prefix] = describe, self._gates.current

    async def describe(self, request: WebRequest, url: SplitResult) -> LinkPreview | None:
        """Return the preview of a link, or None if the URL is unknown or the user may not see it."""
        for prefix, (describe, gate) in self._describers.items():
            if url.path.startswith(prefix) and gate.is_open:
                try:
                    return await describe(request, url)
                except PennCloudError:
                    return None
        return None


@frozen
class NavigationEntry:
    """Entry of the navigation bar."""

    label: str
    path: str
    icon: str  # name of a symbol in templates/icons.html
    gate: Gate
    admin_only: bool = False
    guests: bool = False


@define(eq=False)
class Navigation:
    """Entries of the navigation bar, in the order of the features."""

    _icons: Collection[str]
    _gates: Gates
    entries: list[NavigationEntry] = field(factory=list)

    def add(
        self, label: str, path: str, *, icon: str, admin_only: bool = False, guests: bool = False
    ) -> None:
        """Add a navigation entry. Raises ValueError for an unknown icon, which would break every page."""
        if icon not in self._icons:
            known = ", ".join(sorted(self._icons))
            raise ValueError(f"{label}: there is no icon “{icon}”; icons.html has {known}")
        self.entries.append(
            NavigationEntry(
                label=label,
                path=path,
                icon=icon,
                gate=self._gates.current,
                admin_only=admin_only,
                guests=guests,
            )
        )

    def visible(self, is_admin: bool, is_guest: bool = False) -> list[NavigationEntry]:
        entries = [entry for entry in self.entries if entry.gate.is_open]
        if is_guest:
            return [entry for entry in entries if entry.guests]
        return [entry for entry in entries if is_admin or not entry.admin_only]

    def section(self, path: str) -> str:
        """Return the path of the entry to which a page belongs, "/" for the home page, or ""."""
        for entry in self.entries:
            if f"{path}/".startswith(f"{entry.path}/"):
                return entry.path
        return "/" if path == "/" else ""


@define
class WebContext:
    """The services, configuration and templates that all routes of a web frontend share.

    `dns` checks the addresses of outgoing mail.
    """

    cloud: Cloud
    cells: CellBrowser
    directory: ServerDirectory
    administration: Administration
    config: Http
    events: Events
    gates: Gates
    static_url: Callable[[str], str]
    static_version: str
    join_statics: Callable[[bytes], bytes]
    renderer: Renderer
    registry: CollectorRegistry
    dns: DnsClient | None = None
    navigation: Navigation = field(init=False)
    endpoints: list[Endpoint] = field(factory=list)  # of the JSON API
    offline: OfflineSources = field(init=False)
    link_previews: LinkPreviews = field(init=False)
    home_cards: HomeCards = field(init=False)
    settings_sections: SettingsSections = field(init=False)
    _templates: dict[str, Templates] = field(init=False)

    def __attrs_post_init__(self) -> None:
        compiled = None
        if (log := self.cloud.environment.shared_log) is not None:
            compiled = CompiledTemplates(log, f"{own_release().name} {self.static_version}")
        self._templates = {
            ENGLISH: create_templates(
                self.static_url, self.cloud.parts, self.cloud.renamed, compiled
            )
        }
        self._templates[ENGLISH].globals["static_version"] = self.static_version
        self._templates[ENGLISH].globals["random_id"] = lambda: self.environment.entropy(16).hex()
        icons: Any = self.templates.get_template("icons.html").module
        self.navigation = Navigation(icons.shapes, self.gates)
        self.offline = OfflineSources(self.gates)
        self.link_previews = LinkPreviews(self.gates)
        self.home_cards = HomeCards(self.gates)
        self.settings_sections = SettingsSections(self.gates)

    @property
    def templates(self) -> Templates:
        """The templates in the reader's language. Do not keep them, or their macros, for other readers."""
        language = reader_locale.get().language
        if language not in self._templates:
            self._templates[language] = in_language(self._templates[ENGLISH], language)
        return self._templates[language]

    async def address_reader(self, request: WebRequest) -> None:
        """Set the user's locale for the rest of a request, and load its translations if needed.

        For a page, also refresh the cloud's settings, which include its appearance.
        """
        settings, method = self.cloud.settings, request.method
        is_due = method == b"GET" or (method == b"POST" and not settings.are_known)
        if is_due and request.wants_page:
            await settings.refresh()
        locale = locale_of(request)
        if locale.language not in self._templates:
            await self.environment.run_in_thread(catalogue_of, locale.language)
            self._templates[locale.language] = in_language(
                self._templates[ENGLISH], locale.language
            )
        reader_locale.set(locale)
        if locale.region:
            note_browser(self.cloud.people, request)

    @property
    def environment(self) -> Environment:
        return self.cloud.environment

    @property
    def table(self) -> Table:
        return self.cloud.table

    @property
    def cluster(self) -> Cluster:
        return self.cloud.cluster

    def page(
        self,
        request: WebRequest,
        template: str,
        problem: str = "",
        problem_status: int = 400,
        **values: Any,
    ) -> bytes:
        """Render a template, such as `mail/list.html`, as the response to `request`.

        `problem` tells why the user's input was refused. With one, the response has `problem_status`.

        Besides `values`, templates can use `problem`, `session` (or none), `csrf`, `path`, `fragment`,
        `navigation`, `help_url`, `appearance`, `lb_url`, `is_redirected` and `domain`.
        """
        if problem:
            request.setResponseCode(problem_status)
        common = self._begin_page(request, template, problem)
        pieces = self.templates.get_template(template).generate(common | values)
        return self.join_statics(_encode(pieces))

    async def settings_page(
        self,
        request: WebRequest,
        template: str,
        problem: str = "",
        problem_status: int = 400,
        *,
        done: str = "",
        hidden_entries: Sequence[Entry] = (),
        **values: Any,
    ) -> bytes:
        """Render the settings page that contains the section `template`, opened at that section.

        Only that section gets `problem` and `values`, which take precedence over those that it reads.
        `done` confirms an action. An anchor in the address can open one of the `hidden_entries`.
        """

        async def render(section: SettingsSection) -> tuple[SettingsSection, Markup]:
            known = {**common, **await section.read_values(request)}
            if section.template == template:
                known.update(values, problem=problem)
            return section, self.part(section.template, **known)

        common = self._begin_page(request, template, "")
        entries = [self.settings_sections.entry_of(template), *hidden_entries]
        shown = [each for entry in entries for each in self.settings_sections.shown_in(entry)]
        return self.page(
            request,
            "account/settings.html",
            problem,
            problem_status,
            entries=entries,
            sections=await gather(map(render, shown)),
            asked=template,
            done=done,
            help_url=common["help_url"],
        )

    def part(self, template: str, **values: Any) -> Markup:
        """Render an HTML fragment. It can use only `values`, so it can be cached for other requests."""
        return Markup(self.templates.get_template(template).render(values))

    def macro(self, template: str, name: str) -> Callable[..., str]:
        macro: Callable[..., str] = getattr(self.templates.get_template(template).module, name)
        return macro

    async def long_page(self, request: WebRequest, template: str, **values: Any) -> bytes:
        """Render a template with hundreds of rows, like `page`, but yield to other requests meanwhile."""
        common = self._begin_page(request, template, "")
        pieces = self.templates.get_template(template).generate(common | values)
        parts = paced(self.environment, chunks(pieces, _PIECES_PER_STEP))
        return self.join_statics(b"".join([_encode(part) async for part in parts]))

    def _begin_page(self, request: WebRequest, template: str, problem: str) -> dict[str, Any]:
        """Set the content type, and return the values that all templates can use."""
        request.setHeader(b"content-type", b"text/html; charset=utf-8")
        return {
            "problem": problem,
            "session": request.session,
            "csrf": request.csrf,
            "path": request.path.decode("utf-8", "replace"),
            "fragment": request.getHeader("x-fragment"),
            "navigation": self.navigation,
            "help_url": help_url(template, role_of(request.session), self.cloud.parts.off),
            "appearance": self.cloud.settings.appearance,
            "lb_url": self.config.lb_url,
            # If False, the load balancer has the same address as the page.
            "is_redirected": not request.is_proxied,
            "domain": self.cluster.domain,
            "trashed_id": trashed_id(request),
        }


class Pages:
    """Base class for a group of related routes, with helpers that all routes use."""

    def __init__(self, context: WebContext) -> None:
        self._context = context
        self._cloud = context.cloud

    def _user_name(self, typed: str) -> str:
        """Return the name of a user or group for a name or mail address as somebody has typed it."""
        return self._context.cloud.renamed.parse(typed)

    async def _chat_bytes(self, user: str) -> int:
        """Return the size of a user's files in chat, for the macro `storage`."""
        if not self._cloud.parts.is_on("chat"):
            return 0
        return await self._cloud.chat.attachments.used_bytes(user)


def _encode(pieces: Iterable[str]) -> bytes:
    """Encode the pieces of a page one by one.

    Most pieces are ASCII, which Python only copies.
    A single non-ASCII character would make it slow to encode the page as a whole.
    """
    return b"".join(map(str.encode, pieces))
