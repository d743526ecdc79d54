"""The pages that find, create and change channels and direct conversations."""

from __future__ import annotations

from collections.abc import Hashable
from functools import partial
from typing import Any, Final, cast, get_args
from urllib.parse import urlencode

from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.edits import NO_BASE, Base, values_of
from penncloud.services.base.records import RowCache
from penncloud.services.base.rights import Read
from penncloud.services.chat.access import Access
from penncloud.services.chat.channels.channels import (
    MAX_NAME_CHARACTERS,
    MAX_TOPIC_CHARACTERS,
    ChannelChanges,
)
from penncloud.services.chat.channels.lists import Level
from penncloud.services.chat.model import (
    GENERAL_ID,
    BadChannel,
    NoSuchChannel,
    PublishingNotConfirmed,
)
from penncloud.services.formats.folding import fold
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.identity.profiles import Persons
from penncloud.services.identity.renamed_users import shown_name
from penncloud.services.identity.user_names import AmbiguousNames
from penncloud.web.chat._frame import (
    Title,
    channel_page,
    channel_values,
    frame_values,
    setting_values,
    size_of_values,
)
from penncloud.web.chat._pages import ERRORS, ChatPages
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.group_members import DONE, PER_PAGE
from penncloud.web.core.languages import reader
from penncloud.web.core.request import WebRequest

_DONE: Final = {**DONE, "settings": tr("Settings saved.")}
_REFUSALS: Final = (AmbiguousNames, BadChannel, NoSuchAccount)
_SETTINGS: Final = {
    "name": tr("Name"),
    "topic": tr("Topic"),
    "managers": tr("Managers"),
    "is_private": tr("Private"),
}
_SWITCHER_CHANNELS: Final = 6
_CACHED_BYTES: Final = 16 * 1024 * 1024


def mount(app: Application, context: WebContext) -> None:
    pages = _ChannelPages(context)
    get = partial(app.route, errors=ERRORS)
    post = partial(get, methods=["POST"])
    get("/chat", guests=True)(pages.show)
    get("/chat/c/<name>", guests=True)(pages.show)
    get("/chat/c/<name>/details", guests=True)(pages.details)
    for action in ("join", "leave", "close", "level", "archive", "unarchive"):
        post(f"/chat/c/<name>/{action}", guests=action in ("leave", "level"))(
            getattr(pages, action)
        )
    for action in _DONE:
        post(f"/chat/c/<name>/{action}", defaults={"action": action})(pages.change)
    # On a phone, a script also opens the drawer.
    get("/chat/list", guests=True)(pages.browse)
    get("/chat/channels")(pages.browse)
    get("/chat/new")(pages.new_channel)
    post("/chat/new")(pages.create)
    get("/chat/direct")(pages.new_conversation)
    post("/chat/direct")(pages.start)
    get("/chat/with/<name>")(pages.start_with)
    get("/chat/frame", guests=True)(pages.frame)
    get("/chat/switcher", guests=True)(pages.switcher)


