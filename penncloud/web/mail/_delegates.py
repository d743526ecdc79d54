"""The page and the API with which users choose their delegates, and see what those have done."""

from __future__ import annotations

from datetime import UTC, date, datetime
from typing import Annotated, Final

import msgspec

from penncloud.platform.i18n import tr
from penncloud.platform.stored import known_fields
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.base.records import AccountKey
from penncloud.services.cloud import Cloud
from penncloud.services.formats.times import day_ending_at, end_of_day
from penncloud.services.identity.logins.api_tokens import FORWARDING_SCOPE
from penncloud.services.identity.user_names import AmbiguousNames
from penncloud.services.mail.delegation import KEEP_ACTIONS_DAYS, PAGE, BadDelegation
from penncloud.services.mail.mailbox.delegates import ActionKind, Delegate
from penncloud.services.mail.mailbox.mailbox import MailboxMessage, NoSuchEntry
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal
from penncloud.web.core.errors import sentence
from penncloud.web.core.forms import parse_number
from penncloud.web.core.people_field import with_usernames
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone
from penncloud.web.mail._messages import Messages, ParsedMessage

_api = Endpoints("mail")
# Like forwarding, a delegation outlasts the token that has made it.
_changes_api = Endpoints(FORWARDING_SCOPE)

_PER_PAGE: Final = 50
_MAX_VERSION: Final = 2**63 - 1
_DONE: Final = {"grant": tr("Saved."), "remove": tr("The access has ended.")}


def mount(app: Application, context: WebContext) -> None:
    pages = _DelegatePages(context)
    app.route(PAGE)(pages.show)
    app.route(PAGE, methods=["POST"])(pages.grant)
    app.route(f"{PAGE}/remove", methods=["POST"])(pages.remove)
    app.route(f"{PAGE}/withheld/<id_>", errors={NoSuchEntry: 404})(pages.withheld)
    _api.mount(app, context)
    _changes_api.mount(app, context)


class _DelegatePages(Pages):
    async def show(self, request: WebRequest, problem: str = "") -> bytes:
        user, delegation = request.login.name, self._cloud.mail.delegation
        before = request.query.integer("before", 0, 0, _MAX_VERSION)
        actions, older = await delegation.actions(user, before or None, _PER_PAGE)
        delegates, zone = await delegation.delegates(user), time_zone(request)
        withheld = await delegation.withheld(user, request.query.text("after", ""), _PER_PAGE + 1)
        identities = [each.identity for each in delegates] + [each.user for each in actions]
        folders = await self._cloud.mail.shared.own(user).mailbox.folders()
        return self._context.page(
            request,
            "mail/delegates.html",
            problem,
            409,
            done=_DONE.get(request.query.text("done", ""), ""),
            delegates=[(each, day_ending_at(each.until, zone)) for each in delegates],
            sent=request.form() if problem else None,
            today=datetime.fromtimestamp(self._cloud.environment.now(), zone).date(),
            actions=actions,
            older=older,
            kept_days=KEEP_ACTIONS_DAYS,
            withheld=withheld[:_PER_PAGE],
            is_searching=not all(each.is_ready for each in delegates),
            has_more_withheld=len(withheld) > _PER_PAGE,
            people=await self._cloud.people.identify(identities),
            folders_by_id={each.folder.id: each.folder for each in folders},
        )

    async def grant(self, request: WebRequest) -> bytes:
        """Give the `user` access through `last_day`, which is in the browser's time zone."""
        form, login = request.form(), request.login
        try:
            user = await self._typed_user(form.text("user", ""))
            until = end_of_day(_last_day(form.text("last_day", "")), time_zone(request))
            await self._cloud.mail.delegation.grant(login.name, user, until, login)
        except (BadDelegation, AmbiguousNames, UpgradePending) as error:
            return await self.show(request, sentence(error))
        return see_other(request, f"{PAGE}?done=grant")

    async def _typed_user(self, typed: str) -> str:
        names = (await with_usernames(self._context, typed)).replace(",", " ").split()
        if len(names) != 1:
            raise BadDelegation(tr("enter one user"))
        return self._cloud.renamed.parse(names[0])

    async def remove(self, request: WebRequest) -> bytes:
        user = self._cloud.renamed.parse(request.form().text("user"))
        await self._cloud.mail.delegation.remove(request.login.name, user)
        return see_other(request, f"{PAGE}?done=remove")

    async def withheld(self, request: WebRequest, id_: str) -> bytes:
        parsed, text = await _open_withheld(self._cloud, request.login.name, id_)
        return self._context.page(
            request, "mail/withheld.html", message=parsed.message.entry, text=text
        )


