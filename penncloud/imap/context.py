"""Services and settings that all sessions of an IMAP server use."""

from __future__ import annotations

from twisted.internet.interfaces import IOpenSSLServerConnectionCreator

from penncloud.imap.fetch import MessageReader
from penncloud.imap.namespaces import Namespaces
from penncloud.platform.config import Imap
from penncloud.services.cloud import Cloud
from penncloud.services.mail.mailbox.listings import Listings


class ImapContext:
    def __init__(
        self,
        cloud: Cloud,
        config: Imap,
        certificate: IOpenSSLServerConnectionCreator | None,
        *,
        reader: MessageReader | None = None,
        listings: Listings | None = None,
    ) -> None:
        self.environment = cloud.environment
        self.authenticator = cloud.authenticator
        self.login_watches = cloud.authenticator.login_watches
        self.quotas = cloud.quotas
        self.mail = cloud.mail
        self.reader = reader or MessageReader(cloud.environment, cloud.mail.bodies)
        self.listings = listings or Listings()
        self.max_message_bytes = cloud.cluster.max_message_bytes
        self.config = config
        self.certificate = certificate

    async def namespaces(self, user: str, *names: str) -> Namespaces:
        return await Namespaces.read(self.mail.shared, user, names)
