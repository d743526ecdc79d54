"""Creating, changing and deleting folders and labels, in the settings or in the sidebar.

Scripts send `answer=sidebar`, and get the new sidebar instead of a redirect.
"""

from __future__ import annotations

from typing import Any, Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr, translate
from penncloud.services.mail.bulk_changes import BulkChange
from penncloud.services.mail.mailbox.folder_labels import folder_label, stored_name
from penncloud.services.mail.mailbox.folders import (
    SEPARATOR,
    TRASH,
    BadFolder,
    NoSuchFolder,
    find_folder,
    same_name,
    unused_name,
)
from penncloud.services.mail.mailbox.labels import COLOURS, BadLabel, Label, find_label
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.mail._places import place_of
from penncloud.web.mail._settings import SettingsPages, to_settings

# How long a form waits for the deletion of a label. Maintenance does the rest.
_DELETION_S: Final = 5.0


class OrganizingPages(SettingsPages):
    async def change_folder(self, request: WebRequest) -> bytes:
        """Create the folder `name`, or rename or delete the folder `id`. `name` can be within a `parent`."""
        form, mailbox = request.form(), self._editable(request)
        folder_id = form.text("id", "")
        try:
            if not folder_id:
                await mailbox.folder_list.create(await self._stored_name(request))
            elif form.text("delete", ""):
                status = await mailbox.folder(folder_id)
                if status.messages and not form.text("confirmed", ""):
                    return await self._page(request, "mail/delete_folder.html", status=status)
                await mailbox.editor.delete_folder(folder_id)
            else:
                name = await self._stored_name(request)
                with ask_on_conflict({"name": tr("Name")}, form):
                    await mailbox.folder_list.rename(folder_id, name, read_base(form))
        except (BadFolder, NoSuchFolder) as error:
            return await self._refuse(request, error)
        return await self._confirm(request, "folders")

    async def _stored_name(self, request: WebRequest) -> str:
        """Convert a typed folder name, which may be a translation, to the stored name that mail clients see.

        The user's own folders take precedence over translations.
        """
        form = request.form()
        typed, parent = form.text("name", "").strip(), form.text("parent", "")
        folders = [each.folder for each in await self._mailbox(request).folders()]
        if parent:
            name = find_folder(folders, parent).name + SEPARATOR + typed
            others = {each.name.casefold() for each in folders if each.id != form.text("id", "")}
            return unused_name(name, others) if parent == TRASH else name
        if any(same_name(each.name, typed.partition(SEPARATOR)[0]) for each in folders):
            return typed
        return next((x.name for x in folders if folder_label(x) == typed), stored_name(typed))

    async def change_label(self, request: WebRequest) -> bytes:
        """Create the label `name` with a `colour`, or change or delete the one with the keyword `id`."""
        form, mailbox = request.form(), self._editable(request)
        keyword, name = form.text("id", ""), form.text("name", "")
        colour = form.integer("colour", 0, 0, COLOURS - 1) if form.text("colour", "") else None
        try:
            if not keyword:
                keyword = (await mailbox.label_list.create(name, colour)).keyword
            elif form.text("delete", ""):
                return await self._delete_label(
                    request, find_label(await mailbox.labels(), keyword)
                )
            else:
                with ask_on_conflict(
                    {"name": tr("Name"), "colour": Shown(tr("Color"), self._colour_name)}, form
                ):
                    await mailbox.label_list.change(keyword, name, colour, read_base(form))
        except BadLabel as error:
            return await self._refuse(request, error)
        return await self._confirm(request, "labels", keyword)

    def _colour_name(self, colour: int) -> str:
        words: Any = self._context.templates.get_template("mail/labels.html").make_module()
        return translate(words.colour_names[colour])

    async def _delete_label(self, request: WebRequest, label: Label) -> bytes:
        if not request.form().text("confirmed", ""):
            return await self._page(request, "mail/delete_label.html", label=label)
        changes = self._cloud.mail.bulk_changes(self._editable(request))
        deletion = await changes.start(BulkChange("delete-label", label=label.keyword))
        await changes.run(deletion, _DELETION_S)
        return to_settings(request, "labels")

    async def _confirm(self, request: WebRequest, section: str, keyword: str = "") -> bytes:
        if request.form().text("answer", "") == "sidebar":
            return await self._page(request, "mail/new_sidebar.html", keyword=keyword)
        return to_settings(request, section)

    async def _refuse(self, request: WebRequest, error: PennCloudError) -> bytes:
        is_from_sidebar = request.form().text("answer", "") == "sidebar"
        if is_from_sidebar or not place_of(request).access.has_settings:
            raise WebError(409, sentence(error)) from error
        return await self.show(request, sentence(error))