def _last_day(text: str) -> date:
    try:
        return min(date.fromisoformat(text.strip()), date(9000, 1, 1))
    except ValueError as error:
        raise BadDelegation(tr("choose a last day between today and a year from now")) from error


async def _open_withheld(cloud: Cloud, owner: str, id_: str) -> tuple[ParsedMessage, str]:
    """Return a withheld message and its text. Raises NoSuchEntry."""
    withheld, raw = await cloud.mail.delegation.read_withheld(owner, id_)
    messages = Messages(cloud)
    parsed = await messages.parse(MailboxMessage("", 0, withheld.entry, frozenset()), raw)
    text, _ = await messages.text(parsed)
    return parsed, text


class DelegateInfo(msgspec.Struct):
    """A user who can read and answer your mail.

    In a large mailbox, `has_access` is false until your private mail has been withheld.
    """

    user: AccountKey
    until: datetime
    has_access: bool


class DelegateEnd(Body, frozen=True):
    """When the delegate's access ends: at most a year from now."""

    until: Annotated[datetime, msgspec.Meta(tz=True)]


class DelegateActionInfo(msgspec.Struct):
    """What a delegate has done to `count` messages. `subjects` has those of the first 20.

    For a move or a copy, `folder` is the target, or empty if that is in another mailbox.
    """

    time: datetime
    user: AccountKey
    kind: ActionKind
    folder: str
    count: int
    subjects: list[str]


class WithheldInfo(msgspec.Struct):
    """A message with a private link, which is kept out of your mailbox while you have delegates."""

    id: str
    sender: str = msgspec.field(name="from")
    subject: str


class WithheldText(WithheldInfo):
    text: str


@_api.route("GET", "/mail/delegates")
async def list_delegates(call: Call, paging: Paging) -> Page[DelegateInfo]:
    """List the users who can read and answer your mail."""
    delegates = await call.cloud.mail.delegation.delegates(call.user)
    return paging.cut(map(_info, delegates), lambda each: each.user)


@_changes_api.route("PUT", "/mail/delegates/{user}", Refusal(409, "bad_delegation", BadDelegation))
async def set_delegate(call: Call, user: Name, body: DelegateEnd) -> DelegateInfo:
    """Let a user read and answer your mail, or change the end of their access."""
    delegation, until = call.cloud.mail.delegation, body.until.timestamp()
    return _info(await delegation.grant(call.user, call.name(user), until, call.rights.account))


@_changes_api.route(
    "DELETE", "/mail/delegates/{user}", Refusal(404, "no_such_delegate", NoSuchEntry)
)
async def remove_delegate(call: Call, user: Name) -> None:
    """End a delegate's access now."""
    if not await call.cloud.mail.delegation.remove(call.user, call.name(user)):
        raise NoSuchEntry("this user is not your delegate")


@_api.route("GET", "/mail/delegate-actions", items="actions")
async def list_delegate_actions(call: Call, paging: Paging) -> Page[DelegateActionInfo]:
    """List what your delegates have done in your mailbox, the latest first."""
    before = parse_number(paging.after) if paging.after else None
    if paging.after and not 0 < (before or 0) <= _MAX_VERSION:
        return Page([])  # The cursor of another list.
    actions, older = await call.cloud.mail.delegation.actions(call.user, before, paging.limit)
    people = await call.cloud.people.identify(each.user for each in actions)
    infos = []
    for each in actions:
        shown = {
            "time": datetime.fromtimestamp(int(each.time), UTC),
            "user": people[each.user].name,
        }
        infos.append(DelegateActionInfo(**known_fields(each) | shown))
    return Page(infos, str(older or ""))


@_api.route("GET", "/mail/withheld", items="messages")
async def list_withheld_messages(call: Call, paging: Paging) -> Page[WithheldInfo]:
    """List your messages that are withheld from your delegates."""
    found = await call.cloud.mail.delegation.withheld(call.user, paging.after, paging.limit + 1)
    infos = [WithheldInfo(x.entry.id, x.entry.sender, x.entry.subject) for x in found]
    return paging.page(infos, lambda each: each.id)


@_api.route("GET", "/mail/withheld/{id}", Refusal(404, "no_such_message", NoSuchEntry))
async def get_withheld_message(call: Call, id: Name) -> WithheldText:
    """Get the text of a withheld message."""
    parsed, text = await _open_withheld(call.cloud, call.user, id)
    return WithheldText(id, parsed.message.entry.sender, parsed.message.entry.subject, text)


def _info(delegate: Delegate) -> DelegateInfo:
    until = datetime.fromtimestamp(int(delegate.until), UTC)
    return DelegateInfo(delegate.user, until, delegate.is_ready)
