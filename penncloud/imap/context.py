"""Services and settings that all sessions of an IMAP server use."""

from __future__ import annotations

from attrs import frozen
from twisted.internet.interfaces import IOpenSSLServerConnectionCreator

from penncloud.imap.fetch import MessageReader
from penncloud.imap.syntax import Refused
from penncloud.platform.config import Imap
from penncloud.platform.environment import Environment
from penncloud.services.identity.authentication import Authenticator
from penncloud.services.mail.bodies import Bodies
from penncloud.services.mail.folders import same_name
from penncloud.services.mail.local_delivery import LocalDelivery
from penncloud.services.mail.mailbox import Mailbox
from penncloud.services.mail.mailbox_reader import FolderStatus
from penncloud.store.table import Table


@frozen
class ImapContext:
    table: Table
    bodies: Bodies
    environment: Environment
    authenticator: Authenticator
    local_delivery: LocalDelivery
    reader: MessageReader
    config: Imap
    max_message_bytes: int
    certificate: IOpenSSLServerConnectionCreator | None


async def find_folder_by_name(
    mailbox: Mailbox, name: str, code: str = "NONEXISTENT", *, is_selectable: bool = True
) -> FolderStatus:
    """Return the folder with this name. Raises Refused with this response code.

    `is_selectable`: ignore folders that cannot contain messages.
    """
    found = [
        status
        for status in await mailbox.folders()
        if same_name(status.folder.name, name)
        and (status.folder.is_selectable or not is_selectable)
    ]
    if not found:
        raise Refused(f"[{code}] This mailbox does not exist")
    # Version 0.3 could create folders whose names differ only in their spelling.
    return min(found, key=lambda status: status.folder.name != name)
