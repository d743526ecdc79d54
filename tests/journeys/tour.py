"""A tour through every kind of page of `penncloud up --demo`, in any language."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from playwright.sync_api import Page

from penncloud.cli.demo.samples import PASSWORD
from penncloud.services.files.tree.entries import ROOT
from tests.journeys.browser import DESKTOP, PHONE, Visitor
from tests.journeys.journey import ADMIN_PASSWORD
from tests.processes.user import User
from tests.waiting import PATIENCE_S


class Stop(NamedTuple):
    """A page. The other fields are selectors, in the order of their use."""

    path: str
    links: tuple[str, ...] = ()  # lead to a page whose address differs between clouds
    ready: str = ""  # exists when the scripts have filled the page
    clicks: tuple[str, ...] = ()
    opened: str = "dialog[open]"  # appears after the clicks


def _pages(prefix: str, names: str) -> list[Stop]:
    return [Stop(f"{prefix}/{name}") for name in names.split()]


_NOTES: Final = f"/file/edit?folder={ROOT}&name=notes.md"
_SAVED: Final = '[data-document][data-state="saved"]'
_SHARING: Final = '.given li:has-text("Measurements") a.button'
_AGENDA: Final = "/calendar?view=agenda"
AREAS: Final = {
    "guest": _pages("", "login signup forgot guest/login"),
    "account": [
        Stop("/"),
        *_pages("", "help help/using/forms help?q=share"),
        *_pages("", "search?q=Thursday notifications notifications/settings account trash"),
        *_pages("/account", "groups/lab mail-apps calendar-apps file-apps phone"),
        *(Stop(f"/account?section={name}") for name in ("security", "devices", "data")),
        Stop("/notifications/settings?section=kinds"),
        *_pages("", "lists/seminar account/groups/seminar/list"),
        *_pages("/account", "tokens two-factor moves/new?from=takeout"),
    ],
    "mail": [
        *_pages("/mail", "inbox inbox/6 junk/1 trash @office search?q=the compose"),
        *_pages(
            "/mail",
            "accounts accounts/skipped delegates settings settings/filter starred label-research",
        ),
        *_pages(
            "/mail", "settings?section=labels settings?section=filters settings?section=vacation"
        ),
        Stop("/mail/compose", clicks=("#attach-from-cloud",), opened=".picker[open] li"),
        Stop("/mail/compose", clicks=("#open-templates",), opened="#template-choices p"),
        Stop("/mail/compose/edit-template"),
        Stop("/mail/merges"),
        Stop("/mail/merges/letters"),
        Stop("/mail/inbox/7", clicks=(".tools [data-snooze]",)),
    ],
    "files": [
        *_pages("/files", "Photos/ lab/"),
        *_pages("/file", "recent shared shared-with-me storage trash search?q=turin"),
        Stop("/files/", clicks=('[data-tool="new-folder"]',)),
        Stop("/files/budget-2026.csv?preview=1", ready=".viewer table"),
        Stop("/files/budget-2026.csv?open=1", ready='[data-grid][aria-busy="false"]'),
        Stop("/files/Photos/", clicks=('a[href*="turin-2"]',), opened=".viewer .next"),
        Stop(f"/file/details?folder={ROOT}&name=notes.md"),
        Stop("/file/shared", links=(_SHARING,)),
        Stop("/file/shared", links=(_SHARING, 'input[value*="/s/"]')),
        Stop(_NOTES, ready=_SAVED),
        Stop(_NOTES, ready=_SAVED, clicks=("[data-share]",), opened=".share[open] people-field"),
        Stop(
            _NOTES,
            ready=_SAVED,
            clicks=('[aria-controls="comments"]', '[data-command="find"]'),
            opened="#comments:visible",
        ),
        Stop(_NOTES, ready=_SAVED, clicks=("[data-history-open]",), opened="[data-segment]"),
    ],
    "chat": [
        *_pages(
            "/chat",
            "c/general c/general/details channels direct new list threads saved status c/general/webhooks",
        ),
        Stop("/chat/c/general", clicks=('[data-tool="emoji"]',), opened=".emoji-list button"),
        Stop(
            "/chat/c/general",
            clicks=(".message", '[popovertarget="message-menu"]'),
            opened="#message-menu:popover-open",
        ),
        Stop("/chat/c/general", clicks=(".message .author",), opened="#profile-card h2"),
    ],
    "calendar": [
        # A fixed date, because the grid differs with the day. The agenda has the events.
        *(
            Stop(f"/calendar?view={view}&date=2025-09-29", ready=".ec-day")
            for view in ("week", "month")
        ),
        Stop(_AGENDA),
        Stop("/tasks"),
        Stop("/tasks?list=default&board=1"),
        *_pages("/calendar", "new add import rooms subscriptions preferences booking booking-page"),
        Stop(_AGENDA, links=('a[href*="/events/"]:has-text("Grant planning")',)),
        Stop(_AGENDA, links=('#calendars a[href$="/settings"]',)),
    ],
    "contacts": [
        *_pages("", "contacts contacts/new contacts/books"),
        Stop("/contacts", links=('a[href*="/cards/"]',)),
    ],
    "forms": [
        Stop("/forms"),
        Stop("/forms/date"),
        Stop("/chat/c/general/poll"),
        *(
            Stop("/forms", links=('a[href$="/results"]', f".tabs a:nth-child({number})"))
            for number in range(1, 5)
        ),
    ],
    "admin": [
        *_pages("", "admin"),
        *_pages(
            "/admin",
            "servers servers/storage-1/stop add-machine history?range=3h users users/ada"
            " removal/storage-1",
        ),
        *_pages("/admin", "users/ada?section=access groups/lab?section=settings"),
        *_pages(
            "/admin", "add-user import deletions groups groups/lab addresses rooms links guests"
        ),
        *_pages("/admin", "renames/ada renames/ada?new=ada.king"),
        *_pages("/admin", "users/ada/disable deletions/ada groups/lab/remove?member=ada"),
        *_pages(
            "/admin",
            "mail-log mail-log?q= mail-reports mail-providers applications add-application",
        ),
        *_pages("/admin", "moves moves/new?from=microsoft"),
        *_pages("/admin", "mail-queue jobs dns backups settings appearance tablets cells audit"),
    ],
}

_SETTLE: Final = (
    "() => new Promise(requestAnimationFrame).then(() => document.fonts.ready).then(() => {})"
)
# Returns the labels of the layers, in the order of `layers`. The label is empty for a layer that is empty, or
# is a part of the page at this size. The menu of a message cannot open without one, so it has its own stop.
_LABELS: Final = """() => {
  const selector = "dialog, [popover]:not(#message-menu), details:has(> .menu)";
  window.layers = [...document.querySelectorAll(selector)];
  return layers.map((layer) => layer.textContent.trim()
    && (layer.matches("details") || !layer.checkVisibility())
    && (layer.querySelector(".sidebar")?.ariaLabel || layer.id
      || layer.getAttribute("aria-labelledby") || layer.className));
}"""
_TOGGLE: Final = """([index, isOpen]) => {
  const layer = layers[index];
  if (!layer.isConnected) return;
  // Scripts fill a menu for the row of its button.
  const button = layer.matches(".menu") && document.querySelector(`[popovertarget="${layer.id}"]`);
  if (isOpen && button) button.click();
  if (layer.popover) layer.togglePopover(isOpen);
  else if (layer.matches("details")) layer.open = isOpen;
  else if (isOpen) layer.showModal();
  else layer.close();
}"""


def log_in(visitor: Visitor, url: str, area: str) -> None:
    visitor.context.clear_cookies()
    if area != "guest":
        name, password = ("admin", ADMIN_PASSWORD) if area == "admin" else ("ada", PASSWORD)
        user = User(f"{url}/", name, timeout_s=PATIENCE_S)
        user.log_in(password)
        visitor.context.add_cookies(
            [{"name": key, "value": value, "url": url} for key, value in user.cookies.items()]
        )


def visit(page: Page, url: str, stops: Iterable[Stop]) -> Iterator[str]:
    """Show each page, menu and dialog on a desktop and a phone, and yield its name meanwhile."""
    seen: set[str] = set()
    sizes = [("desktop", DESKTOP), ("phone", PHONE)]
    for stop in stops:
        for device, (width, height) in sizes:
            if page.viewport_size != (size := {"width": width, "height": height}):
                page.set_viewport_size(size)
            # Scripts place what a click opens for the present size.
            if device == sizes[0][0] or stop.clicks:
                _open(page, url, stop)
            page.evaluate(_SETTLE)
            name = f"{device} {stop.path} {' '.join(stop.links + stop.clicks)}".strip()
            yield name
            # Without handles of elements, for which Playwright would load a large script into each page.
            for index, label in enumerate(() if stop.clicks else page.evaluate(_LABELS)):
                if label and device + label not in seen:
                    seen.add(device + label)
                    page.evaluate(_TOGGLE, [index, True])
                    yield f"{name} {label}"
                    page.evaluate(_TOGGLE, [index, False])
        sizes.reverse()  # saves one change of size


def _open(page: Page, url: str, stop: Stop) -> None:
    page.goto(url + stop.path)
    for selector in stop.links:
        page.goto(page.locator(selector).first.evaluate("(link) => link.href ?? link.value"))
    if stop.ready:
        page.locator(stop.ready).first.wait_for(state="attached")
    for selector in stop.clicks:
        page.locator(f"{selector}:not(:disabled)").first.dispatch_event("click")
    if stop.clicks:
        page.locator(stop.opened).first.wait_for(state="attached")
