"""Filters with which templates show senders, folders and the rows of mail lists."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import lru_cache, partial
from typing import Any, Final

from markupsafe import Markup

from penncloud.services.base.addresses import NamedAddress, comparable, parse_address_list
from penncloud.services.mail.folders import Folder
from penncloud.services.mail.mailbox_cells import Entry
from penncloud.services.mail.teamwork import ANSWERED_BY, SENT_BY, members_in
from penncloud.web.core.context import WebContext

# Rows of mail lists that are kept, because the same page is often shown again. A row has about 1 kB.
_CACHED_ROWS: Final = 4000


def add_filters(context: WebContext) -> None:
    templates, cluster = context.templates, context.cluster
    templates.filters.update(
        person=partial(person, domain=cluster.domain),
        people=partial(people, domain=cluster.domain),
        claimed_local_sender=partial(claimed_local_sender, domains=cluster.domains),
        folder_name=folder_name,
        answered_by=partial(members_in, prefix=ANSWERED_BY),
        sent_by=partial(members_in, prefix=SENT_BY),
    )
    template: Any = templates.get_template("mail/row.html").module
    row = lru_cache(_CACHED_ROWS)(template.message_row)
    templates.globals["message_rows"] = lambda messages, mail_url: Markup(
        "\n".join(row(each, mail_url) for each in messages)
    )


def person(sender: str, is_external: bool = False, *, domain: str) -> str:
    """Return the name in "Name <address>". Without a name, return the username or the address.

    `is_external`: another server has sent the message, so it may not be from a user of this domain.
    """
    name = sender.rpartition(" <")[0]
    if name.startswith('"'):
        name = re.sub(r"\\(.)", r"\1", name[1:].removesuffix('"'))
    address = sender.strip("<>")
    return name or (address if is_external else address.removesuffix(f"@{domain}"))


def folder_name(folder: Folder) -> str:
    """Return the name of a mail folder to show. IMAP calls the inbox INBOX."""
    return "Inbox" if folder.role == "inbox" else folder.name


def people(addresses: str, *, domain: str) -> str:
    """Return the names in an address list, separated by commas."""
    return ", ".join(person(str(each), domain=domain) for each in parse_address_list(addresses))


def claimed_local_sender(
    entry: Entry, senders: Sequence[NamedAddress] = (), *, domains: Sequence[str]
) -> str:
    """Return the address of a local user that another mail server claims as the sender, or "".

    `senders` are those of the message, if they are known; the entry has only the first one.
    """
    if not entry.is_external:
        return ""
    claimed = (each.address or each.name for each in senders or parse_address_list(entry.sender, 1))
    endings = tuple(comparable(f"@{each}") for each in domains)
    return next((text for text in claimed if comparable(text.rstrip(".")).endswith(endings)), "")
