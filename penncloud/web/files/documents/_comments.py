"""The routes for the comments of a document, which static/js/documents/comment-threads.js calls."""

from __future__ import annotations

import unicodedata
from collections.abc import Collection
from functools import partial
from typing import Annotated, Final

import msgspec
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import gather
from penncloud.services.base.edits import Base
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.documents.access import Document, Guest
from penncloud.services.files.documents.comments.people import (
    MENTION,
    author_of,
    mentioned_names,
    present_users,
    with_successors,
)
from penncloud.services.files.documents.comments.rows import Author, Thread
from penncloud.services.files.documents.comments.threads import (
    Commenter,
    Place,
    base_of,
    may_delete,
)
from penncloud.services.files.tree.rows import FILES
from penncloud.services.identity.guests.mentions import GuestMentions, may_mention_guest
from penncloud.services.identity.guests.recipients import matching
from penncloud.services.identity.people import MAX_SUGGESTIONS
from penncloud.services.identity.profiles import Person
from penncloud.services.identity.rows import is_guest
from penncloud.web.core.application import Application, json_response
from penncloud.web.core.context import Pages
from penncloud.web.core.edits import Shown, ask_on_conflict
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import with_error_responses
from penncloud.web.files.documents._page import DOCUMENT_URL, open_document

_URL: Final = f"{DOCUMENT_URL}/comments"
_MAX_BODY_BYTES: Final = 64 * 1024
_NEAR_FOLDERS: Final = 5
_Id = Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-z]{1,32}\Z")]


class _Write(msgspec.Struct):
    thread: _Id
    comment: _Id
    text: str
    place: Place | None = None
    base: str = ""


class _Delete(msgspec.Struct):
    thread: _Id
    comment: _Id


class _Resolve(msgspec.Struct):
    thread: _Id
    is_resolved: bool


class _Move(msgspec.Struct):
    thread: _Id
    place: Place


