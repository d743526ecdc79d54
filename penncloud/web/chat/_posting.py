"""Routes that post and edit messages and create documents in a channel.

Scripts see the results in the channel's live feed.
"""

from __future__ import annotations

import msgspec

from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.edits import Base
from penncloud.services.base.rights import Edit, Read
from penncloud.services.chat.access import Access
from penncloud.services.chat.model import BadMessage, NoSuchMessage
from penncloud.services.chat.posting.attachments import NoSuchAttachment
from penncloud.services.chat.posting.flood import TooManyMessages
from penncloud.services.chat.posting.messages import clean_text
from penncloud.services.cooperation import CannotCreateDocument
from penncloud.services.identity.accounts import NoSuchAccount
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.web.chat._frame import channel_page, channel_values, frame_values
from penncloud.web.chat._pages import ERRORS, ChatPages
from penncloud.web.chat._rendering import rendered_for_author
from penncloud.web.core.application import Application, json_response, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.edits import Shown, ask_on_conflict
from penncloud.web.core.errors import sentence
from penncloud.web.core.offline import is_from_outbox
from penncloud.web.core.request import WebRequest


class _NewMessage(msgspec.Struct, forbid_unknown_fields=True):
    id: str
    text: str
    thread: str = ""
    attachments: list[str] = []
    also_to_channel: bool = False


class _Edit(msgspec.Struct, forbid_unknown_fields=True):
    """The request body for editing a chat message.

    `seen` is the text before the edit. A message that is still being sent has no merge base from a server.
    """

    text: str
    seen: str | None = None
    base: str = ""


class _Reaction(msgspec.Struct, forbid_unknown_fields=True):
    emoji: str
    on: bool


class _Forward(msgspec.Struct, forbid_unknown_fields=True):
    id: str
    to: str  # the id of a channel, or `@` and a username
    note: str = ""


class _Pin(msgspec.Struct, forbid_unknown_fields=True):
    on: bool


async def _post_form(context: WebContext, request: WebRequest, access: Access[Read]) -> bytes:
    """Post a chat message from a plain HTML form, as sent by a browser without JavaScript.

    If it is refused, the page keeps the typed text.
    """
    chat, form = context.cloud.chat, request.form()
    new = _NewMessage(form.text("id"), form.text("text", ""), form.text("thread", ""))
    try:
        message = await chat.messages.post(
            access,
            new.text,
            new.id,
            thread=new.thread,
            also_to_channel="also_to_channel" in form.fields,
        )
    except (BadMessage, NoSuchMessage) as error:
        problem, status = message_of(error), 422
    except TooManyMessages as error:
        problem, status = error.advice, 429
    else:
        await chat.lists.mark_read(access, message.id)
        place = f"?thread={message.thread}" if message.thread else "#end"
        return see_other(request, access.channel.url() + place)
    refusal = {"refused": new, "problem": problem, "problem_status": status}
    return channel_page(context, request, await channel_values(context, request, access) | refusal)


