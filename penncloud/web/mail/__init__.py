"""Webmail: `_mailbox` and `_attachments` show mail, `_changes` organizes it, and `_compose` writes it."""

from __future__ import annotations

from functools import partial

from penncloud.services.files.entries import FilesError
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.drafts import AlreadySent
from penncloud.services.mail.mailbox_cells import mailbox_row
from penncloud.services.mail.outbox import TooLarge
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.topics import RowHint
from penncloud.web.mail import _apps
from penncloud.web.mail._api import api
from penncloud.web.mail._attachments import AttachmentPages
from penncloud.web.mail._changes import ChangePages
from penncloud.web.mail._compose import ComposePages
from penncloud.web.mail._file_picker import FilePicker
from penncloud.web.mail._filters import add_filters
from penncloud.web.mail._layout import MailPages, folder_path
from penncloud.web.mail._mailbox import MailboxPages
from penncloud.web.mail._messages import Messages
from penncloud.web.mail._recipients import RecipientPages
from penncloud.web.mail._search import SearchPages
from penncloud.web.mail._settings import SettingsPages

__all__ = ["MailPages", "folder_path", "mount"]


def mount(app: Application, context: WebContext) -> None:
    context.navigation.add("Mail", "/mail", icon="mail")
    context.events.add("mail", RowHint(lambda session: mailbox_row(session.name)))
    add_filters(context)
    _apps.mount(app, context)
    api.mount(app, context)
    get, post = app.route, partial(app.route, methods=["POST"])
    messages = Messages(context.cloud)
    message = "/mail/<folder_id>/<int:uid>"

    mailbox = MailboxPages(context, messages)
    get("/mail")(mailbox.folder)
    get("/mail/search")(SearchPages(context).search)
    get("/mail/new")(mailbox.new_messages)
    get("/mail/<folder_id>")(mailbox.folder)
    get(message)(mailbox.message)
    get(f"{message}/html")(mailbox.html)
    post(f"{message}/images")(mailbox.images)
    get(f"{message}/raw")(mailbox.raw)

    attachments = AttachmentPages(context, messages)
    get(f"{message}/attachments/<int:number>")(attachments.attachment)
    get(f"{message}/attachments")(attachments.archive)
    post(f"{message}/save", errors={FilesError: 409})(attachments.save)

    changes = ChangePages(context)
    post("/mail/change")(changes.change)
    post("/mail/<folder_id>/move")(changes.move)
    post("/mail/<folder_id>/mark")(changes.mark)
    post("/mail/<folder_id>/star")(changes.star)
    post("/mail/trash/delete")(changes.delete)

    settings = SettingsPages(context)
    get("/mail/settings")(settings.show)
    post("/mail/settings/reading-pane")(settings.change_reading_pane)
    post("/mail/settings/folders")(settings.change_folder)
    post("/mail/settings/filters")(settings.change_filters)
    post("/mail/settings/name")(settings.change_name)
    post("/mail/settings/signature")(settings.change_signature)
    post("/mail/settings/vacation")(settings.change_vacation)

    compose, recipients = ComposePages(context, messages), RecipientPages(context)
    get("/mail/compose")(compose.compose)
    get("/mail/compose/image")(compose.image)
    get("/mail/drafts/<int:uid>")(compose.resume)
    for how in ("reply", "reply-all", "forward", "edit"):
        get(f"{message}/{how}", defaults={"how": how})(compose.page_from)
    get("/mail/recipients")(recipients.suggest)
    post("/mail/recipients/check")(recipients.check)
    get("/mail/files", errors={FilesError: 404})(FilePicker(context).show)
    max_bytes = context.cluster.max_message_bytes
    post_draft = partial(post, streamed=True, csrf_in_body=True, max_body_bytes=max_bytes)
    post_draft("/mail/send")(compose.send)
    post_draft("/mail/save")(compose.save)
    post_draft("/mail/discard")(compose.discard)
    post_draft("/mail/convert")(compose.convert)
    post("/mail/undo-send", errors={AlreadySent: 409, QuotaExceeded: 409, TooLarge: 409})(
        compose.undo
    )
