"""The page that lists a user's forms (surveys), and the form editor.

The inputs of a question are `kind-Q` and `FIELD-Q`, and those of an option `FIELD-Q-O`, with the names of
their declared fields and their ids. Their order is that of the form.
"""

from __future__ import annotations

from datetime import date, tzinfo
from typing import Any, Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.fields import Fields
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.base.trash import KEPT_DAYS
from penncloud.services.formats.times import day_ending_at, end_of_day
from penncloud.services.forms.forms import NO_LINK, Access, Forms
from penncloud.services.forms.merging import design_base
from penncloud.services.forms.questions import (
    DESIGN_FIELDS,
    OPTION_FIELDS,
    QUESTION_FIELDS,
    BadForm,
    Design,
    Option,
    Question,
)
from penncloud.services.forms.trash import FormTrash
from penncloud.services.identity.links.limits import limits_of
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.identity.renamed_users import shown_name
from penncloud.web.core.application import see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.fields import Inputs
from penncloud.web.core.forms import Form, uid_of
from penncloud.web.core.links import LIMIT_LABELS, read_limits
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone
from penncloud.web.core.undo_deletion import with_undo
from penncloud.web.forms._labels import KINDS, design_labels
from penncloud.web.forms._pages import form_page, path_of

_PAGE: Final = 30


@frozen
class EditorPages:
    _context: WebContext
    _forms: Forms
    _trash: FormTrash

    async def show_list(self, request: WebRequest) -> bytes:
        user, query, context = request.login.name, request.query, self._context
        owner = (
            ""
            if query.text("answered", "")
            else context.cloud.renamed.key(query.text("owner", "")) or user
        )
        if owner:
            listed, last = await self._forms.owned(user, owner, query.text("after", ""), _PAGE)
        else:
            listed, last = await self._forms.answered(user, query.text("after", ""), _PAGE)
        groups = await context.cloud.groups.joined(user)
        return context.page(
            request,
            "forms/list.html",
            listed=listed,
            last=last,
            owner=owner,
            groups=groups,
            can_create=owner == user
            or any(x.name == owner and user not in x.readers for x in groups),
            now=context.environment.now(),
            nonce=context.environment.entropy(16).hex(),
        )

    async def create(self, request: WebRequest) -> bytes:
        fields = request.form()
        design = Design(fields.text("title"))
        if original := fields.text("copy", ""):
            copied = (await self._open_design(request, original)).form.design
            design = replace(copied, title=design.title, is_public=False, closes_s=None)
        access = await self._forms.create(
            request.login.name,
            design,
            owner=self._context.cloud.renamed.key(fields.text("owner", "")),
            token=uid_of(fields, design.title),
        )
        return see_other(request, f"{path_of(access)}/edit")

    async def show(self, request: WebRequest, address: str) -> bytes:
        access = await self._open_design(request, address)
        return self._page(request, access, access.form.design, design_base(access.form.design))

    async def save(self, request: WebRequest, address: str) -> bytes:
        access, fields = await self._open_design(request, address), request.form()
        design = _read_design(fields, access.form.design, time_zone(request))
        labels = design_labels(design, access.form.design, time_zone(request))
        base = read_base(fields)
        try:
            with ask_on_conflict(labels, fields):
                saved = (await self._forms.revise(access, design, base=base)).design
        except (BadForm, QuotaExceeded, UpgradePending) as error:
            if not request.wants_page:
                raise WebError(422, sentence(error)) from error
            return self._page(request, access, design, base, problem=sentence(error))
        if request.wants_page:
            return see_other(request, f"{path_of(access)}/edit?saved=1")
        access = await self._open(request, address)
        sent_base = design_base(self._forms.checked(design))
        return self._page(request, access, saved, design_base(saved), sent_base=sent_base)

    async def set_closed(self, request: WebRequest, address: str) -> bytes:
        access = await self._open(request, address)
        fields = request.form()
        is_closed = fields.text("closed") == "1"
        is_final = is_closed and access.is_sealed and access.totals.answers > 0
        if is_final and not fields.text("confirmed", ""):
            return form_page(self._context, request, "close.html", access)
        await self._forms.set_closed(access, is_closed=is_closed)
        return see_other(request, f"{path_of(access)}/results")

    async def show_link(self, request: WebRequest, address: str, problem: str = "") -> bytes:
        access = await self._open(request, address)
        if access.form.linked is None:
            raise WebError(404, NO_LINK)
        return form_page(
            self._context,
            request,
            "link.html",
            access,
            problem,
            base=Base.of(limits_of(access.form.linked.link)),
            now=self._context.environment.now(),
            is_saved=bool(request.query.text("saved", "")),
        )

    async def save_link(self, request: WebRequest, address: str) -> bytes:
        access, fields = await self._open(request, address), request.form()
        try:
            with ask_on_conflict(LIMIT_LABELS, fields):
                await self._forms.change_link(access, read_limits(fields, time_zone(request)))
        except (BadForm, UpgradePending) as error:
            return await self.show_link(request, address, sentence(error))
        return see_other(request, f"{path_of(access)}/link?saved=1")

    async def delete(self, request: WebRequest, address: str) -> bytes:
        access = await self._open(request, address)
        if not request.form().text("confirmed", ""):
            return form_page(
                self._context, request, "delete.html", access, is_answer=False, kept_days=KEPT_DAYS
            )
        trash_key = await self._trash.add(access)
        return see_other(
            request, with_undo(f"/forms?owner={shown_name(access.form.owner)}", "forms", trash_key)
        )

    async def _open(self, request: WebRequest, address: str) -> Access[Edit]:
        return (await self._forms.open(request.login.name, address)).require(Edit)

    async def _open_design(self, request: WebRequest, address: str) -> Access[Edit]:
        access = await self._open(request, address)
        if access.form.kind != "form":
            raise NotAllowed(tr("The question of a poll cannot be changed."))
        return access

    def _page(
        self,
        request: WebRequest,
        access: Access[Edit],
        draft: Design,
        base: Base,
        *,
        problem: str = "",
        sent_base: Base = NO_BASE,
    ) -> bytes:
        """Render the form editor.

        `sent_base` is the merge base for a script that has saved, and goes on showing what it has sent.
        """
        return form_page(
            self._context,
            request,
            "edit.html",
            access,
            problem,
            draft=draft,
            inputs=Inputs.of(DESIGN_FIELDS, draft),
            question_fields=QUESTION_FIELDS,
            option_fields=OPTION_FIELDS,
            base=base,
            sent_base=sent_base,
            last_day=_last_day(draft, time_zone(request)),
            kinds=KINDS,
            blank=Question("text", ""),
            is_saved=bool(request.query.text("saved", "")),
        )


