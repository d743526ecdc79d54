"""Jinja filters that display senders, folders and the rows of mail lists."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Container, Iterable, Sequence
from functools import partial
from typing import Any, Final

from markupsafe import Markup

from penncloud.services.base.edits import Base
from penncloud.services.identity.profiles import Person, Persons
from penncloud.services.mail.addresses.local_addresses import claimed_local_sender
from penncloud.services.mail.conversations.lists import Conversation
from penncloud.services.mail.junk.reasons import reason_message
from penncloud.services.mail.mailbox.apart import KEYWORDS, MUTED
from penncloud.services.mail.mailbox.folder_labels import editable_name, folder_label
from penncloud.services.mail.mailbox.folders import MAX_NAME_CHARS, purpose_of
from penncloud.services.mail.mailbox.labels import MAX_LABEL_CHARS, Label, labels_among
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.services.mail.mailbox.views import label_view
from penncloud.services.mail.message.summary import shown_snippet
from penncloud.services.mail.unsubscribing import UNSUBSCRIBED, offer_of
from penncloud.web.core.context import WebContext
from penncloud.web.files import has_thumbnail
from penncloud.web.mail._correspondents import Correspondents
from penncloud.web.mail._filter_edits import filter_json

_DIGEST: Final = re.compile(r' data-digest="(\w+)"')
_INDENTATION: Final = re.compile(r"\n +")


def add_filters(context: WebContext) -> None:
    templates, cluster = context.templates, context.cluster
    templates.filters.update(
        claimed_local_sender=partial(claimed_local_sender, domains=cluster.domains),
        joined_rows=_joined_rows,
        shown_snippet=shown_snippet,
        is_muted=lambda message: KEYWORDS[MUTED] in message.flags,
        filter_json=filter_json,
        folder_name=folder_label,
        editable_name=editable_name,
        label_view=label_view,
        junk_reason=reason_message,
        folder_purpose=purpose_of,
        has_thumbnail=has_thumbnail,
        unsubscribe_offer=offer_of,
        is_unsubscribed=lambda message: UNSUBSCRIBED in message.flags,
    )
    cached: Any = templates.globals["cached"]

    def row(
        item: MailboxMessage | Conversation,
        mail_url: str,
        labels: tuple[Label, ...],
        *colleagues: Person,
    ) -> str:
        known = Correspondents(Persons({each.name: each for each in colleagues}), cluster.domain)
        each, conversation = (item.newest, item) if isinstance(item, Conversation) else (item, None)
        people = known.recipients(each.entry) if each.is_outgoing else (known.sender(each.entry),)
        senders = conversation and [known.sender(x.entry) for x in conversation.participants]
        deeds = known.done_by(each)
        replies = known.scheduled_replies(each)
        template: Any = context.templates.get_template("mail/row.html").module
        return _with_digest(
            template.message_row(
                each, mail_url, people, deeds, replies, conversation, senders, labels
            )
        )

    def rows(
        items: Sequence[MailboxMessage | Conversation],
        mail_url: str,
        known: Correspondents,
        labels: Sequence[Label] = (),
    ) -> list[str]:
        return [
            cached(
                row,
                x,
                mail_url,
                labels_among(labels, x.flags) if labels else (),
                *known.colleagues(shown_messages(x)),
            )
            for x in items
        ]

    templates.globals.update(
        edit_base=lambda **values: Base.of(values),
        apart_keywords=KEYWORDS,
        message_rows=rows,
        max_label_chars=MAX_LABEL_CHARS,
        max_folder_chars=MAX_NAME_CHARS,
    )


def _with_digest(row: Markup) -> str:
    html = _INDENTATION.sub("\n", str(row))
    digest = hashlib.blake2s(html.encode(), digest_size=6).hexdigest()
    return html.replace(" data-id=", f' data-digest="{digest}" data-id=', 1)


def _joined_rows(rows: Iterable[str], known: Container[str]) -> Markup:
    """Return the HTML of rows, with a placeholder for each row that the browser already has."""

    def shortened(row: str) -> str:
        digest = _DIGEST.search(row)
        return f'<li data-known="{digest[1]}"></li>' if digest and digest[1] in known else row

    return Markup("".join(map(shortened, rows) if known else rows))


def shown_messages(item: MailboxMessage | Conversation) -> Sequence[MailboxMessage]:
    """Return the messages whose senders or recipients appear in a list row."""
    if isinstance(item, MailboxMessage):
        return (item,)
    last = item.participants[-1]
    return item.participants if last is item.newest else (item.newest, *item.participants)