class CommentRoutes(Pages):
    def mount(self, app: Application) -> None:
        route = partial(app.route, access="public", guests=True, max_body_bytes=_MAX_BODY_BYTES)
        route(_URL)(with_error_responses(self.threads))
        route(f"{_URL}/people")(with_error_responses(self.suggest))
        route(f"{_URL}/write", methods=["POST"])(with_error_responses(self.write))
        route(f"{_URL}/delete", methods=["POST"])(with_error_responses(self.delete))
        route(f"{_URL}/resolve", methods=["POST"])(with_error_responses(self.resolve))
        route(f"{_URL}/move", methods=["POST"])(with_error_responses(self.move))

    async def threads(self, request: WebRequest, document_id: str) -> bytes:
        document, me = await self._open(request, document_id)
        since = request.query.integer("since", 0, 0, 2**53)
        listing = await self._cloud.documents.threads(document, since, me)
        listing = listing._replace(threads=await with_successors(self._cloud, listing.threads))
        people = await self._people(listing.threads, with_photos=not me.is_guest)
        render = partial(
            self._context.part,
            "files/document-comments-thread.html",
            me=me,
            base_of=base_of,
            can_edit=document.can_edit,
            may_delete=partial(may_delete, me, document.address.owner),
            people=people,
            last_usernames=await self._last_usernames(listing.threads, people),
            split_mentions=MENTION.split,
            guests=await self._cloud.people.get_many(_named_guests(listing.threads)),
        )
        threads = [
            {
                "id": each.id,
                "passage": each.passage,
                "is_resolved": bool(each.resolution),
                "html": str(render(thread=each)),
            }
            async for each in paced(self._context.environment, listing.threads)
        ]
        return json_response(request, listing._asdict() | {"threads": threads})

    async def suggest(self, request: WebRequest, document_id: str) -> bytes:
        document = (await open_document(self._cloud, request, document_id)).require(Edit)
        if isinstance(document.visitor, Guest):
            raise WebError(403, tr("Visitors cannot search for people."))
        typed = unicodedata.normalize("NFKC", request.query.text("q", ""))
        people = await self._suggested(document, typed[1:]) if typed.startswith("@") else []
        readers = await self._cloud.documents.readers_among(document, [x.name for x in people])
        if is_guest(document.visitor.name):
            people = [each for each in people if each.name in readers]
        people.sort(key=lambda each: (each.name != typed[1:].lower(), each.name not in readers))
        return self._context.page(
            request,
            "files/document-comments-people.html",
            people=people,
            readers=readers,
            mentions=await self._guest_mentions(document, " ".join(f"@{x.name}" for x in people)),
        )

    async def _guest_mentions(self, document: Document[Read], text: str) -> GuestMentions:
        """Return the converter for @mentions of guests in a comment.

        Guests and link visitors can mention only the guests who already appear in the comments.
        """
        if not may_mention_guest(text):
            return GuestMentions()
        names = _named_guests((await self._cloud.documents.threads(document)).threads)
        if not (isinstance(document.visitor, Guest) or is_guest(document.visitor.name)):
            names += await self._cloud.documents.guests_of(document)
        return GuestMentions((await self._cloud.people.get_many(names)).values())

    async def _suggested(self, document: Document[Read], typed: str) -> list[Person]:
        """Suggest people for an @mention. A guest gets only the owner and those who have commented."""
        cloud, user = self._cloud, document.visitor.name
        people: list[Person] = []
        if is_guest(user):
            names = {
                document.address.owner,
                *_authors((await cloud.documents.threads(document)).threads),
            }
        else:
            people = await (
                cloud.people.suggest(typed) if typed else self._colleagues(document, user)
            )
            has_guests = cloud.settings.seems_to_have_guests
            names = await cloud.documents.guests_of(document) if has_guests else set()
        near = await cloud.people.get_many(sorted(names - {user, *(x.name for x in people)}))
        return people + matching(near.values(), typed)[:MAX_SUGGESTIONS]

    async def _colleagues(self, document: Document[Read], user: str) -> list[Person]:
        """Return default @mention suggestions: the file's owners, or the people the user shared it with."""
        cloud, owner = self._cloud, document.address.owner
        names = [owner]
        if owner == user:
            items = document.file.id, *(each for each, _ in document.folder.path[-_NEAR_FOLDERS:])
            given = await gather(cloud.grants.given(FILES, owner, each) for each in items)
            names = [each.grantee for grants in given for each in grants if not each.audience]
        for group in await cloud.groups.find_all(names[:MAX_SUGGESTIONS]):
            names += group.members if user in group.members else ()
        others = [each for each in dict.fromkeys(names) if each != user][:MAX_SUGGESTIONS]
        people = await cloud.people.get_many(others)
        return [each for each in people.values() if not each.is_group and not each.is_disabled]

    async def write(self, request: WebRequest, document_id: str) -> bytes:
        document, author = await self._open(request, document_id)
        commenter = self._cloud.documents.commenter(document.require(Edit), author)
        body = request.json(_Write)
        mentions = await self._guest_mentions(document, body.text)
        text, base = mentions.stored(body.text), Base.parse(body.base)
        with ask_on_conflict({"text": Shown(tr("Text"), mentions.typed, is_long=True)}):
            outsiders = await commenter.write(body.thread, body.comment, text, body.place, base)
        guests = await self._cloud.people.get_many(filter(is_guest, outsiders))
        return json_response(request, {"without_access": [guests[x].label for x in outsiders]})

    async def delete(self, request: WebRequest, document_id: str) -> bytes:
        commenter, body = await self._commenter(request, document_id), request.json(_Delete)
        await commenter.delete(body.thread, body.comment)
        return json_response(request, {})

    async def resolve(self, request: WebRequest, document_id: str) -> bytes:
        commenter, body = await self._commenter(request, document_id), request.json(_Resolve)
        await commenter.resolve(body.thread, is_resolved=body.is_resolved)
        return json_response(request, {})

    async def move(self, request: WebRequest, document_id: str) -> bytes:
        commenter, body = await self._commenter(request, document_id), request.json(_Move)
        await commenter.move(body.thread, body.place)
        return json_response(request, {})

    async def _open(self, request: WebRequest, document_id: str) -> tuple[Document[Read], Author]:
        document = await open_document(self._cloud, request, document_id)
        secret = request.getHeader("x-guest-secret") or ""
        return document, await author_of(self._cloud.table, document.visitor, secret)

    async def _commenter(self, request: WebRequest, document_id: str) -> Commenter:
        document, author = await self._open(request, document_id)
        return self._cloud.documents.commenter(document.require(Edit), author)

    async def _people(self, threads: list[Thread], *, with_photos: bool) -> dict[Author, Person]:
        """Return the profiles of the authors whose accounts still exist."""
        names = _authors(threads)
        profiles = await self._cloud.people.get_many(sorted(names))
        return {
            each: profiles[each.name] if with_photos else replace(profiles[each.name], photo="")
            for each in await present_users(self._cloud.table, names)
        }

    async def _last_usernames(
        self, threads: list[Thread], present: Collection[Author]
    ) -> dict[Author, str]:
        """Return the usernames of the deleted authors who had been renamed."""
        authors = (x.author for each in threads for x in each.events)
        gone = {each.name for each in authors if not (each.is_guest or each in present)}
        found = await self._cloud.people.last_usernames(gone)
        return {Author(name, str(last.created)): last.username for name, last in found}


def _authors(threads: list[Thread]) -> set[str]:
    """Return the users and guests who have commented, without visitors of public links."""
    return {x.author.name for each in threads for x in each.events if not x.author.is_guest}


def _named_guests(threads: list[Thread]) -> list[str]:
    texts = (x.text for each in threads for x in each.comments if "@_" in x.text)
    return sorted(filter(is_guest, _authors(threads).union(*map(mentioned_names, texts))))