class _Posting(ChatPages):
    async def post(self, request: WebRequest, name: str) -> bytes:
        access = await self._open(request, name)
        if request.wants_page:
            return await _post_form(self._context, request, access)
        new = request.json(_NewMessage)
        message = await self._cloud.chat.messages.post(
            access,
            await self._stored_text(access, new.text),
            new.id,
            thread=new.thread,
            attachments=new.attachments,
            also_to_channel=new.also_to_channel,
            is_watched=not (is_from_outbox(request) or new.thread),
        )
        author = request.login.person
        html = await rendered_for_author(self._context, access.channel, message, author)
        return json_response(request, {"id": message.id, "thread": message.thread, "html": html})

    async def source(self, request: WebRequest, name: str, message_id: str) -> bytes:
        """Return the text of a message as it was typed, for editing."""
        access = await self._open(request, name)
        message = await access.history.get(message_id)
        mentions = await self._guest_mentions(access, message.text)
        return json_response(request, {"text": mentions.typed(message.text)})

    async def edit(self, request: WebRequest, name: str, message_id: str) -> bytes:
        access = await self._open(request, name)
        edit = request.json(_Edit)
        mentions = await self._guest_mentions(access, f"{edit.text}\n{edit.seen}")
        base = Base.parse(edit.base)
        if edit.seen is not None:
            base = base.with_defaults({"text": clean_text(mentions.stored(edit.seen))})
        with ask_on_conflict({"text": Shown(tr("Message"), mentions.typed, is_long=True)}):
            await self._cloud.chat.messages.edit(
                access, message_id, mentions.stored(edit.text), base
            )
        return json_response(request, {})

    async def delete(self, request: WebRequest, name: str, message_id: str) -> bytes:
        await self._cloud.chat.messages.delete(await self._open(request, name), message_id)
        return json_response(request, {})

    async def react(self, request: WebRequest, name: str, message_id: str) -> bytes:
        access, reaction = await self._open(request, name), request.json(_Reaction)
        await self._cloud.chat.messages.react(access, message_id, reaction.emoji, is_on=reaction.on)
        return json_response(request, {})

    async def pin(self, request: WebRequest, name: str, message_id: str) -> bytes:
        access = await self._open(request, name)
        await self._cloud.chat.messages.pin(access, message_id, is_on=request.json(_Pin).on)
        return json_response(request, {})

    async def forward(self, request: WebRequest, name: str, message_id: str) -> bytes:
        chat, new = self._cloud.chat, request.json(_Forward)
        source = await self._open(request, name)
        if new.to.startswith("@"):
            target = await chat.channels.direct(source.user, [self._cloud.renamed.key(new.to[1:])])
        else:
            target = await self._open(request, new.to)
        message = await chat.forwarding.forward(source, message_id, target, new.note, new.id)
        return json_response(request, {"url": target.channel.url(message.id)})


class _NewDocument(ChatPages):
    """The page that creates a document and posts its link."""

    async def show(self, request: WebRequest, name: str, problem: str = "") -> bytes:
        access = await (await self._open(request, name)).require(Edit)
        return self._context.page(
            request,
            "chat/new_document.html",
            problem=problem,
            entered=request.form().text("title", "") if problem else "",
            request_id=self._context.environment.entropy(16).hex(),
            **await frame_values(self._context, request, access) | {"is_place": False},
        )

    async def create(self, request: WebRequest, name: str) -> bytes:
        access, form = await self._open(request, name), request.form()
        try:
            document = await self._cloud.chat.documents.create(
                access, form.text("title", ""), form.text("id")
            )
        except (CannotCreateDocument, QuotaExceeded) as error:
            return await self.show(request, name, sentence(error))
        return see_other(request, document.path)


def mount(app: Application, context: WebContext) -> None:
    pages = _Posting(context)
    app.route("/chat/c/<name>/messages", methods=["POST"], errors=ERRORS, guests=True)(pages.post)
    message = "/chat/c/<name>/messages/<message_id>"
    app.route(message, errors=ERRORS, guests=True)(pages.source)
    app.route(message, methods=["POST"], errors=ERRORS, guests=True)(pages.edit)
    app.route(f"{message}/delete", methods=["POST"], errors=ERRORS, guests=True)(pages.delete)
    app.route(f"{message}/reactions", methods=["POST"], errors=ERRORS, guests=True)(pages.react)
    app.route(f"{message}/pin", methods=["POST"], errors=ERRORS, guests=True)(pages.pin)
    refusals = {**ERRORS, NoSuchAccount: 404, NoSuchAttachment: 404}
    app.route(f"{message}/forward", methods=["POST"], errors=refusals)(pages.forward)
    document = _NewDocument(context)
    app.route("/chat/c/<name>/document", errors=ERRORS)(document.show)
    app.route("/chat/c/<name>/document", methods=["POST"], errors=ERRORS)(document.create)