class _ChannelPages(ChatPages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._shown: RowCache[Hashable, dict[str, Any]] = RowCache(
            "channel_pages", context.table, _CACHED_BYTES, context.environment.now, size_of_values
        )

    async def show(self, request: WebRequest, name: str = GENERAL_ID) -> bytes:
        if name == GENERAL_ID and request.login.is_guest:
            return await self._first_channel(request)

        async def read() -> dict[str, Any]:
            # If this moves the read position, it changes a row that it has read, and is not reused.
            return await channel_values(self._context, request, await self._open(request, name))

        key = request.login.name, request.uri, request.data, reader(), self._cloud.parts.off
        try:
            values = await self._shown.get(key, read)
        except NoSuchChannel as error:
            return await self._page(
                request, "missing", problem=message_of(error), problem_status=404
            )
        return channel_page(self._context, request, values | await setting_values(self._context))

    async def _first_channel(self, request: WebRequest) -> bytes:
        """Redirect a guest to their first channel. Guests have no #general and cannot browse channels."""
        if listed := await self._cloud.chat.lists.of(request.login.name):
            first = min(listed, key=lambda each: each.channel.is_archived)
            return see_other(request, first.channel.url())
        return await self._page(request, "missing")

    async def frame(self, request: WebRequest) -> bytes:
        """Return the parts of the chat's page frame that scripts refresh."""
        try:
            access = await self._open(request, request.query.text("channel", ""))
        except NoSuchChannel:
            access = None
        return await self._page(request, "frame_parts", access)

    async def switcher(self, request: WebRequest) -> bytes:
        """Return the quick switcher's links to the channels and people that match typed text."""
        text, user = request.query.text("q", ""), request.login.name
        found = (await self._cloud.chat.overview.search(user, text))[:_SWITCHER_CHANNELS]
        typed = self._user_name(text) if "@" in fold(text) else text
        people = [] if request.login.is_guest else await self._cloud.people.suggest(typed)
        titles = [Title.of(each.channel, user, Persons()) for each in found]
        return self._context.page(request, "chat/switcher.html", titles=titles, people=people)

    async def browse(self, request: WebRequest) -> bytes:
        if request.login.is_guest:
            return await self._first_channel(request)
        chat, user = self._cloud.chat, request.login.name
        if text := request.query.text("q", "").strip():
            found, last = await chat.overview.search(user, text), ""
        else:
            found, last = await chat.channels.browse(user, request.query.text("after", ""))
        found.sort(key=lambda each: each.channel.is_archived)
        counts = await chat.overview.member_counts([each.channel for each in found])
        rows = list(zip(found, counts, strict=True))
        return await self._page(request, "browse", rows=rows, last=last, text=text)

    async def new_channel(self, request: WebRequest, problem: str = "") -> bytes:
        return await self._form_page(request, "new_channel", problem)

    async def create(self, request: WebRequest) -> bytes:
        form, channels = request.form(), self._cloud.chat.channels
        try:
            access = await channels.create(
                request.login.name,
                form.text("name"),
                is_private="private" in form.fields,
                topic=form.text("topic", ""),
                members=self._names(form, "members"),
            )
        except _REFUSALS as error:
            return await self.new_channel(request, sentence(error))
        return see_other(request, access.channel.url())

    async def new_conversation(self, request: WebRequest, problem: str = "") -> bytes:
        names = request.query.all("with")[:PER_PAGE]
        people = await self._cloud.people.get_many(names)
        chosen = list(people.values())
        return await self._form_page(request, "new_conversation", problem, chosen=chosen)

    async def start(self, request: WebRequest) -> bytes:
        try:
            others = self._names(request.form(), "people")
            if not others:
                return await self.new_conversation(request, tr("Enter at least one person."))
            access = await self._cloud.chat.channels.direct(request.login.name, others)
        except _REFUSALS as error:
            return await self.new_conversation(request, sentence(error))
        return see_other(request, access.channel.url())

    async def start_with(self, request: WebRequest, name: str) -> bytes:
        """Open the conversation with one person, who sees nothing of it before the first message."""
        name = self._user_name(name)
        # A link on another site must not add conversations to the user's list.
        if request.getHeader("sec-fetch-site") in ("cross-site", "same-site"):
            return see_other(request, f"/chat/direct?{urlencode({'with': shown_name(name)})}")
        try:
            access = await self._cloud.chat.channels.direct(request.login.name, [name])
        except NoSuchAccount as error:
            raise WebError(404, sentence(error)) from error
        return see_other(request, access.channel.url())

    async def details(self, request: WebRequest, name: str, problem: str = "") -> bytes:
        """Show a channel's members and settings."""
        chat, access = self._cloud.chat, await self._open(request, name)
        channel, last = access.channel, request.query.text("after", "")
        names = await chat.overview.members_after(channel, last, PER_PAGE + 1)
        sent_base = read_base(request.form()) if problem else NO_BASE
        return await self._form_page(
            request,
            "details",
            problem,
            access,
            members=names[:PER_PAGE],
            last=names[PER_PAGE - 1] if names[PER_PAGE:] else "",
            people=await self._cloud.people.get_many([*names, *channel.managers]),
            addresses={} if request.login.is_guest else await self._cloud.guests.addresses(names),
            base=sent_base or Base.of(values_of(channel, _SETTINGS)),
            may_manage=await access.may_manage(),
            done=_DONE.get(request.query.text("done", ""), ""),
        )

    async def change(self, request: WebRequest, name: str, action: str) -> bytes:
        """Handle the forms on a channel's details page."""
        channels, form = self._cloud.chat.channels, request.form()
        access = await self._open(request, name)
        try:
            if action == "add":
                await channels.add(access, self._names(form, "members"))
            elif action == "remove":
                await channels.remove(access, self._user_name(form.text("member")))
            else:
                with ask_on_conflict(_SETTINGS, form):
                    await channels.update(
                        access,
                        read_base(form),
                        is_confirmed="confirmed" in form.fields,
                        **self._settings(form),
                    )
        except PublishingNotConfirmed as error:
            resent = [(key, value) for key in form.fields for value in form.all(key)]
            return await self._page(
                request, "publish", access, effect=message_of(error), resent=resent
            )
        except _REFUSALS as error:
            return await self.details(request, access.channel.id, sentence(error))
        return see_other(request, f"/chat/c/{access.channel.id}/details?done={action}")

    async def join(self, request: WebRequest, name: str) -> bytes:
        access = await self._cloud.chat.channels.join(await self._open(request, name))
        return see_other(request, access.channel.url())

    async def leave(self, request: WebRequest, name: str) -> bytes:
        access = await self._open(request, name)
        try:
            await self._cloud.chat.channels.remove(access, access.user)
        except BadChannel as error:
            return await self.details(request, name, sentence(error))
        # The page of a public channel has the button that undoes this.
        return see_other(request, "/chat" if access.channel.is_private else access.channel.url())

    async def close(self, request: WebRequest, name: str) -> bytes:
        access = await self._open(request, name)
        if not access.channel.is_direct:
            raise BadChannel(tr("Only direct messages can be hidden. You can mute a channel."))
        await self._cloud.chat.lists.set_closed(access, True)
        return see_other(request, "/chat")

    async def level(self, request: WebRequest, name: str) -> bytes:
        access, level = await self._open(request, name), request.form().text("level")
        if level not in get_args(Level):
            raise WebError(400, tr("The level is “all”, “mentions” or “muted”."))
        await self._cloud.chat.lists.set_level(access, cast("Level", level))
        return see_other(request, access.channel.url())

    async def archive(self, request: WebRequest, name: str, *, is_archived: bool = True) -> bytes:
        access = await self._open(request, name)
        await self._cloud.chat.channels.update(access, is_archived=is_archived)
        return see_other(request, access.channel.url())

    async def unarchive(self, request: WebRequest, name: str) -> bytes:
        return await self.archive(request, name, is_archived=False)

    async def _page(
        self, request: WebRequest, template: str, access: Access[Read] | None = None, **values: Any
    ) -> bytes:
        frame = await frame_values(self._context, request, access)
        return self._context.page(request, f"chat/{template}.html", **frame, **values)

    async def _form_page(
        self,
        request: WebRequest,
        template: str,
        problem: str,
        access: Access[Read] | None = None,
        **values: Any,
    ) -> bytes:
        """Render a page with forms. After a problem, they still have what was entered."""
        return await self._page(
            request,
            template,
            access,
            problem=problem,
            entered=request.form() if problem else Form({}),
            max_name=MAX_NAME_CHARACTERS,
            max_topic=MAX_TOPIC_CHARACTERS,
            **values,
        )

    def _settings(self, form: Form) -> ChannelChanges:
        """Parse channel settings from a form, which has only the fields that the user may change."""
        changes = ChannelChanges(topic=form.text("topic"))
        if "name" in form.fields:
            changes["name"] = form.text("name")
        if "visibility" in form.fields:
            changes["is_private"] = form.text("visibility") != "public"
        if "managers" in form.fields:
            changes["managers"] = tuple(sorted(self._names(form, "managers")))
        return changes

    def _names(self, form: Form, field: str) -> list[str]:
        return self._context.cloud.renamed.parse_list(form.text(field, ""))
