"""The pages that only guests need."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import quote, unquote

from penncloud.platform.i18n import message_of, tr
from penncloud.platform.i18n.locales import names_of
from penncloud.services.identity.guests.codes import GuestCode
from penncloud.services.identity.guests.guests import CannotInvite
from penncloud.services.identity.logins.device_labels import describe_device
from penncloud.services.identity.profiles import (
    MAX_FULL_NAME_CHARS,
    PROFILE_FIELDS,
    BadProfile,
    ProfileChange,
    check_full_name,
    language_options,
)
from penncloud.services.identity.rows import Guest
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.notifications.feature import NotificationsFeature
from penncloud.web.core.application import see_other
from penncloud.web.core.context import Pages
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.request import SESSION_COOKIE, WebRequest
from penncloud.web.core.security import local_path, needs_new_login

# The page to open after the login. It is not in the mail, because a stranger can choose it.
_TARGET_COOKIE: Final = "penncloud_guest_next"
_TARGET_S: Final = 3600.0
_MAX_NAMED: Final = 3  # shared items on the page of a valid link
_LABELS: Final = {
    **conflict_labels(PROFILE_FIELDS),
    "full_name": Shown(tr("Your name")),
    "language": Shown(tr("Language"), lambda tag: tag and names_of(tag)[0]),
}


class GuestLogin(Pages):
    """The login pages for guests. Without a valid code, no response reveals who is a guest."""

    async def show(self, request: WebRequest) -> bytes:
        """Show the guest login page: an email field, or a confirmation button for a login link.

        The link alone does not log in, because mail scanners open links too.
        """
        name, code = request.query.text("guest", ""), request.query.text("code", "")
        target = local_path(
            request.query.text("next", "") or unquote(request.cookie(_TARGET_COOKIE))
        )
        is_logged_in = request.session is not None and request.session.name == name
        if is_logged_in and not needs_new_login(target):
            return see_other(request, target)
        if not name:
            return self._page(request, "address", target)
        guest = await self._cloud.guests.get(name)
        if guest is None or not await self._cloud.guests.has_code(name, code):
            return self._used_link(request, target)
        return await self._confirmation(request, guest, code, target)

    async def send_code(self, request: WebRequest) -> bytes:
        form = request.form()
        typed, target = form.text("address"), local_path(form.text("next", "/"))
        try:
            asked = await self._cloud.guests.request_code(typed, request.client_address)
        except CannotInvite as error:
            return self._page(request, "address", target, message_of(error), address=typed)
        request.set_cookie(_TARGET_COOKIE, quote(target, safe=""), _TARGET_S)
        is_limited = not asked.is_within_limits
        return self._page(request, "code", target, address=asked.address, is_limited=is_limited)

    async def log_in(self, request: WebRequest) -> bytes:
        cloud, form = self._cloud, request.form()
        address, code = form.text("address"), form.text("code")
        target = local_path(form.text("next", "/"))
        guest = await cloud.guests.find(address)
        credentials = GuestCode(guest.name if guest else "", code)
        proof = await cloud.authenticator.check(credentials, request.client_address)
        if guest is None or proof is None:
            if guest and request.session and request.session.name == guest.name:
                return see_other(request, target)
            problem = tr("This code is wrong, has expired or was already used.")
            return self._page(request, "code", target, problem, address=address)
        if "full_name" in form.fields:
            try:
                await cloud.people.update(guest.name, full_name=_own_name(form.text("full_name")))
            except BadProfile as error:
                return await self._confirmation(request, guest, code, target, sentence(error))
        elif not await cloud.accounts.last_login(guest.name):
            return await self._confirmation(request, guest, code, target)
        browser, client = (
            describe_device(request.getHeader("user-agent") or ""),
            request.client_address,
        )
        session = await cloud.guests.log_in(guest.name, code, device=browser, address=client)
        if session is None:
            return self._used_link(request, target)
        if request.session is not None:
            await cloud.sessions.end(request.session)
        await cloud.authenticator.logins.browser_logged_in(guest.address, client, browser)
        request.set_cookie(SESSION_COOKIE, session.cookie, cloud.sessions.lifetime_s)
        request.set_cookie(_TARGET_COOKIE, "", 0)
        return see_other(request, target)

    async def _confirmation(
        self, request: WebRequest, guest: Guest, code: str, target: str, problem: str = ""
    ) -> bytes:
        person = await self._cloud.people.get(guest.name)
        reached = await self._cloud.guests.reached(guest.name)
        items = [each for each in reached if each.path == target] or reached[:_MAX_NAMED]
        return self._page(
            request,
            "confirm",
            target,
            problem,
            address=guest.address,
            code=code,
            items=items,
            owners=await self._cloud.people.get_many(each.owner for each in items),
            is_first=not await self._cloud.accounts.last_login(guest.name),
            full_name="" if guest.address.startswith(f"{person.full_name}@") else person.full_name,
            max_name_chars=MAX_FULL_NAME_CHARS,
        )

    def _used_link(self, request: WebRequest, target: str) -> bytes:
        problem = tr("This link has expired or was already used.")
        return self._page(request, "address", target, problem, problem_status=410)

    def _page(
        self, request: WebRequest, step: str, target: str, problem: str = "", **values: Any
    ) -> bytes:
        values = {"step": step, "target": target, "address": "", "is_limited": False, **values}
        return self._context.page(request, "guests/login.html", problem, **values)


class GuestPages(Pages):
    async def home(self, request: WebRequest) -> bytes:
        guest = await self._guest(request)
        items = await self._cloud.guests.reached(guest.name)
        owners = await self._cloud.people.get_many(each.owner for each in items)
        return self._context.page(
            request, "guests/home.html", guest=guest, items=items, owners=owners
        )

    async def account(self, request: WebRequest, problem: str = "") -> bytes:
        guest = await self._guest(request)
        settings = await self._cloud.notifications.settings(guest.name)
        gets_mail = settings.missed_mail != "off"
        sent = request.form() if problem else None
        inputs = Inputs.of(PROFILE_FIELDS, request.login.person, sent)
        return self._context.page(
            request,
            "guests/account.html",
            problem,
            guest=guest,
            gets_mail=bool(sent.text("mail", "")) if sent else gets_mail,
            inputs=inputs,
            base=inputs.base.with_defaults({"mail": gets_mail}),
            languages=language_options(),
            done=tr("Saved.") if request.query.text("saved", "") else "",
        )

    async def save(self, request: WebRequest) -> bytes:
        guest, form = await self._guest(request), request.form()
        base = read_base(form)
        texts = PROFILE_FIELDS.parse(form.fields)
        try:
            texts["full_name"] = _own_name(form.text("full_name"))
            with ask_on_conflict(_LABELS, form):
                await self._cloud.people.change(guest.name, ProfileChange(**texts), base)
        except BadProfile as error:
            return await self.account(request, sentence(error))
        wants_mail = bool(form.text("mail", ""))
        if not base.has_seen("mail", wants_mail):
            mail = {"missed_mail": "mailbox" if wants_mail else "off"}
            await self._cloud.feature(NotificationsFeature).choices.change(guest.name, mail)
        return see_other(request, "/guest/account?saved=1")

    async def leave(self, request: WebRequest) -> bytes:
        guest = await self._guest(request)
        if not request.form().text("confirm", ""):
            raise WebError(400, tr("Invalid request."))
        await self._cloud.feature(JoiningFeature).guests.remove(guest.address, guest.name)
        request.set_cookie(SESSION_COOKIE, "", 0)
        return see_other(request, "/login")

    async def _guest(self, request: WebRequest) -> Guest:
        guest = await self._cloud.guests.get(request.login.name)
        if guest is None:
            raise WebError(404, tr("There is no page at this URL."))
        return guest


def _own_name(typed: str) -> str:
    """Validate a guest's full name, which is required. Raises BadProfile.

    A guest has no username that could be shown instead.
    """
    if not (name := check_full_name(typed)):
        raise BadProfile(tr("enter your name"))
    return name
