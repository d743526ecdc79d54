"""Webmail: `_mailbox` and `_attachments` show mail, `_changes` organizes it, and `_compose` writes it."""

from __future__ import annotations

from penncloud.services.mail.mailbox_cells import mailbox_row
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
from penncloud.web.mail._mailbox import MailboxPages
from penncloud.web.mail._messages import Messages
from penncloud.web.mail._outgoing import Composer
from penncloud.web.mail._recipients import RecipientPages
from penncloud.web.mail._search import SearchPages
from penncloud.web.mail._settings import SettingsPages


def mount(app: Application, context: WebContext) -> None:
    context.navigation.add("Mail", "/mail", icon="mail")
    context.events.add("mail", RowHint(lambda session: mailbox_row(session.name)))
    add_filters(context)
    mail = context.cloud.mail
    local_delivery, outbox, suggestions = mail.delivery, mail.outbox, mail.suggestions
    messages = Messages(context.environment, local_delivery)
    attachment_pages = AttachmentPages(context, messages)
    change_pages = ChangePages(context, local_delivery)
    max_bytes = context.cluster.max_message_bytes
    mailbox_pages = MailboxPages(context, local_delivery, messages, outbox)
    composer = Composer(context, messages, context.cloud.files)
    compose_pages = ComposePages(context, outbox, mail.drafts, messages, suggestions, composer)

    _apps.mount(app, context)
    api.mount(app, context)
    message_path = "/mail/<folder_id>/<int:uid>"
    app.route("/mail")(mailbox_pages.inbox)
    app.route("/mail/search")(SearchPages(context, local_delivery).search)
    app.route("/mail/new")(mailbox_pages.new_messages)
    app.route("/mail/<folder_id>")(mailbox_pages.folder)
    _mount_settings(app, SettingsPages(context, local_delivery))
    app.route("/mail/change", methods=["POST"])(change_pages.change)
    app.route("/mail/<folder_id>/move", methods=["POST"])(change_pages.move)
    app.route("/mail/<folder_id>/mark", methods=["POST"])(change_pages.mark)
    app.route("/mail/<folder_id>/star", methods=["POST"])(change_pages.star)
    app.route("/mail/trash/delete", methods=["POST"])(change_pages.delete)
    app.route(message_path)(mailbox_pages.message)
    app.route(f"{message_path}/html")(mailbox_pages.html)
    app.route(f"{message_path}/images", methods=["POST"])(mailbox_pages.images)
    app.route(f"{message_path}/raw")(mailbox_pages.raw)
    app.route(f"{message_path}/attachments/<int:number>")(attachment_pages.attachment)
    app.route(f"{message_path}/attachments")(attachment_pages.archive)
    app.route(f"{message_path}/save", methods=["POST"])(attachment_pages.save)
    app.route("/mail/compose")(compose_pages.compose)
    recipient_pages = RecipientPages(context, suggestions)
    app.route("/mail/recipients")(recipient_pages.suggest)
    app.route("/mail/recipients/check", methods=["POST"])(recipient_pages.check)
    app.route("/mail/files")(FilePicker(context, context.cloud.files).show)
    app.route("/mail/compose/image")(compose_pages.image)
    app.route("/mail/undo-send", methods=["POST"])(compose_pages.undo)
    app.route("/mail/drafts/<int:uid>")(compose_pages.resume)
    app.route(f"{message_path}/reply")(compose_pages.reply)
    app.route(f"{message_path}/reply-all")(compose_pages.reply_all)
    app.route(f"{message_path}/forward")(compose_pages.forward)
    app.route(f"{message_path}/edit")(compose_pages.edit)
    for path, function in (
        ("/mail/send", compose_pages.send),
        ("/mail/save", compose_pages.save),
        ("/mail/discard", compose_pages.discard),
        ("/mail/convert", compose_pages.convert),
    ):
        app.route(
            path, methods=["POST"], streamed=True, csrf_in_body=True, max_body_bytes=max_bytes
        )(function)


def _mount_settings(app: Application, pages: SettingsPages) -> None:
    app.route("/mail/settings")(pages.show)
    app.route("/mail/settings/reading-pane", methods=["POST"])(pages.change_reading_pane)
    app.route("/mail/settings/folders", methods=["POST"])(pages.change_folder)
    app.route("/mail/settings/filters", methods=["POST"])(pages.change_filters)
    app.route("/mail/settings/name", methods=["POST"])(pages.change_name)
    app.route("/mail/settings/signature", methods=["POST"])(pages.change_signature)
    app.route("/mail/settings/vacation", methods=["POST"])(pages.change_vacation)
