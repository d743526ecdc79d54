"""The pages that show and edit a single contact."""

from __future__ import annotations

import calendar
import re
import unicodedata
from datetime import date
from typing import Final
from urllib.parse import urlencode

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.i18n.formats import date_text
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.rights import Edit
from penncloud.services.collections.collections import DEFAULT, BadObject, NoSuchCollection
from penncloud.services.contacts.books import contact_path
from penncloud.services.contacts.contacts import Contact, NoSuchContact, StaleContact
from penncloud.services.contacts.dates import split_date
from penncloud.services.contacts.fields import LABELS, Fields, PostalAddress, photo_of, photo_type
from penncloud.services.contacts.index import group_id, photo_id
from penncloud.services.contacts.merging import base_of, one_line, save_merged
from penncloud.services.contacts.regional import date_order, is_family_name_first, ordered_name
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.formats.links import is_harmless
from penncloud.services.identity.profiles import BadProfile
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.message.typed_addresses import as_typed
from penncloud.services.previews.portraits import MAX_PICTURE_BYTES, make_photo
from penncloud.web.contacts._books import set_download
from penncloud.web.contacts._form import (
    FIELD_LABELS,
    LEAP_YEAR,
    birthday_text,
    read_birthday,
    read_fields,
    shown_label,
    typed_birthday,
)
from penncloud.web.contacts._lists import Places, list_arguments, places_of
from penncloud.web.core.application import see_other
from penncloud.web.core.context import Pages
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, offering_deletion, sentence
from penncloud.web.core.forms import Form, uid_of
from penncloud.web.core.request import WebRequest

_DONE: Final = {"saved": tr("Contact saved."), "sender": tr("The sender is in your contacts.")}
_HOST: Final = re.compile(r"[\w-]+(\.[\w-]+)+(:[0-9]+)?([/?#]\S*)?")


@frozen
class _Typed:
    """The values of the contact form. `birthday` has year, month and day; `key` is the address book's key."""

    fields: Fields
    birthday: tuple[str, ...]
    key: str
    base: Base = NO_BASE

    @classmethod
    def of(cls, contact: Contact, key: str) -> _Typed:
        born = split_date(contact.fields.birthday) if contact.fields.birthday else (0, 0, 0)
        return cls(contact.fields, tuple(str(each or "") for each in born), key, base_of(contact))


