"""The `Feature` declaration of forms, with their export, transfer, deletion and restore."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Mapping, Sequence
from datetime import UTC, date, datetime, tzinfo
from decimal import Decimal
from typing import Self

from msgspec.structs import replace

from penncloud.platform.i18n import account_name, tr, translate, trc
from penncloud.services.base.blobs import BlobDamaged
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance, json_file
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.parts import Part
from penncloud.services.base.records import UNKNOWN, Identity
from penncloud.services.base.restoration import Restoration, lacks_cells, was_moved
from penncloud.services.base.rights import Edit, Read
from penncloud.services.base.secrets import Secret
from penncloud.services.base.trash import CannotRestore, NotInTrash
from penncloud.services.common import Common
from penncloud.services.formats.csv_tables import write_rows
from penncloud.services.forms.access_rules import ACCESS_RULES
from penncloud.services.forms.answers import Answers, id_for, index_entries
from penncloud.services.forms.consequences import form_consequences
from penncloud.services.forms.damage import FormFinder
from penncloud.services.forms.dates import DatePolls
from penncloud.services.forms.decisions import Decisions
from penncloud.services.forms.file_archive import FileArchive
from penncloud.services.forms.forms import SEALED, Access, Change, Forms
from penncloud.services.forms.links import FormLinks
from penncloud.services.forms.polls import AudiencePolls
from penncloud.services.forms.questions import Design
from penncloud.services.forms.response_tables import ResponseTables
from penncloud.services.forms.rows import (
    ANSWERED,
    ANSWERS,
    FILES,
    FORM,
    FORM_LINK,
    FORM_ROWS,
    FURTHER,
    ID_CHARS,
    LINK_ROW,
    OWNED,
    OWNER_ROWS,
    POLL_ROW,
    SHEET_FLOW,
    TOTALS,
    TRASHED,
    UPKEEP,
    VOTERS,
    Answer,
    AnswerFile,
    FileReferences,
)
from penncloud.services.forms.sheet_flows import DECISION_HEADINGS, SheetFlows
from penncloud.services.forms.trash import TRASH_EXPIRY, FormTrash, as_restored
from penncloud.services.forms.upkeep import FormMaintenance, FormNotifications
from penncloud.services.identity.accounts import find_identity
from penncloud.services.identity.quotas import QuotaExceeded


class FormsFeature(Feature):
    """Forms and polls with their answers."""

    name = "forms"
    usage_label = trc("what takes space", "forms")
    parts = (
        Part(
            name,
            tr("Forms"),
            tr("Forms and polls accept no responses, even through public links."),
            paths=("/forms",),
        ),
    )
    needs = ("mail",)
    left_in_backup = (
        ("trash/MS/ID", "the trash of forms"),
        ("answered/POSITION", "the list of answered forms"),
    )
    access_rules = ACCESS_RULES
    rows = (FORM_ROWS, LINK_ROW, OWNER_ROWS, POLL_ROW)
    references = FileReferences
    has_pages = True

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self.forms = Forms(common)
        self.answers = Answers(common, self.forms)
        self.decisions = Decisions(common, self.forms, self.answers)
        self.flows = SheetFlows(common, self.forms, self.answers)
        self.archive = FileArchive(self.forms, self.answers)
        self.links = FormLinks(common, self.forms)
        self.dates = DatePolls(common, self.forms)
        self._trash = FormTrash(common, self.forms)
        self._upkeep = FormMaintenance(common, self.forms, self.answers, self.dates)

    def offers(self) -> Sequence[object]:
        return (
            AudiencePolls(self._table, self.forms),
            self.links,
            FormFinder(self._table),
            ResponseTables(self._common, self.forms, self.as_rows),
        )

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {
            UPKEEP: self._upkeep.run,
            SHEET_FLOW: self.flows.run,
            TRASH_EXPIRY: self._trash.expire,
        }

    def trash(self) -> FormTrash:
        return self._trash

    def notification_source(self) -> FormNotifications:
        return FormNotifications(self.forms)

    def secrets(self) -> list[Secret]:
        effect = "Public links to forms are deleted. Their owners have to send new ones."
        return [self.links.secret(tr("public links to forms"), effect)]

    async def as_csv(self, access: Access[Read], zone: tzinfo) -> AsyncGenerator[bytes]:
        """Yield a form's answers as CSV. Raises NotAllowed."""
        is_start = True
        async for rows in self.as_rows(access, zone):
            yield write_rows(rows, is_start=is_start)
            is_start = False

    async def as_rows(
        self, access: Access[Read], zone: tzinfo
    ) -> AsyncIterator[list[list[str | Decimal | date]]]:
        """Yield the headings and a row for each answer, in the reader's language. Raises NotAllowed."""
        design, totals = access.form.design, access.totals
        heads = (
            []
            if design.is_anonymous
            else [tr("Time"), trc("of a person", "Name"), tr("Username"), tr("Mail address")]
        )
        heads += [tr("Waiting list")] if access.has_waiting else []
        # These follow the questions, whose columns scripts may count.
        last_heads = [tr("Edited")] if totals.has_edits else []
        last_heads += [tr("Status"), *DECISION_HEADINGS] if access.has_decisions else []
        rows: list[list[str | Decimal | date]] = [
            [
                *map(translate, heads),
                *(each.title for each in design.questions),
                *map(translate, last_heads),
            ]
        ]
        async for answers in self.answers.pages(access):
            people = await self.answers.people_of(answers)
            for answer in answers:
                cells: list[str | Decimal | date] = []
                if not design.is_anonymous:
                    person = people[answer.author]
                    time = _local_time(answer.created_s, zone)
                    cells += [time, answer.name or person.label, person.username, answer.address]
                if access.has_waiting:
                    cells.append(Decimal(totals.position(answer.id)) or "")
                cells += (each.table_value(answer.values, zone) for each in design.questions)
                if totals.has_edits:
                    cells.append(_local_time(answer.edited_s, zone) if answer.edited_s else "")
                if access.has_decisions:
                    decision = answer.decision
                    cells.append(translate(answer.status(design)))
                    cells += (
                        [people[decision.decider].label, decision.comment] if decision else ["", ""]
                    )
                rows.append(cells)
            yield rows
            rows = []

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        async for access in self.forms.all_of(owner):
            form = access.form
            is_outside = form.audience and not await self.forms.find(owner, form.id)
            if not (is_outside and form.creator):
                yield json_file(f"{form.id}/form.json", form.design)
            if is_outside:
                continue
            if access.is_sealed:
                yield json_file(f"{form.id}/answers-withheld.json", {"reason": translate(SEALED)})
                continue
            yield ExportedFile(f"{form.id}/answers.csv", self.as_csv(access, UTC))
            async for each in self.forms.row(form.id).scan(FILES):
                path, blob = (
                    "/".join((form.id, "files", *each.key, each.value.name)),
                    each.value.blob,
                )
                yield ExportedFile(path, self.forms.blobs.read(blob), size=blob.size)
        identity = await find_identity(self._table, owner)
        async for mark in OWNER_ROWS.open(self._table, owner).scan(ANSWERED):
            row = self.forms.row(mark.key[-ID_CHARS:])
            if (asked := await row.get(FORM)) is None:
                continue
            person = id_for(asked, identity)
            if answer := await row.get(ANSWERS[person]):
                yield json_file(f"answered/{asked.id}.json", _exported(asked.design, answer))
            for key in await row.keys(FURTHER.under(person)):
                if answer := await row.get(ANSWERS[key[-ID_CHARS:]]):
                    path = f"answered/{asked.id}-{answer.short_id}.json"
                    yield json_file(path, _exported(asked.design, answer))

    def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        return form_consequences(self._common, self.forms, self.links, action)

    def inheritance(self) -> Inheritance:
        return Inheritance(given=(self.usage_label,))

    async def hand_over(self, owner: str, new_owner: str) -> None:
        async def apply(change: Change) -> None:
            # A poll stays with its message. A new owner outside its audience cannot read it.
            creator = Identity(owner) if change.form.audience else UNKNOWN
            change.form = replace(change.form, owner=new_owner, creator=creator)
            if item := change.form.linked:
                change.form = change.form.with_link(item.link.transferred())

        async for access in self.forms.all_of(owner):
            inherited = replace(access.form, owner=new_owner)
            await self.forms.enlist(inherited)
            await self.forms.change(inherited.id, apply)
            await self.forms.count(inherited)
            await self.forms.count(access.form)

    async def promote_guest(self, guest: str, user: str) -> None:
        await self.answers.pass_on(guest, user)
        await self.delete(guest)

    async def delete(self, owner: str) -> None:
        await self._trash.empty(owner)
        async for entry in OWNER_ROWS.open(self._table, owner).scan(OWNED):
            access = await self.forms.as_system(entry.key[-ID_CHARS:])
            if access is None:
                await self.forms.erase(entry.key[-ID_CHARS:])
            elif access.form.owner == owner:
                await self.forms.delete(access)
        await FORM_LINK.unlist_all(self._table, owner)
        await super().delete(owner)

    async def empty_trash(self, key: str) -> None:
        await self._trash.purge(key)

    async def purge(self, key: str, *, is_urgent: bool) -> None:
        await self._upkeep.clean(key)

    async def further_purge_keys(self) -> list[str]:
        jobs = self._common.jobs
        return sorted(
            {key for kind in (UPKEEP, TRASH_EXPIRY) async for key, _ in jobs.all(kind) if key}
        )

    async def repair_restored(self, row: bytes) -> None:
        for owner in OWNER_ROWS.values_of(row) or ():
            await self._trash.schedule_all(owner)
            if not await was_moved(self._table):
                for key in await OWNER_ROWS.open(self._table, owner).keys(OWNED):
                    await self.flows.end_after_restore(key[-ID_CHARS:])
            async for access in self.forms.all_of(owner):
                await self.forms.count(access.form)

    async def restore(self, saved: Self, restoration: Restoration) -> None:
        async for access in saved.forms.all_of(restoration.owner):
            title = access.form.design.title
            if access.form.audience or not restoration.includes([title]):
                continue
            if await self.forms.as_system(access.form.id):
                restoration.present += 1
                continue
            try:
                await self._bring_back(saved.forms, access)
            except (BlobDamaged, CannotRestore, QuotaExceeded) as error:
                restoration.add(title, str(error))
            else:
                restoration.add(title)

    async def not_restored(self, saved: Self, owner: str) -> Sequence[str]:
        names = list(await super().not_restored(saved, owner))
        async for access in saved.forms.all_of(owner):
            old, title = access.form, access.form.design.title
            row = self.forms.row(old.id)
            form = await row.get(FORM)
            if form is None:
                names.append("polls in channels" if old.audience else f"the form “{title}”")
                continue
            if form.owner != owner and not old.audience:
                names.append(f"the form “{title}”, which now belongs to {form.owner}")
            if old.link_secret and old.link_secret != form.link_secret:
                names.append(f"the public link to the form “{title}”")
            if not old.audience and await lacks_cells(row, saved.forms.row(old.id), ANSWERS):
                names.append(f"withdrawn or deleted answers to the form “{title}”")
        return names

    async def _bring_back(self, saved: Forms, access: Access[Edit]) -> None:
        form = access.form
        trashed = await self.forms.row(form.id).get(TRASHED)
        if trashed and trashed.form.owner != form.owner:
            raise CannotRestore(f"it is in the trash of {account_name(trashed.form.owner)}")
        try:
            # The form in the trash also has the answers that came after the backup.
            await self._trash.restore(form.owner, form.id, closes=True)
        except NotInTrash:
            await self._common.quotas.check(form.owner, access.totals.size_bytes)
            await self._copy(saved, access)

    async def _copy(self, saved: Forms, access: Access[Edit]) -> None:
        """Restore a deleted form, closed and without its public link. It appears with the last write."""
        form, totals = as_restored(access.form, access.totals, is_closed=True)
        source, row = saved.row(form.id), self.forms.row(form.id)
        await self.forms.erase(form.id)
        await self.forms.enlist(form)
        async for answer in source.scan(ANSWERS):
            entries = [] if form.design.is_anonymous else index_entries(form, answer.value)
            await row.mutate([answer.column.put(answer.value), *(each.mark() for each in entries)])
        async for file in source.scan(FILES):
            writer = await self.forms.blobs.create(row)
            async for piece in saved.blobs.read(file.value.blob):
                await writer.write(piece)
            copy = AnswerFile(file.value.name, await writer.finish())
            await row.mutate([*writer.publish_operations(), file.column.put(copy)])
        await row.mutate(
            [FORM.put(form), TOTALS.put(totals), VOTERS.put(await source.get(VOTERS) or [])]
        )
        await self.forms.count(form)


def _local_time(unix_s: int, zone: tzinfo) -> datetime:
    return datetime.fromtimestamp(unix_s, zone).replace(tzinfo=None)


def _exported(design: Design, answer: Answer) -> dict[str, object]:
    """Return an answer for the export of its author."""
    texts = [
        {"question": each.title, "answer": each.texts(answer.values, UTC)}
        for each in design.questions
        if each.id in answer.values
    ]
    exported: dict[str, object] = {"title": design.title, "answers": texts}
    if answer.decision:
        exported |= {"decision": answer.decision.verdict, "comment": answer.decision.comment}
    return exported
