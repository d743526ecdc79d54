"""Slack-compatible incoming webhooks: the URLs that receive messages, their page, and their API endpoints."""

from __future__ import annotations

from contextlib import suppress
from typing import Annotated, Final

import msgspec
from attrs import frozen
from msgspec import Meta

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import NotAllowed, Read
from penncloud.services.chat.access import Access
from penncloud.services.chat.model import BadChannel, NoSuchMessage
from penncloud.services.chat.slack.payloads import (
    MAX_PAYLOAD_BYTES,
    MAX_SHOWN_CHARACTERS,
    BadPayload,
    read_payload,
)
from penncloud.services.chat.webhooks import BadWebhook, NoSuchWebhook, Sender, Webhook, webhook_url
from penncloud.services.identity.logins.sessions import Session
from penncloud.web.chat._frame import frame_values
from penncloud.web.chat._pages import (
    ERRORS,
    NO_SUCH_CHANNEL,
    NOT_ALLOWED,
    ChatPages,
    open_for,
)
from penncloud.web.core.api import CODES, Call, Endpoints
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.endpoints import Body, Page, Paging, Refusal
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import MultipartFormParser, PartBegins, PartData
from penncloud.web.core.request import WebRequest

api = Endpoints("chat")

_ROOT: Final = "/hooks"
_SLACK_CODES: Final = {400: "invalid_payload", 404: "no_service", 429: "rate_limited"}
_ENDPOINT: Final = "/chat/channels/{name}/webhooks"


class _SlackError(WebError):
    """An error response in Slack's format. The message is Slack's error code."""


@frozen(kw_only=True)
class _Login(Session):
    sender: Sender


class _Receiver(Pages):
    async def log_in(self, request: WebRequest) -> Session:
        """Check the token before the body is received. It can have slashes, as in Slack."""
        token = request.path.decode("ascii", "replace").removeprefix(_ROOT).replace("/", "")
        try:
            sender = await self._cloud.chat.webhooks.verify(token)
        except NoSuchWebhook as error:
            raise _SlackError(404, "no_service") from error
        except NotAllowed as error:
            raise _SlackError(403, "action_prohibited") from error
        return _Login(sender.access.user, sender=sender)

    async def receive(self, request: WebRequest, **_: str) -> bytes:
        assert isinstance(request.session, _Login)
        try:
            payload = await self._context.environment.run_in_thread(read_payload, _body(request))
            await self._cloud.chat.webhooks.post(request.session.sender, payload)
        except BadPayload as error:
            raise _SlackError(400, str(error)) from error
        except NoSuchWebhook as error:
            raise _SlackError(404, "no_service") from error
        except NoSuchMessage as error:
            raise _SlackError(400, "invalid_thread_ts") from error
        except NotAllowed as error:
            raise _SlackError(410, "channel_is_archived") from error
        return _plain(request, "ok")


def _body(request: WebRequest) -> bytes:
    """Return the body, or its field `payload` if it was sent with `curl --form`."""
    kind = request.getHeader("content-type") or ""
    if not kind.lower().startswith("multipart/form-data"):
        return request.data
    pieces, is_payload = [], False
    for event in MultipartFormParser(kind).feed(request.data):
        if isinstance(event, PartBegins):
            is_payload = event.name == "payload"
        elif isinstance(event, PartData) and is_payload:
            pieces.append(event.data)
    return b"".join(pieces)


def _plain(request: WebRequest, text: str) -> bytes:
    request.setHeader("content-type", "text/plain; charset=utf-8")
    return text.encode()


def _error_body(request: WebRequest, error: WebError) -> bytes:
    code = _SLACK_CODES.get(error.status) or CODES.get(error.status, "failed")
    return _plain(request, error.message if isinstance(error, _SlackError) else code)


