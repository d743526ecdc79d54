"""The forms for forwarding and filters in the settings of mail."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.platform.stored import decode_input
from penncloud.services.base.edits import NO_BASE, Base, EditConflict
from penncloud.services.base.rights import Manage
from penncloud.services.formats.addresses import parse_address_list
from penncloud.services.mail.filter_runs import FilterRun, FilterRuns
from penncloud.services.mail.mailbox.folders import NoSuchFolder
from penncloud.services.mail.mailbox.labels import labels_among
from penncloud.services.mail.mailbox.mailbox import NoSuchEntry
from penncloud.services.mail.message.list_fields import list_id
from penncloud.services.mail.message.summary import HEAD_BYTES, parse_head
from penncloud.services.mail.settings.filters import (
    MAX_CONDITIONS,
    MAX_FILTER_CHARS,
    Field,
    FilterCondition,
    MailFilter,
    Test,
)
from penncloud.services.mail.settings.mail_settings import (
    FORWARDING_FIELDS,
    MAX_FILTERS,
    BadRule,
    read_settings,
)
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.fields import conflict_labels
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.mail._filter_edits import (
    FilterGone,
    base_of_filter,
    filter_json,
    filter_labels,
    merge_filter,
)
from penncloud.web.mail._places import place_of
from penncloud.web.mail._settings import SettingsPages, to_settings

_SWITCHES: Final = [each.name for each in msgspec.structs.fields(MailFilter) if each.type is bool]
_EMPTY: Final = FilterCondition("from", "")
_MESSAGE: Final = re.compile(r"([\w-]{1,200})/([0-9]{1,10})", re.ASCII)
# How long one request applies a filter.
_SECONDS: Final = 1.0


class RulePages(SettingsPages):
    """The settings pages for mail forwarding and filters.

    Forms identify a filter by its JSON, because its position may have changed in another window.
    """

    async def change_forwarding(self, request: WebRequest) -> bytes:
        """Change the `FORWARDING_FIELDS`, or switch forwarding `off`."""
        form, user = request.form(), request.login.name
        typed = "" if form.text("off", "") else form.text("addresses", "")
        mailbox = place_of(request).access.require(Manage)
        values = FORWARDING_FIELDS.parse(form.fields)
        try:
            with ask_on_conflict(conflict_labels(FORWARDING_FIELDS), form):
                await self._cloud.mail.rules.set_forwarding(
                    user, mailbox, [typed], requester=request.login, base=read_base(form), **values
                )
        except BadRule as error:
            return await self.show(request, sentence(error), sent_forwarding=form)
        return to_settings(request, "forwarding")

    async def edit_filter(self, request: WebRequest) -> bytes:
        """Show the editor for a new or existing mail filter.

        The query parameter `seen`, or else `number`, selects a filter. `like=FOLDER/UID` starts a new
        filter from that message.
        """
        if like := request.query.text("like", ""):
            return await self._editor(request, MailFilter([await self._like(request, like)]), "")
        filters = (await read_settings(self._mailbox(request))).filters
        seen = Base.parse(request.query.text("seen", ""))
        numbers = (
            at for at, each in enumerate(filters, 1) if seen.has_seen("filter", filter_json(each))
        )
        number = next(numbers, 0) or request.query.integer("number", 0, 0, len(filters))
        if not number:
            return await self._editor(request, MailFilter([_EMPTY]), "")
        old = filters[number - 1]
        shown = await self._with_label_names(request, old)
        text = bytes(filter_json(old)).decode()
        return await self._editor(request, shown, text, base=base_of_filter(old, filters))

    async def _with_label_names(self, request: WebRequest, stored: MailFilter) -> MailFilter:
        labels = labels_among(await self._mailbox(request).labels(), stored.keywords)
        return stored.with_labels(each.title for each in labels)

    async def _like(self, request: WebRequest, text: str) -> FilterCondition:
        """Return a filter condition for similar messages: by mailing list, else correspondent or subject."""
        mailbox, match = self._mailbox(request), _MESSAGE.fullmatch(text)
        if match is None:
            raise WebError(400, tr("Invalid selection."))
        try:
            message = await mailbox.get(match[1], int(match[2]))
            head = await mailbox.bodies.read_all(message.entry.id, HEAD_BYTES)
        except (NoSuchEntry, NoSuchMessage) as error:
            raise WebError(404, tr("This message has already been moved or deleted.")) from error
        if name := list_id(parse_head(head).headers):
            return FilterCondition("list", name, "is")
        entry = message.entry
        if people := parse_address_list(entry.to if message.is_outgoing else entry.sender, 1):
            return FilterCondition("from", people[0].address, "is")
        return FilterCondition("subject", entry.subject[:MAX_FILTER_CHARS])

    async def change_filters(self, request: WebRequest) -> bytes:
        """Handle the mail filter forms: save, reorder or delete a filter, or apply it to existing mail.

        The fields `up`, `delete`, `restore` and `apply` name the filter to act on. A saved filter replaces
        `old`.

        The buttons `add` and `remove` change the conditions in the form, and save nothing.
        """
        form = request.form()
        if applied := _decode(form.text("apply", "")):
            return await self._apply(request, applied)
        if deleted := _decode(form.text("delete", "")):
            return await self._delete(request, deleted)
        if restored := _decode(form.text("restore", "")):
            return await self._restore(request, restored, form.integer("number", 1, 1, MAX_FILTERS))
        if moved := _decode(form.text("up", "")):
            await self._change_filters(request, lambda now: _moved_up(now, moved))
            return to_settings(request, "filters")
        entered, old = _entered(form), _decode(form.text("old", ""))
        conditions, problem = entered.conditions, ""
        if form.text("add", ""):
            conditions = [*conditions, _EMPTY][:MAX_CONDITIONS]
        elif removed := form.integer("remove", 0, 0, len(conditions)):
            conditions = [*conditions[: removed - 1], *conditions[removed:]]
        else:
            filled = [each for each in conditions if each.text.strip()]
            given = await self._with_unknown(request, old, replace(entered, conditions=filled))
            try:
                new = await self._cloud.mail.rules.build_filter(self._editable(request), given)
                return await self._save(request, old, new)
            except FilterGone as error:
                return await self._editor(request, entered, "", sentence(error))
            except BadRule as error:
                problem = sentence(error)
        shown = replace(entered, conditions=conditions or [_EMPTY])
        return await self._editor(request, shown, form.text("old", ""), problem, read_base(form))

    async def _with_unknown(
        self, request: WebRequest, old: MailFilter | None, given: MailFilter
    ) -> MailFilter:
        """Copy the fields that this release does not know from the stored filter to its edited version.

        They can be the only actions of the stored filter, `old`.
        """
        if old is None:
            return given
        filters = (await read_settings(self._mailbox(request))).filters
        return next((given.as_edit_of(each) for each in filters if each == old), given)

    async def _save(self, request: WebRequest, old: MailFilter | None, new: MailFilter) -> bytes:
        form, merged = request.form(), new

        def change(filters: list[MailFilter]) -> list[MailFilter]:
            nonlocal merged
            if old is None:
                return _saved(filters, None, new)
            stored, merged = merge_filter(read_base(form), filters, old, new)
            return _saved(filters, stored, merged)

        try:
            await self._change_filters(request, change)
        except EditConflict:
            # Only the question needs the names of folders and labels.
            words = self._context.templates.get_template("mail/filter_words.html").make_module()
            with ask_on_conflict(
                filter_labels(await self._mailbox(request).overview(), words), form
            ):
                raise
        if form.text("existing", ""):
            return await self._apply(request, merged)
        return to_settings(request, "filters")

    async def _delete(self, request: WebRequest, deleted: MailFilter) -> bytes:
        """Delete a filter, and show the settings with a button that restores it."""
        number = 0

        def change(filters: list[MailFilter]) -> list[MailFilter]:
            nonlocal number
            number = filters.index(deleted) + 1 if deleted in filters else 0
            return [each for each in filters if each != deleted]

        await self._change_filters(request, change)
        if not number:
            return to_settings(request, "filters")
        return await self.show(request, deleted=deleted, deleted_number=number)

    async def _restore(self, request: WebRequest, deleted: MailFilter, number: int) -> bytes:
        """Put a deleted filter back in its position. It comes from the browser, so it is checked again."""
        given = await self._with_label_names(request, deleted)
        try:
            built = await self._cloud.mail.rules.build_filter(self._editable(request), given)
            await self._change_filters(request, lambda now: _inserted(now, built, number - 1))
        except BadRule as error:
            return await self._editor(request, given, "", sentence(error))
        return to_settings(request, "filters")

    async def _change_filters(
        self, request: WebRequest, change: Callable[[list[MailFilter]], list[MailFilter]]
    ) -> None:
        await self._cloud.mail.rules.change_filters(
            request.login.name, self._editable(request), change, request.login
        )

    async def _apply(self, request: WebRequest, applied: MailFilter) -> bytes:
        """Apply a mail filter to existing messages for a limited time, and show the progress.

        The form field `run` continues or undoes an earlier run.
        """
        mailbox, text = self._editable(request), request.form().text("run", "")
        runs = FilterRuns(mailbox, applied, f"{mailbox.name}@{self._context.cluster.domain}")
        try:
            run = decode_input(text, FilterRun) if text else await runs.start()
            if not run.is_undo and applied not in (await read_settings(mailbox)).filters:
                raise BadRule(tr("this filter has been changed or deleted"))
            run = await runs.advance(run, _SECONDS)
        except msgspec.MsgspecError as error:
            raise WebError(400, tr("Invalid filter.")) from error
        except (BadRule, NoSuchFolder) as error:
            return await self.show(request, sentence(error))
        following = replace(run, is_undo=True, is_complete=False) if run.is_complete else run
        return await self.show(request, applied=applied, run=run, next_run=following)

    async def _editor(
        self,
        request: WebRequest,
        shown: MailFilter,
        old: str,
        problem: str = "",
        base: Base = NO_BASE,
    ) -> bytes:
        """Show the form for a filter. Its `move_to` is the id of a folder."""
        return self._context.page(
            request,
            "mail/filter.html",
            **await self._frame(request),
            view_id="settings",
            shown=shown,
            applies=request.method == b"POST" and bool(request.form().text("existing", "")),
            old=old,
            base=base,
            problem=problem,
            problem_status=409,
            max_chars=MAX_FILTER_CHARS,
            max_conditions=MAX_CONDITIONS,
        )


def _entered(form: Form) -> MailFilter:
    fields, texts = form.all("field"), form.all("text")
    tests = form.all("test") or ["contains"] * len(fields)
    try:
        conditions = [
            FilterCondition(msgspec.convert(field, Field), text, msgspec.convert(test, Test))
            for field, text, test in zip(fields, texts, tests, strict=True)
        ]
    except ValueError as error:
        raise WebError(400, tr("Invalid filter.")) from error
    switches: dict[str, Any] = {name: bool(form.text(name, "")) for name in _SWITCHES}
    return MailFilter(
        conditions,
        match="any" if form.text("match", "") == "any" else "all",
        move_to=form.text("folder", "").strip(),
        forward_to=form.all("forward_to"),
        labels=[each for each in form.all("label") if each.strip()],
        **switches,
    )


def _decode(text: str) -> MailFilter | None:
    try:
        return decode_input(text, MailFilter) if text else None
    except (msgspec.MsgspecError, RecursionError) as error:
        raise WebError(400, tr("Invalid filter.")) from error


def _saved(filters: list[MailFilter], old: MailFilter | None, new: MailFilter) -> list[MailFilter]:
    """Return the filter list with `old` replaced by `new`, or else `new` appended, without duplicates."""
    replaced = [new.as_edit_of(each) if each == old else each for each in filters]
    if new not in replaced:
        replaced.append(new)
    # Equal filters can differ in their unknown fields.
    return list({msgspec.json.encode(each): each for each in replaced}.values())


def _inserted(filters: list[MailFilter], new: MailFilter, at: int) -> list[MailFilter]:
    return filters if new in filters else [*filters[:at], new, *filters[at:]]


def _moved_up(filters: list[MailFilter], moved: MailFilter) -> list[MailFilter]:
    at = filters.index(moved) if moved in filters else 0
    return [*filters[: at - 1], filters[at], filters[at - 1], *filters[at + 1 :]] if at else filters
