"""The declaration of mail, and its services."""

from __future__ import annotations

from penncloud.platform.config import Http, Smtp
from penncloud.services.base.declarations import Feature
from penncloud.services.common import Common
from penncloud.services.mail.aliases import Aliases
from penncloud.services.mail.bodies import Bodies
from penncloud.services.mail.bulk_changes import BulkChanges
from penncloud.services.mail.drafts import Drafts
from penncloud.services.mail.garbage_collector import GarbageCollector
from penncloud.services.mail.local_delivery import LocalDelivery
from penncloud.services.mail.mailbox import Mailbox
from penncloud.services.mail.mailbox_reader import MailboxReader
from penncloud.services.mail.notices import Notices
from penncloud.services.mail.outbox import Outbox
from penncloud.services.mail.queue import Queue
from penncloud.services.mail.recipients import RecipientSuggestions
from penncloud.services.mail.search.index import MailIndex
from penncloud.services.mail.search.searcher import MailSearch


class MailFeature(Feature):
    """Mailboxes, aliases and the queue of outgoing mail."""

    name = "mail"
    has_pages = True

    def __init__(self, common: Common) -> None:
        table, environment, cluster = common.table, common.environment, common.cluster
        super().__init__(table)
        self._environment = environment
        self.aliases = Aliases(table)
        self.bodies = Bodies(table, environment)
        self.delivery = LocalDelivery(
            table,
            self.bodies,
            environment,
            common.accounts,
            cluster.domain,
            common.quotas,
            cluster.other_domains,
        )
        role = common.role
        self.queue = Queue(table, environment, role.id, common.incarnation)
        self.outbox = Outbox(
            environment,
            self.bodies,
            self.delivery,
            self.queue,
            cluster.max_message_bytes,
            role.max_recipients_per_day if isinstance(role, Http | Smtp) else 0,
        )
        self.notices = Notices(environment, self.outbox, cluster.domain)
        self.drafts = Drafts(environment, self.delivery, cluster.max_message_bytes)
        self.suggestions = RecipientSuggestions(table, common.accounts, cluster.domain)
        self.garbage_collector = GarbageCollector(
            table, environment, self.bodies, self.delivery, self.queue
        )

    def mailbox(self, owner: str) -> Mailbox:
        return self.delivery.mailbox(owner)

    def index(self, mailbox: MailboxReader) -> MailIndex:
        return MailIndex(self._table, self.bodies, self._environment, mailbox)

    def search(self, mailbox: MailboxReader) -> MailSearch:
        return MailSearch(self._table, self.bodies, self._environment, mailbox)

    def bulk_changes(self, mailbox: Mailbox) -> BulkChanges:
        return BulkChanges(self._table, self._environment, mailbox, self.search(mailbox))