class _WebhookPages(ChatPages):
    async def show(
        self, request: WebRequest, name: str, problem: str = "", new_url: str = ""
    ) -> bytes:
        chat, access = self._cloud.chat, await self._open(request, name)
        webhooks = await chat.webhooks.all(access)
        return self._context.page(
            request,
            "chat/webhooks.html",
            problem,
            409,
            **await frame_values(self._context, request, access),
            webhooks=webhooks,
            people=await self._cloud.people.get_many(each.creator for each in webhooks),
            may_manage=await access.may_manage(),
            entered=request.form().text("name", "") if problem else "",
            max_name=MAX_SHOWN_CHARACTERS,
            new_url=new_url,
            done=tr("Webhook revoked.") if request.query.text("done", "") else "",
        )

    async def create(self, request: WebRequest, name: str) -> bytes:
        access = await self._open(request, name)
        try:
            _, token = await self._cloud.chat.webhooks.create(
                access, request.form().text("name", ""), actor=access.user, requester=request.login
            )
        except (BadWebhook, BadChannel) as error:
            return await self.show(request, name, sentence(error))
        url = webhook_url(self._context.config.lb_url, token)
        return await self.show(request, name, new_url=url)

    async def revoke(self, request: WebRequest, name: str) -> bytes:
        access = await self._open(request, name)
        with suppress(NoSuchWebhook):
            webhook_id = request.form().text("id")
            await self._cloud.chat.webhooks.revoke(access, webhook_id, actor=access.user)
        return see_other(request, f"/chat/c/{access.channel.id}/webhooks?done=revoked")

    async def _open(self, request: WebRequest, name: str) -> Access[Read]:
        access = await super()._open(request, name)
        if access.channel.is_direct:
            raise WebError(404, tr("Only channels have webhooks."))
        return access


class NewWebhook(Body, frozen=True):
    name: Annotated[str, Meta(min_length=1, max_length=MAX_SHOWN_CHARACTERS)]


class CreatedWebhook(Webhook, frozen=True):
    """A new webhook. `url` is a secret, and is not shown again."""

    url: str


@api.route("GET", _ENDPOINT, NO_SUCH_CHANNEL)
async def list_webhooks(call: Call, name: str, paging: Paging) -> Page[Webhook]:
    """List the incoming webhooks of a channel."""
    webhooks = await call.cloud.chat.webhooks.all(await open_for(call, name))
    return paging.cut(webhooks, lambda each: f"{each.created.isoformat()} {each.id}")


@api.route(
    "POST",
    _ENDPOINT,
    NO_SUCH_CHANNEL,
    NOT_ALLOWED,
    Refusal(409, "bad_webhook", (BadWebhook, BadChannel)),
    status=201,
)
async def create_webhook(call: Call, name: str, body: NewWebhook) -> CreatedWebhook:
    """Create a Slack-compatible incoming webhook URL.

    It is revoked when you leave the channel, or revoke the token of this request.
    """
    access = await open_for(call, name)
    webhook, token = await call.cloud.chat.webhooks.create(
        access,
        body.name,
        actor=call.user,
        requester=call.rights.account,
        token_id=call.rights.token_id,
    )
    url = webhook_url(call.context.config.lb_url, token)
    return CreatedWebhook(**msgspec.structs.asdict(webhook), url=url)


@api.route(
    "DELETE",
    _ENDPOINT + "/{webhook_id}",
    NO_SUCH_CHANNEL,
    NOT_ALLOWED,
    Refusal(404, "no_such_webhook", NoSuchWebhook),
)
async def revoke_webhook(call: Call, name: str, webhook_id: str) -> None:
    """Revoke one of your webhooks, or any as a manager of the channel."""
    access = await open_for(call, name)
    await call.cloud.chat.webhooks.revoke(access, webhook_id, actor=call.user)


def mount(app: Application, context: WebContext) -> None:
    receiver, pages = _Receiver(context), _WebhookPages(context)
    api.mount(app, context)
    app.set_error_body(_ROOT, _error_body)
    app.route(
        _ROOT + "/<path:token>",
        methods=["POST"],
        access="program",
        log_in=receiver.log_in,
        max_body_bytes=MAX_PAYLOAD_BYTES,
    )(receiver.receive)
    page = "/chat/c/<name>/webhooks"
    app.route(page, errors=ERRORS)(pages.show)
    app.route(page, methods=["POST"], errors=ERRORS)(pages.create)
    app.route(page + "/revoke", methods=["POST"], errors=ERRORS)(pages.revoke)