def _last_day(design: Design, zone: tzinfo) -> str:
    return "" if design.closes_s is None else day_ending_at(design.closes_s, zone).isoformat()


def _read_design(sent: Form, old: Design, zone: tzinfo) -> Design:
    """Return a design with the questions and settings that the editor has sent. Raises BadForm."""
    sent.require("title")
    values = DESIGN_FIELDS.parse(sent.fields)
    # An editor in another zone does not move the end by saving.
    values["closes_s"] = old.closes_s
    day = sent.text("last_day", "")
    if day != _last_day(old, zone):
        try:
            values["closes_s"] = end_of_day(date.fromisoformat(day), zone) if day else None
        except (ValueError, OverflowError) as error:
            raise BadForm(tr("The last day is not a valid date.")) from error
    return replace(old, questions=_read_questions(sent), **values)


def _read_questions(sent: Form) -> tuple[Question, ...]:
    """Return the questions that the editor has sent, without the blank ones."""
    options: dict[str, list[Option]] = {}
    question_ids: list[str] = []
    for name, (value, *_) in sent.fields.items():
        match name.split("-"):
            case ["title", question_id]:
                question_ids.append(question_id)
            case ["label", question_id, option_id] if value.strip():
                values = _read_part(sent, OPTION_FIELDS, f"{question_id}-{option_id}")
                options.setdefault(question_id, []).append(Option(id=option_id, **values))
    questions = (
        Question(
            kind=next((x for x in KINDS if x == sent.text(f"kind-{each}", "")), "text"),
            options=tuple(options.get(each, ())),
            id=each,
            **_read_part(sent, QUESTION_FIELDS, each),
        )
        for each in question_ids
    )
    return tuple(x for x in questions if x.title.strip() or (x.has_options and x.options))


def _read_part(sent: Form, fields: Fields[Any], key: str) -> dict[str, Any]:
    return fields.parse({name: sent.all(f"{name}-{key}") for name in fields})
