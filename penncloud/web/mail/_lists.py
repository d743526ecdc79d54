"""The pages of mailing lists: the public ones for joining and leaving, and those of the managers."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from penncloud.platform.i18n import tr, trc
from penncloud.services.base.rights import SYSTEM, NotAllowed
from penncloud.services.formats.addresses import BadAddress
from penncloud.services.formats.csv_tables import NotATable
from penncloud.services.mail.list_feature import ListsFeature
from penncloud.services.mail.lists.management import (
    AddedSubscribers,
    HeldPost,
    ManagedList,
    NoSuchPost,
    NoSuchSubscriber,
)
from penncloud.services.mail.lists.member_files import MAX_FILE_BYTES, MEMBER_LAYOUT, member_text
from penncloud.services.mail.lists.notifications import REASONS
from penncloud.services.mail.lists.roster import TooManySubscribers
from penncloud.services.mail.lists.rows import LIST_FIELDS, BadListSettings, NoSuchList, Request
from penncloud.services.mail.lists.subscriptions import BadLink
from penncloud.web.core.application import (
    Application,
    ErrorStatuses,
    see_other,
    send_download,
)
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.errors import sentence
from penncloud.web.core.fields import Inputs, conflict_labels
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.tables import ColumnsView, TableUpload, answered_forms

_PAGE_SIZE: Final = 100
# The question about the columns sends the file again, as Base64.
_MAX_ADDING_BYTES: Final = 2 * MAX_FILE_BYTES
_ERRORS: Final[ErrorStatuses] = {
    NoSuchList: 404,
    NoSuchPost: 404,
    NoSuchSubscriber: 404,
    NotAllowed: 403,
    TooManySubscribers: 409,
}
_DONE: Final = {
    "settings": tr("Settings saved."),
    "remove": tr("Address removed."),
    "resume": tr("The address will receive posts again."),
    "approve": tr("The post is being sent."),
    "discard": tr("Post deleted."),
}


def mount(app: Application, context: WebContext) -> None:
    get = partial(app.route, errors=_ERRORS)
    post = partial(get, methods=["POST"])
    public = _PublicPages(context)
    get("/lists/<name>", access="public")(public.show)
    post("/lists/<name>", access="public")(public.request_link)
    get("/lists/<name>/subscribe/<code>", methods=["GET", "POST"], access="open")(public.subscribe)

    pages = _ManagerPages(context)
    path = "/account/groups/<name>/list"
    get(path)(pages.show)
    post(f"{path}/settings")(pages.change)
    post(f"{path}/add", csrf_in_body=True, max_body_bytes=_MAX_ADDING_BYTES)(pages.add)
    get(f"{path}/subscribers")(pages.export)
    post(f"{path}/subscribers")(pages.change_subscriber)
    get(f"{path}/held/<post_id>")(pages.held)
    get(f"{path}/held/<post_id>/raw")(pages.raw)
    post(f"{path}/held/<post_id>")(pages.decide)


def mount_unsubscribing(app: Application, context: WebContext) -> None:
    """Mount the unsubscribe route, which works even while mailing lists are switched off."""
    # The code is the proof. Mail providers send neither cookies nor a CSRF token (RFC 8058, 3.1).
    by_code = partial(app.route, errors=_ERRORS, methods=["GET", "POST"], access="open")
    by_code("/lists/<name>/unsubscribe/<code>")(_PublicPages(context).unsubscribe)


class _PublicPages(Pages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._subscriptions = context.cloud.feature(ListsFeature).subscriptions

    async def show(self, request: WebRequest, name: str, problem: str = "") -> bytes:
        mailing_list = await self._subscriptions.open(name.lower())
        return self._context.page(
            request,
            "mail/list_public.html",
            problem,
            list=mailing_list,
            settings=await mailing_list.settings(),
            typed=request.form().text("address", "") if problem else "",
            is_sent="sent" in request.query.fields,
        )

    async def request_link(self, request: WebRequest, name: str) -> bytes:
        mailing_list = await self._subscriptions.open(name)
        form = request.form()
        action: Request = "unsubscribe" if form.text("action", "") == "unsubscribe" else "subscribe"
        try:
            await self._subscriptions.request(
                mailing_list, action, form.text("address"), request.client_address
            )
        except BadAddress as error:
            return await self.show(request, name, sentence(error))
        return see_other(request, f"/lists/{name}?sent=1")

    async def subscribe(self, request: WebRequest, name: str, code: str) -> bytes:
        return await self._follow_link(request, name, code, is_joining=True)

    async def unsubscribe(self, request: WebRequest, name: str, code: str) -> bytes:
        return await self._follow_link(request, name, code, is_joining=False)

    async def _follow_link(
        self, request: WebRequest, name: str, code: str, *, is_joining: bool
    ) -> bytes:
        """Handle a subscribe or unsubscribe link: GET asks for confirmation, and POST applies it.

        Mail scanners open links, so GET changes nothing. POST must not redirect (RFC 8058, 3.1).
        """
        subscriptions = self._subscriptions
        is_done = request.method == b"POST"
        await self._context.address_reader(request)
        page = partial(self._context.page, request, "mail/list_link.html", name=name)
        read = subscriptions.subscribing if is_joining else subscriptions.unsubscribing
        try:
            mailing_list, address = await read(name, code)
        except BadLink as error:
            return page(sentence(error), 404)
        if is_done and address:
            if is_joining:
                await subscriptions.confirm(mailing_list, address, request.client_address)
            else:
                await subscriptions.roster(mailing_list).unsubscribe(address)
        return page(
            list=mailing_list,
            address=address,
            is_joining=is_joining,
            is_done=is_done or not address,
        )


class _ManagerPages(Pages):
    async def show(
        self,
        request: WebRequest,
        name: str,
        problem: str = "",
        added: AddedSubscribers | None = None,
        sent: Form | None = None,
    ) -> bytes:
        managed = await self._open(request, name)
        overview = await managed.overview()
        query = request.query
        start = query.text("start", "")[:200]
        subscribers = await managed.subscribers(query.text("after", ""), _PAGE_SIZE + 1, start)
        return self._context.page(
            request,
            "mail/list_manage.html",
            problem,
            group=await self._cloud.groups.get(name),
            list=overview,
            inputs=Inputs.of(LIST_FIELDS, overview.settings, sent),
            public_url=f"{self._context.config.lb_url.rstrip('/')}/lists/{name}",
            subscribers=subscribers[:_PAGE_SIZE],
            has_more=len(subscribers) > _PAGE_SIZE,
            start=start,
            added=added,
            forms=await answered_forms(self._context, request),
            reasons=REASONS,
            done=_DONE.get(query.text("done", ""), ""),
        )

    async def change(self, request: WebRequest, name: str) -> bytes:
        managed = await self._open(request, name)
        form = request.form()
        try:
            with ask_on_conflict(conflict_labels(LIST_FIELDS), form):
                await managed.change(LIST_FIELDS.parse(form.fields), read_base(form))
        except BadListSettings as error:
            return await self.show(request, name, sentence(error), sent=form)
        return _back(request, name, "settings")

    async def add(self, request: WebRequest, name: str) -> bytes:
        sent = request.form_with_file("file", _MAX_ADDING_BYTES)
        managed = await self._open(request, name)
        context, back_url = self._context, f"/account/groups/{name}/list"
        try:
            upload = await TableUpload.read(context, request, sent, MAX_FILE_BYTES)
            form, codec = upload.text.form, upload.text.codec
            if upload.text.needs_question:
                return upload.text.ask(context, request, back_url)
            data = upload.text.data or form.text("addresses", "").encode()
            text = await context.environment.run_in_thread(member_text, data, codec)
            view = await ColumnsView.read(context, form, text, MEMBER_LAYOUT)
            if not view.is_answered and (upload.remark or not view.table.is_list):
                return view.ask(context, request, upload, back_url)
            if view.problem:
                return view.ask(context, request, upload, back_url, sentence(view.problem))
            added = await managed.add(data, codec, view.choices)
        except (NotATable, TooManySubscribers) as error:
            return await self.show(request, name, sentence(error))
        return await self.show(request, name, added=added)

    async def export(self, request: WebRequest, name: str) -> None:
        pieces = (await self._open(request, name)).export()
        request.rights.hold(partial(self._open, request, name))
        await send_download(request, f"{name}.csv", "text/csv; charset=utf-8", pieces)

    async def change_subscriber(self, request: WebRequest, name: str) -> bytes:
        managed = await self._open(request, name)
        form = request.form()
        if "resume" in form.fields:
            await managed.resume(form.text("resume"))
            return _back(request, name, "resume")
        address = form.text("remove")
        if not form.text("confirmed", ""):
            return self._ask(
                request,
                name,
                "subscribers",
                {"remove": address},
                question=tr("Remove {address} from the list?", address=address),
                effect=tr(
                    "The list forgets this address. If its owner has unsubscribed, an import can "
                    "subscribe it again."
                ),
                button=tr("Remove"),
            )
        await managed.remove(address)
        return _back(request, name, "remove")

    async def held(self, request: WebRequest, name: str, post_id: str) -> bytes:
        post, text, attachments = await (await self._open(request, name)).preview(post_id)
        return self._context.page(
            request,
            "mail/list_held.html",
            name=name,
            post=post,
            text=text,
            attachments=attachments,
            reasons=REASONS,
        )

    async def raw(self, request: WebRequest, name: str, post_id: str) -> None:
        pieces = await (await self._open(request, name)).download(post_id)
        request.rights.hold(partial(self._open, request, name))
        await send_download(request, f"{name}.eml", "application/octet-stream", pieces)

    async def decide(self, request: WebRequest, name: str, post_id: str) -> bytes:
        managed = await self._open(request, name)
        form = request.form()
        is_approved = form.text("action") == "approve"
        try:
            if not (is_approved or form.text("confirmed", "")):
                return self._ask_to_discard(request, name, await managed.held(post_id))
            await managed.decide(post_id, is_approved=is_approved)
        except NoSuchPost as error:
            return await self.show(request, name, sentence(error))
        return _back(request, name, "approve" if is_approved else "discard")

    def _ask_to_discard(self, request: WebRequest, name: str, post: HeldPost) -> bytes:
        subject = post.subject or tr("(no subject)")
        return self._ask(
            request,
            name,
            f"held/{post.id}",
            {"action": "discard"},
            question=tr("Discard the post “{subject}”?", subject=subject),
            effect=tr(
                "The post from {sender} is permanently deleted. Its author is told, if the address "
                "is verified.",
                sender=post.sender,
            ),
            button=trc("a held post", "Discard"),
        )

    def _ask(
        self, request: WebRequest, name: str, path: str, fields: Mapping[str, str], **texts: str
    ) -> bytes:
        """Show a page that asks before it posts `fields` to a `path` below the list's page."""
        back = f"/account/groups/{name}/list"
        values: dict[str, Any] = {
            "entry": "profile",
            "action": f"{back}/{path}",
            "back": back,
            **texts,
        }
        return self._context.page(request, "mail/confirm_removal.html", fields=fields, **values)

    async def _open(self, request: WebRequest, name: str) -> ManagedList:
        login = request.login
        lists = self._cloud.feature(ListsFeature)
        return await lists.manage(SYSTEM if login.is_admin else login.name, name, login.name)


def _back(request: WebRequest, name: str, done: str) -> bytes:
    return see_other(request, f"/account/groups/{name}/list?done={done}")
