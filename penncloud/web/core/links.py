"""Reads the expiry and password of a public link from requests, and asks visitors for the password."""

from __future__ import annotations

import hashlib
import unicodedata
from datetime import date, tzinfo
from typing import Annotated, Final

from msgspec import UNSET, Meta, UnsetType

from penncloud.platform.i18n import tr
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.cloud import Cloud
from penncloud.services.formats.times import day_message
from penncloud.services.identity.links.limits import Limits, LinkPasswords
from penncloud.services.identity.links.link import PublicLink
from penncloud.services.identity.passwords import MAX_BYTES
from penncloud.web.core.application import see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.edits import Shown, read_base
from penncloud.web.core.endpoints import Body
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import local_path

# A character has at most four bytes.
LinkPassword = Annotated[str, Meta(max_length=MAX_BYTES // 4)]
# For `ask_on_conflict`.
LIMIT_LABELS: Final = {
    "last_day": Shown(tr("Last day"), lambda day: day_message(day) if day else tr("No expiration")),
    "password": Shown(tr("Password"), lambda x: tr("New password") if x else tr("No password")),
}
_DAY_S: Final = 24 * 3600


class LinkLimits(Body, frozen=True):
    """Changes to a public link. Omitted fields stay unchanged. An empty password removes the password.

    The link works until the end of `last_day` in your time zone, or in UTC if you have none.
    """

    password: LinkPassword | UnsetType = UNSET
    last_day: date | UnsetType | None = UNSET

    @property
    def limits(self) -> Limits:
        return Limits(last_day=self.last_day, password=self.password)


def read_limits(form: Form, zone: tzinfo) -> Limits:
    """Read the fields of the macro `link_limits`. Raises WebError."""
    untyped = "" if form.text("remove_password", "") else UNSET
    return Limits(
        last_day=parse_day(form.text("expires", "")) if "expires" in form.fields else UNSET,
        password=form.text("password", "") or untyped,
        zone=zone,
        base=read_base(form),
    )


def parse_day(text: str) -> date | None:
    """Parse a date, or return None for an empty string. Raises WebError."""
    try:
        return date.fromisoformat(unicodedata.normalize("NFKC", text).strip()) if text else None
    except ValueError as error:
        raise WebError(400, tr("Enter the date as YYYY-MM-DD.")) from error


class PasswordPage:
    """Asks visitors for the password of a link, and gives their browser a cookie that proves it."""

    def __init__(self, context: WebContext) -> None:
        self._context = context
        self._passwords = LinkPasswords(context.cloud)

    async def is_due(self, request: WebRequest, link: PublicLink) -> bool:
        """Return whether `ask` has to answer a GET or POST at the link's path."""
        return _is_attempt(request) or not await is_unlocked(self._context.cloud, request, link)

    async def ask(
        self, request: WebRequest, link: PublicLink, root: str, action: str = ""
    ) -> bytes:
        """Show the form, or check the password that it has sent.

        `root` is the path of the link. The form is posted to `action`, or else there.
        """
        wanted, problem = request.uri.decode(errors="replace"), ""
        is_attempt = _is_attempt(request)
        if is_attempt:
            wanted = request.form().text("next", "")
            problem = await self._unlock(request, link, request.form().text("password"))
        wanted = wanted if local_path(wanted).startswith(root) else root
        if is_attempt and not problem:
            return see_other(request, wanted)
        return self._context.page(
            request, "link_password.html", problem, 200, action=action or root, next=wanted
        )

    async def _unlock(self, request: WebRequest, link: PublicLink, password: str) -> str:
        """Set the cookie, or return why not."""
        if not link.password_hash:  # It was removed after the form was shown.
            return ""
        try:
            if not await self._passwords.verify(link, password, request.client_address):
                return tr("Incorrect password.")
        except TooManyAttempts as error:
            return sentence(error)
        cookie = await self._context.cloud.authenticator.tokens.create("link", _proof(link), _DAY_S)
        request.set_cookie(_cookie_name(link), cookie, _DAY_S)
        return ""


async def is_unlocked(cloud: Cloud, request: WebRequest, link: PublicLink) -> bool:
    if not link.password_hash:
        return True
    proof = await cloud.authenticator.tokens.read("link", request.cookie(_cookie_name(link)))
    return proof == _proof(link)


def _is_attempt(request: WebRequest) -> bool:
    return request.method == b"POST" and "password" in request.form().fields


def _proof(link: PublicLink) -> str:
    """Return the cookie value for a public link. It changes when the link's password changes."""
    digest = hashlib.sha256(link.password_hash.encode()).hexdigest()
    return f"{link.token}.{digest[:16]}"


def _cookie_name(link: PublicLink) -> str:
    return f"link-{link.token[:8]}"