class CardPages(Pages):
    """Pages that show and edit one contact. Routes without `key` and `name` create a new contact."""

    async def show(self, request: WebRequest, key: str, name: str) -> bytes:
        with offering_deletion(f"{contact_path(key, name)}/delete"):
            contact = await self._cloud.contacts.get(request.login.name, key, name)
        fields = contact.fields
        person = None
        if contact.book.people:
            person = await self._cloud.people.get(contact.name.removesuffix(".vcf"))
        return self._context.page(
            request,
            "contacts/card.html",
            places=None if request.query.text("beside_list", "") else await self._places(request),
            contact=contact,
            fields=fields,
            person=person,
            url=contact_path(key, name),
            photo=_photo_url(contact),
            birthday=birthday_text(fields.birthday),
            compose_url=lambda address: (
                "/mail/compose?"
                + urlencode({"to": as_typed([NamedAddress(fields.full_name, address)])})
            ),
            phone_url=phone_url,
            shown_label=shown_label,
            website_url=_website_url,
            done=_DONE.get(request.query.text("done", ""), ""),
        )

    async def photo(self, request: WebRequest, key: str, name: str) -> bytes:
        """Respond with the picture in a card. Only the browser decodes it."""
        photo = photo_of((await self._cloud.contacts.get(request.login.name, key, name)).card)
        if not (kind := photo_type(photo)):
            raise WebError(404, tr("There is no such photo."))
        is_present = request.query.text("id", "") == photo_id(photo)
        request.setHeader("content-type", kind)
        request.setHeader(
            "cache-control", "private, max-age=31536000, immutable" if is_present else "no-store"
        )
        return photo

    async def download(self, request: WebRequest, key: str, name: str) -> bytes:
        contact = await self._cloud.contacts.get(request.login.name, key, name)
        set_download(request, contact.fields.label, "vcf")
        return contact.card.encode()

    async def form(self, request: WebRequest, key: str = "", name: str = "") -> bytes:
        if old := await self._to_edit(request, key, name):
            return await self._form(request, old, _Typed.of(old, key))
        fields = Fields(groups=tuple(filter(None, request.query.all("group"))))
        typed = _Typed(fields, ("", "", ""), request.query.text("book", DEFAULT))
        return await self._form(request, None, typed)

    async def save(self, request: WebRequest, key: str = "", name: str = "") -> bytes:
        form, picture = request.form_with_file("photo")
        try:
            return await self._save(request, form, picture, await self._to_edit(request, key, name))
        except NoSuchContact, NoSuchCollection:
            if not read_base(form):
                raise
        typed = _Typed(read_fields(form, Fields()), typed_birthday(form), key)
        problem = tr(
            "While you were editing, this contact was deleted or moved. Save to add it as a new one."
        )
        return await self._form(request, None, typed, NoSuchContact(problem))

    async def _save(
        self, request: WebRequest, form: Form, picture: bytes, old: Contact | None
    ) -> bytes:
        user, contacts = request.login.name, self._cloud.contacts
        if old:
            form.text("base")  # It is required: without it, the changes of others would be lost.
        key = old.book.key if old else DEFAULT
        fields = read_fields(form, old.fields if old else Fields())
        typed = _Typed(fields, typed_birthday(form), form.text("book", key), read_base(form))
        try:
            fields = replace(fields, birthday=read_birthday(form))
            photo = await self._new_photo(user, form, picture)
            if old is None:
                uid = uid_of(form, typed.key, fields, photo)
                saved = await contacts.add(user, typed.key, fields, photo or b"", uid)
            else:
                with ask_on_conflict(FIELD_LABELS, form, has_file=bool(picture)):
                    old = await save_merged(contacts, user, old, typed.base, fields, photo=photo)
                # If the move fails, the form shows what is saved now.
                typed = _Typed.of(old, typed.key)
                saved = await contacts.move(user, old, typed.key)
        except (BadObject, BadProfile, NoSuchCollection, QuotaExceeded, StaleContact) as error:
            if isinstance(error, NoSuchCollection) and not typed.base:
                raise
            return await self._form(request, old, typed, error)
        return see_other(request, f"{contact_path(saved.book.key, saved.name)}?done=saved")

    async def delete(self, request: WebRequest, key: str, name: str) -> bytes:
        can_undo = await self._cloud.contacts.delete_named(request.login.name, key, name)
        arguments = list_arguments(request) | ({"deleted": name, "from": key} if can_undo else {})
        return see_other(request, f"/contacts?{urlencode(arguments)}")

    async def undo(self, request: WebRequest, key: str, name: str) -> bytes:
        await self._cloud.contacts.undo(request.login.name, key, name)
        return see_other(request, contact_path(key, name))

    async def add_sender(self, request: WebRequest) -> bytes:
        form = request.form()
        contact = await self._cloud.contacts.add_sender(
            request.login.name, form.text("name", ""), form.text("address")
        )
        return see_other(request, f"{contact_path(contact.book.key, contact.name)}?done=sender")

    async def _places(self, request: WebRequest) -> Places:
        return await places_of(await self._cloud.address_books.of(request.login.name))

    async def _to_edit(self, request: WebRequest, key: str, name: str) -> Contact | None:
        contact = await self._cloud.contacts.get(request.login.name, key, name) if name else None
        if contact:
            contact.book.require(Edit)
        return contact

    async def _new_photo(self, user: str, form: Form, picture: bytes) -> bytes | None:
        if picture:
            return (await make_photo(self._context.renderer, user, picture)).large
        return b"" if form.text("remove_photo", "") else None

    async def _form(
        self,
        request: WebRequest,
        old: Contact | None,
        typed: _Typed,
        error: PennCloudError | None = None,
    ) -> bytes:
        places = await self._places(request)
        groups = {group_id(each): each for each in (*places.groups, *typed.fields.groups)}
        return self._context.page(
            request,
            "contacts/form.html",
            sentence(error) if error else "",
            409 if isinstance(error, NoSuchContact | StaleContact) else 400,
            fields=typed.fields,
            birthday=typed.birthday,
            places=places,
            books=[each for each in places.books if each.can_write],
            key=typed.key,
            base=typed.base,
            nonce=self._context.environment.entropy(16).hex(),
            groups=groups.values(),
            url=contact_path(old.book.key, old.name) if old else "",
            photo=_photo_url(old) if old else "",
            one_line=one_line,
            no_address=PostalAddress(),
            labels=sorted(map(shown_label, LABELS)),
            shown_label=shown_label,
            date_order=date_order() or "dmy",
            is_family_name_first=is_family_name_first(),
            usual_name=ordered_name(typed.fields),
            months=[
                date_text(date(LEAP_YEAR, x, 1), "LLLL") or calendar.month_name[x]
                for x in range(1, 13)
            ],
            max_bytes=MAX_PICTURE_BYTES,
        )


def _photo_url(contact: Contact) -> str:
    photo = photo_id(photo_of(contact.card))
    return f"{contact_path(contact.book.key, contact.name)}/photo?id={photo}" if photo else ""


def phone_url(number: str) -> str:
    """Return the `tel:` URL for a phone number, or "" if it contains words, such as an extension.

    In +49 (0)30, the zero is not dialled.
    """
    number = unicodedata.normalize("NFKC", number)
    if not re.fullmatch(r"\+?[0-9 ()./\u00a0\u2010-\u2013-]*[0-9]", number[:100]):
        return ""
    return "tel:" + re.sub(r"(?<=[0-9]) ?\(0\)|[^0-9+]", "", number)


def _website_url(text: str) -> str:
    """Return a safe link URL for a contact's website, or "" if there is none."""
    if is_harmless(text):
        return text
    return f"https://{text}" if _HOST.fullmatch(text[:2000]) else ""
