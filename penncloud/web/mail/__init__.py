"""Webmail: `_mailbox` and `_attachments` show mail, `_changes` organizes it, and `_compose` writes it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial

from penncloud.platform.i18n import tr
from penncloud.services.files.tree.entries import FilesError
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.mailbox.folders import DRAFTS, BadFolder
from penncloud.services.mail.sending.drafts import AlreadySent
from penncloud.services.mail.sending.outbox import TooLarge
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.mail import (
    _apps,
    _conversations_api,
    _delegates,
    _delivery_api,
    _invitations,
    _lists,
    _lists_api,
    _mailbox_api,
    _other_accounts,
    _other_accounts_api,
    _provider_logins,
    _rules_api,
    _skipped_mail,
    _teamwork,
)
from penncloud.web.mail._actions import ActionPages
from penncloud.web.mail._api import api
from penncloud.web.mail._apps import mail_servers as mail_servers
from penncloud.web.mail._attachments import AttachmentPages
from penncloud.web.mail._changes import ChangePages
from penncloud.web.mail._compose import ComposePages
from penncloud.web.mail._correspondents import Correspondents
from penncloud.web.mail._frames import EMPTY_FRAME_ROUTE, Frames
from penncloud.web.mail._home_card import home_card
from penncloud.web.mail._later import LaterPages
from penncloud.web.mail._mailbox import MailboxPages
from penncloud.web.mail._messages import following_moves
from penncloud.web.mail._offline import MailCopies
from penncloud.web.mail._organizing import OrganizingPages
from penncloud.web.mail._places import (
    MailboxRouter,
    MailboxTopic,
    OwnMailboxTopic,
    folder_path,
    place_of,
)
from penncloud.web.mail._recipients import ATTENDEES, RecipientPages, read_recipients
from penncloud.web.mail._rules import RulePages
from penncloud.web.mail._search import SearchPages
from penncloud.web.mail._settings import SettingsPages
from penncloud.web.mail._sorting import SortingPages
from penncloud.web.mail._template_filters import add_filters
from penncloud.web.mail._templates import TemplatePages
from penncloud.web.mail.merge import mount as mount_merges

__all__ = ["ATTENDEES", "Correspondents", "folder_path", "mount", "read_recipients"]


def mount(app: Application, context: WebContext) -> None:
    context.offline.add("mail", MailCopies(context))
    context.home_cards.add(home_card(context))
    context.navigation.add(tr("Mail"), "/mail", icon="mail")
    context.events.add("mail", OwnMailboxTopic(context.cloud.table))
    context.events.add("mailbox", MailboxTopic(context.cloud))
    add_filters(context)
    _apps.mount(app, context)
    _apps.mount_policy(app, context)
    for each in (api, _delivery_api.api, _teamwork.api):
        each.mount(app, context)
    for each in (_mailbox_api.api, _rules_api.api, _rules_api.changes_api, _conversations_api.api):
        each.mount(app, context)
    if context.cloud.has_feature("lists"):
        _lists.mount_unsubscribing(app, context)
        with context.gates.of("lists"):
            _lists.mount(app, context)
            _lists_api.api.mount(app, context)
    _mount_other_accounts(app, context)
    mount_merges(app, context)
    places = MailboxRouter(app, context)
    get, post = places.route, partial(places.route, methods=["POST"])
    message = "/<folder_id>/<int:uid>"

    mailbox = MailboxPages(context)
    get("")(mailbox.folder)
    get("/search")(SearchPages(context).search)
    get("/new", is_personal=True)(mailbox.new_messages)
    get("/<folder_id>")(mailbox.folder)
    post("/<folder_id>/view", is_for_readers=True)(mailbox.switch_view)
    get(message)(following_moves(mailbox.message))
    get(f"{message}/html")(following_moves(mailbox.html))
    app.route(EMPTY_FRAME_ROUTE, access="open")(Frames(context).empty)
    post(f"{message}/images", is_for_delegates=False)(mailbox.images)
    get(f"{message}/raw")(following_moves(mailbox.raw))

    attachments = AttachmentPages(context)
    get(f"{message}/attachments/<int:number>")(following_moves(attachments.attachment))
    get(f"{message}/attachments")(following_moves(attachments.archive))
    post(f"{message}/save", errors={FilesError: 409}, is_for_readers=True)(attachments.save)

    changes = ChangePages(context)
    post("/change")(changes.change)
    post("/<folder_id>/move")(changes.move)
    post("/<folder_id>/mark")(changes.mark)
    post("/<folder_id>/star")(changes.star)
    post("/trash/delete")(changes.delete)

    _mount_settings(places, context)
    with context.gates.of("calendars"):
        _invitations.InvitationPages(context).mount(places)
    _delegates.mount(app, context)
    for pages in (LaterPages, SortingPages, ActionPages, _teamwork.TeamworkPages):
        pages(context).mount(places)
    _mount_writing(places, context, mailbox)
    TemplatePages(context).mount(places)
    RecipientPages(context).mount(app)


def _mount_other_accounts(app: Application, context: WebContext) -> None:
    if context.cloud.has_feature("other_accounts"):
        with context.gates.of("other_accounts"):
            _other_accounts.mount(app, context)
            _provider_logins.mount(app, context)
            _skipped_mail.mount(app, context)
            _other_accounts_api.api.mount(app, context)
            _other_accounts_api.changes_api.mount(app, context)


def _mount_writing(places: MailboxRouter, context: WebContext, mailbox: MailboxPages) -> None:
    get, post = places.route, partial(places.route, methods=["POST"])
    message = "/<folder_id>/<int:uid>"
    compose = ComposePages(context)
    get_form = partial(get, is_for_readers=False)
    get_form("/compose")(compose.compose)
    get_form("/compose/image")(compose.image)
    get("/compose/windows", is_personal=True)(compose.windows)
    get("/drafts/<int:uid>")(_draft_page(compose, mailbox))
    for how in ("reply", "reply-all", "forward", "edit"):
        get_form(f"{message}/{how}", defaults={"how": how})(following_moves(compose.page_from))
    max_bytes = context.cluster.max_message_bytes
    post_draft = partial(post, streamed=True, csrf_in_body=True, max_body_bytes=max_bytes)
    post_draft("/send")(compose.send)
    post_draft("/schedule", defaults={"is_later": True}, errors={BadFolder: 409})(compose.send)
    post_draft("/save")(compose.save)
    post_draft("/compare")(compose.compare)
    post_draft("/discard")(compose.discard)
    post_draft("/convert")(compose.convert)
    post("/undo-send", errors={AlreadySent: 409, QuotaExceeded: 409, TooLarge: 409})(compose.undo)


def _mount_settings(places: MailboxRouter, context: WebContext) -> None:
    get, post = places.route, partial(places.route, methods=["POST"])
    settings = SettingsPages(context)
    get("/settings", is_for_readers=False)(settings.show)
    post("/settings/reading-pane", is_personal=True)(settings.change_reading_pane)
    post("/settings/name")(settings.change_name)
    post("/settings/signature")(settings.change_signature)
    post("/settings/vacation")(settings.change_vacation)
    post("/settings/junk")(settings.change_junk_filter)
    organizing = OrganizingPages(context)
    post("/settings/folders", is_for_delegates=True)(organizing.change_folder)
    post("/settings/labels", is_for_delegates=True)(organizing.change_label)
    rules = RulePages(context)
    post("/settings/forwarding", is_personal=True)(rules.change_forwarding)
    get("/settings/filter", is_for_readers=False)(rules.edit_filter)
    post("/settings/filters")(rules.change_filters)


def _draft_page(
    compose: ComposePages, mailbox: MailboxPages
) -> Callable[..., Awaitable[bytes | None]]:
    async def show(request: WebRequest, uid: int) -> bytes | None:
        """Open a draft for editing, or only display it if the user cannot edit the mailbox."""
        if place_of(request).access.can_edit:
            return await compose.resume(request, uid)
        return await mailbox.message(request, DRAFTS, uid)

    return show
