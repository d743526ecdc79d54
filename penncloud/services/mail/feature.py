"""Declares the mail feature, and builds its services."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from functools import partial
from typing import Self

from penncloud.platform.config import Http, Smtp
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.i18n import tr, trc
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance
from penncloud.services.base.findings import Finding
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.notifications import Source
from penncloud.services.base.restoration import Restoration, was_moved
from penncloud.services.base.revocable import PENDING_WORK_KEY, Revocable, pending_work
from penncloud.services.base.rights import Edit, Manage, Read
from penncloud.services.base.search_results import Found, ResultKind
from penncloud.services.base.secrets import Secret
from penncloud.services.base.text_index.query import SearchQuery
from penncloud.services.common import Common
from penncloud.services.formats.ledger import Ledger
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import ALIAS_ROW, is_guest
from penncloud.services.mail.addresses.aliases import ENDED_ALIAS_ROW, Aliases, emptied_groups
from penncloud.services.mail.addresses.consequences import address_consequences
from penncloud.services.mail.addresses.disabled_users import FORWARD_ROW
from penncloud.services.mail.addresses.local_addresses import LocalAddresses
from penncloud.services.mail.addresses.notice_causes import CAUSES_ROW
from penncloud.services.mail.addresses.old_system import NOT_MOVED_ROW
from penncloud.services.mail.administration import MailAdministration
from penncloud.services.mail.authentication.dkim_keys import DKIM_ROWS, DkimKeys
from penncloud.services.mail.authentication.dkim_theft import DkimSecrets
from penncloud.services.mail.authentication.srs import SRS_ROW
from penncloud.services.mail.authentication.sts_policies import POLICIES_ROW
from penncloud.services.mail.backups.damage import MessageFinder
from penncloud.services.mail.backups.queue_rules import QUEUE_RULES
from penncloud.services.mail.backups.references import MailReferences
from penncloud.services.mail.backups.restoring import MailRestore, missing_settings
from penncloud.services.mail.bulk_changes import BulkChanges
from penncloud.services.mail.conversations.lists import (
    GROUPING,
    MAX_KEPT_BYTES,
    Conversations,
    KeptPages,
)
from penncloud.services.mail.delegation import ACCESS_RULE, DELEGATION, Delegation
from penncloud.services.mail.delivery.local_delivery import LocalDelivery
from penncloud.services.mail.delivery.postponed import GROUP_DELIVERY, POSTPONED_ROW
from penncloud.services.mail.delivery.postponed_job import GroupDeliveryJob
from penncloud.services.mail.dependents import Dependents
from penncloud.services.mail.domain_reports.intake import ReportIntake
from penncloud.services.mail.domain_reports.store import REPORT_EXPIRY, REPORT_ROWS, DomainReports
from penncloud.services.mail.export import export_mailbox, export_teamwork
from penncloud.services.mail.imports.importer import Importer
from penncloud.services.mail.imports.rows import IMPORT_ROWS
from penncloud.services.mail.imports.rush import ImportLoad
from penncloud.services.mail.junk.learning import JunkFilter
from penncloud.services.mail.junk.storage import ADVISERS, LEARNED
from penncloud.services.mail.later.scheduling import Scheduling
from penncloud.services.mail.leaving import MailTransfer, delete_mailbox
from penncloud.services.mail.mailbox.cells import INDEX_ROWS, MAILBOX_ROWS
from penncloud.services.mail.mailbox.listings import renew_restored_listings
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.marks import TRAINING_JOB
from penncloud.services.mail.mailbox.row import INDEXING, LATER, MAINTENANCE, MailboxRow
from penncloud.services.mail.mailbox.sorting_requests import SORTING
from penncloud.services.mail.maintenance.cleanup import purge_mailbox
from penncloud.services.mail.maintenance.garbage_collector import COLLECTION, GarbageCollector
from penncloud.services.mail.maintenance.jobs import MailboxJobs
from penncloud.services.mail.notifications import MailNotifications
from penncloud.services.mail.queue.items import QUEUE_ROWS, Queue
from penncloud.services.mail.queue.refusals import REFUSALS_ROW, HostRefusals
from penncloud.services.mail.queue.waiting import QueueList
from penncloud.services.mail.search.index import MailIndex
from penncloud.services.mail.search.results import MAIL, MailResults
from penncloud.services.mail.search.searcher import MailSearch
from penncloud.services.mail.sending.calendar_mail import CalendarMail
from penncloud.services.mail.sending.delayed import DelayedMail
from penncloud.services.mail.sending.drafts import Drafts
from penncloud.services.mail.sending.notices import Notices
from penncloud.services.mail.sending.outbox import Outbox
from penncloud.services.mail.sending.recipients import RecipientSuggestions
from penncloud.services.mail.sending.sending import Sending
from penncloud.services.mail.settings.access_rules import ACCESS_RULES
from penncloud.services.mail.settings.mail_settings import SenderNames
from penncloud.services.mail.settings.rules import Rules
from penncloud.services.mail.sharing.shared_mailboxes import SharedMailboxes
from penncloud.services.mail.sorting.sorter import Sorter
from penncloud.services.mail.storage.bodies import BODY_ROWS, INTENT_ROWS, Bodies
from penncloud.services.mail.trace.search import MailLog
from penncloud.services.mail.trace.status import DeliveryStatus
from penncloud.services.mail.trace.storage import REFUSED_ROW, TRACE_EXPIRY, TRACE_ROW
from penncloud.services.mail.unsubscribing import Unsubscribing


class MailFeature(Feature):
    """Mailboxes, aliases and the queue of outgoing mail."""

    name = "mail"
    usage_label = trc("what takes space", "mail")
    left_in_backup = (
        ("scheduled/ID", "the times of scheduled mail"),
        ("image-senders", "the senders whose images are shown"),
        ("note/THREAD/ID", "the internal notes on conversations"),
        ("model", "what the spam filter has learned"),
    )
    access_rules = (*ACCESS_RULES, *QUEUE_RULES, ACCESS_RULE)
    kept_in_restore = (TRACE_ROW, REFUSED_ROW)
    rows = (
        MAILBOX_ROWS,
        INDEX_ROWS,
        IMPORT_ROWS,
        BODY_ROWS,
        INTENT_ROWS,
        QUEUE_ROWS,
        POSTPONED_ROW,
        ALIAS_ROW,
        ENDED_ALIAS_ROW,
        FORWARD_ROW,
        NOT_MOVED_ROW,
        LEARNED,
        ADVISERS,
        SRS_ROW,
        CAUSES_ROW,
        REFUSALS_ROW,
        POLICIES_ROW,
        DKIM_ROWS,
        REPORT_ROWS,
        TRACE_ROW,
        REFUSED_ROW,
    )
    has_pages = True
    is_purged_by_owner = True
    result_kinds = (MAIL,)
    references = MailReferences

    def __init__(self, common: Common) -> None:
        table, environment, cluster = common.table, common.environment, common.cluster
        super().__init__(table)
        self._common = common
        self.import_rush = ImportLoad(common.environment.reactor.seconds)
        self._environment = environment
        self._pages = KeptPages("conversation_pages", MAX_KEPT_BYTES)
        self.aliases = Aliases(table)
        self.bodies = Bodies(table, environment)
        self.addresses = LocalAddresses(common, self.aliases)
        self.disabled_users = self.addresses.disabled_users
        self.old_system = self.addresses.old_system
        self.sender_names = SenderNames(common, self.mailbox)
        self.shared = SharedMailboxes(common, self.mailbox)
        role = common.role
        self.queue = Queue(table, environment, role.id, common.incarnation)
        self.host_refusals = HostRefusals(table, environment)
        self.queue_list = QueueList(self.queue)
        self.delivery = LocalDelivery(common, self.addresses, self.mailbox, self.bodies, self.queue)
        self.trace = self.delivery.trace
        self.log = MailLog(common, self.trace, self.mailbox)
        self.delivery_status = DeliveryStatus(environment, self.trace, self.queue)
        self.outbox = Outbox(
            environment=environment,
            bodies=self.bodies,
            local_delivery=self.delivery,
            queue=self.queue,
            names=self.sender_names,
            max_bytes=cluster.max_message_bytes,
            max_recipients_per_day=role.max_recipients_per_day
            if isinstance(role, Http | Smtp)
            else 0,
        )
        self.sending = Sending(environment, self.addresses, self.outbox, self.sender_names)
        self.admin = MailAdministration(self.aliases, self.queue, common.audit, self.trace)
        self.reports = DomainReports(common)
        self.rules = Rules(common, self.addresses)
        self.notices = Notices(
            environment, self.outbox, self.addresses, common.settings, common.people
        )
        self.calendar_mail = CalendarMail(environment, self.addresses, self.outbox)
        self.drafts = Drafts(common.quotas, cluster.max_message_bytes)
        self.delayed = DelayedMail(common, self.mailbox, self.queue, self.outbox, self.notices)
        self.scheduling = Scheduling(
            common=common,
            mailbox=self.mailbox,
            sending=self.sending,
            outbox=self.outbox,
            drafts=self.drafts,
            notices=self.notices,
        )
        self.delegation = Delegation(common, self.mailbox, self.scheduling)
        self.dependents = Dependents(
            common, self.aliases, self.disabled_users, self.scheduling, self.mailbox
        )
        self.unsubscribing = Unsubscribing(common)
        self.suggestions = RecipientSuggestions(self.delivery, common.people)
        self._results = MailResults(common, self.addresses, self.shared)
        self._group_delivery = GroupDeliveryJob(
            common, self.delivery, self.outbox.vacation_replies.send
        )
        self.garbage_collector = GarbageCollector(
            table=table,
            environment=environment,
            bodies=self.bodies,
            mailbox=self.mailbox,
            queue=self.queue,
            postponed=self.delivery.postponed,
        )

    def notification_source(self) -> Source:
        return MailNotifications(self._common, self.shared)

    def mailbox(self, owner: str) -> Mailbox[Manage]:
        """Open a mailbox without an access check, for delivery, jobs and commands. Users go via `shared`."""
        return Mailbox(
            MailboxRow(self._table, self._environment, self._common.jobs, owner), self.bodies
        )

    def index(self, mailbox: Mailbox[Read]) -> MailIndex:
        return MailIndex(mailbox)

    def searcher(self, mailbox: Mailbox[Read]) -> MailSearch:
        return MailSearch(mailbox)

    async def search(
        self, user: str, query: SearchQuery, limit: int, kind: ResultKind, after: str
    ) -> Found:
        return await self._results.find(user, query, limit, after)

    def conversations(self, mailbox: Mailbox[Read]) -> Conversations:
        return Conversations(mailbox, self._common.jobs, self._pages)

    def bulk_changes(self, mailbox: Mailbox[Edit]) -> BulkChanges:
        return BulkChanges(mailbox)

    def sorter(self, mailbox: Mailbox[Manage]) -> Sorter:
        return Sorter(self._common, mailbox)

    def junk_filter(self, mailbox: Mailbox[Edit]) -> JunkFilter:
        return JunkFilter(self._common, mailbox)

    def importer(self, owner: str, ledger: Ledger) -> Importer:
        addresses = partial(self.addresses.sender_addresses, owner)
        return Importer(self._common, self.mailbox(owner), ledger, self.import_rush, addresses)

    def dkim_keys(self, dns: DnsClient, domain: str) -> DkimKeys:
        return DkimKeys(self._table, self._environment, dns, domain)

    def report_intake(self, dns: DnsClient, hostname: str) -> ReportIntake:
        return ReportIntake(self._common, self.old_system, dns, hostname)

    async def stop(self) -> None:
        await self.trace.stop()

    async def findings(self) -> Sequence[Finding]:
        return [*await self.host_refusals.findings(), *await self.reports.findings()]

    def offers(self) -> Sequence[object]:
        finder = MessageFinder(self._common, self.mailbox, self.bodies, self.queue)
        return self.calendar_mail, self.notices, finder

    def secrets(self) -> Sequence[Secret]:
        key = self.addresses.return_addresses.key
        label = tr("the key for the return addresses of forwarded mail")
        return [Secret("srs-key", label, key.find, key.replace), *DkimSecrets(self._common).all()]

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        jobs = MailboxJobs(self._common, self.mailbox, self.scheduling, self.import_rush)
        return {
            GROUP_DELIVERY: self._group_delivery.run,
            MAINTENANCE: jobs.maintain,
            INDEXING: jobs.index_new,
            GROUPING: jobs.group,
            SORTING: lambda owner: self.sorter(self.mailbox(owner)).run_job(),
            LATER: jobs.follow_time,
            DELEGATION: self.delegation.run_job,
            COLLECTION: self.garbage_collector.run,
            REPORT_EXPIRY: self.reports.expire,
            TRACE_EXPIRY: self.trace.expire,
            TRAINING_JOB: None,
        }

    async def group_changed(self, group: str) -> None:
        await self.shared.follow_group(group)

    async def membership_changed(self, group: str, user: str, *, is_member: bool) -> None:
        if is_guest(user):  # Guests have no mailbox. They get a group's mail at their own address.
            return
        await self.shared.follow_member(group, user, is_member=is_member)
        if not is_member:
            await self.scheduling.follow_leaving_group(user)

    async def revocable(self, user: str) -> Sequence[Revocable]:
        mailbox = self.mailbox(user)
        if not await mailbox.row.is_in_use():
            return []
        found = [*await self.rules.revocable(mailbox), *await self.delegation.revocable(user)]
        if await self.scheduling.count(user):
            found.append(pending_work(tr("Scheduled messages")))
        return found

    async def revoke(self, user: str, kept: Collection[str]) -> Mapping[str, int]:
        if PENDING_WORK_KEY not in kept:
            await self.delayed.revoke(user)
        mailbox = self.mailbox(user)
        if not await mailbox.row.is_in_use():
            return {}
        ended = {}
        if delegates := await self.delegation.revoke(user, kept):
            ended["mail_delegates"] = delegates
        if PENDING_WORK_KEY not in kept:
            ended["scheduled_messages"] = await self.scheduling.revoke(user)
        ended["forwarding_addresses"] = await self.rules.end_forwarding(mailbox, kept)
        return ended

    async def account_disabled(self, user: str) -> None:
        await self.scheduling.follow_disabling(user)
        await self.delegation.end_all_of(user)

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        addresses = await self.addresses.sender_addresses(owner)
        recent = await self.suggestions.recent(owner)
        async for each in export_mailbox(self.mailbox(owner), self.bodies, addresses, recent):
            yield each
        async for each in export_teamwork(self.mailbox(owner)):
            yield each

    async def restore(self, saved: Self, restoration: Restoration) -> None:
        await MailRestore(saved.delivery, self.delivery, restoration).run()

    async def not_restored(self, saved: Self, owner: str) -> Sequence[str]:
        names = await missing_settings(saved.mailbox(owner), self.mailbox(owner))
        old = {str(each) for each in await saved.aliases.all() if owner in each.targets}
        present = {str(each) for each in await self.aliases.all() if owner in each.targets}
        if aliases := old - present:
            names.append(f"mail addresses: {', '.join(sorted(aliases))}")
        return [*names, *await super().not_restored(saved, owner)]

    async def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        async for each in address_consequences(self._common, self.aliases, self.addresses, action):
            yield each
        for each in await self.scheduling.consequences(action):
            yield each
        for each in await self.delegation.consequences(action):
            yield each
        for each in await self.dependents.consequences(action):
            yield each

    def inheritance(self) -> Inheritance:
        return Inheritance(
            given=(
                trc("data of a deleted account", "mail"),
                trc("data of a deleted account", "email addresses"),
            ),
            deleted=(
                trc("data of a deleted account", "mail in Trash and Junk"),
                trc("data of a deleted account", "mail settings and filters"),
            ),
        )

    async def check_transfer(self, owner: str, new_owner: str) -> int:
        transfer = self._transfer(owner, new_owner)
        await transfer.check()
        return await self.usage(owner) - await transfer.left_out_bytes()

    async def hand_over(self, owner: str, new_owner: str) -> None:
        # Once the owner is gone, an administrator may have changed the alias.
        if await self._common.accounts.exists(owner) or await find_group(self._table, owner):
            await self.dependents.end(owner, is_transferred=True)
            emptied = await emptied_groups(self._common.groups, owner)
            await self.aliases.hand_over(owner, new_owner, emptied)
            await self.disabled_users.replace_target(owner, new_owner)
        await self.delegation.end_all_of(owner)
        # Deliveries that were in flight have either arrived by now, or go to the new owner.
        await self.mailbox(owner).row.close()
        await self._transfer(owner, new_owner).run()
        await self.delegation.follow_transfer(new_owner)

    async def delete(self, owner: str) -> None:
        await self._group_delivery.hand_over(owner)
        if not is_guest(owner):
            await self.dependents.end(owner)
            await self.delegation.end_all_of(owner)
        await self.aliases.replace_target(owner, [])
        await self.disabled_users.replace_target(owner, "")
        await self.old_system.unmark(owner)
        await delete_mailbox(self.mailbox(owner))
        await self._common.jobs.cancel(TRAINING_JOB, owner)
        await self.junk_filter(self.mailbox(owner)).delete()
        await self.trace.forget(owner)
        await super().delete(owner)

    async def purge(self, key: str, *, is_urgent: bool) -> None:
        if key:
            await purge_mailbox(self._common, self.mailbox(key))
        else:
            await self.garbage_collector.collect_all()
            if is_urgent:  # Otherwise, the log could not tell where a deleted message had arrived.
                await self.trace.purge(self.mailbox)

    async def further_purge_keys(self) -> Sequence[str]:
        return ("",)  # for the bodies that no mailbox has

    def _transfer(self, owner: str, new_owner: str) -> MailTransfer:
        return MailTransfer(self.mailbox(owner), self.mailbox(new_owner))

    async def repair_restored(self, row: bytes) -> None:
        for owner in MAILBOX_ROWS.values_of(row) or ():
            await self.mailbox(owner).folder_list.invalidate_uids()
            if not await was_moved(self._table):
                await self.scheduling.repair_restored(owner)
            await renew_restored_listings(self.mailbox(owner))
