"""Recent mail for offline reading. The keys are `OWNER/FOLDER` and `OWNER/FOLDER/UID,UID,…`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.mail.mailbox.folders import DRAFTS, INBOX, JUNK, TRASH, Folder
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.services.mail.settings.signatures import read_with_signatures
from penncloud.web.core.offline import OfflineItem
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone
from penncloud.web.mail import _prefill as prefill
from penncloud.web.mail import _replies as replies
from penncloud.web.mail._correspondents import Correspondents
from penncloud.web.mail._draft import Draft
from penncloud.web.mail._messages import MessageNotFound, MessagePages, ParsedMessage
from penncloud.web.mail._places import MailboxLocation
from penncloud.web.mail._senders import Senders, answering_owner

KEPT_DAYS: Final = 28
MAX_FOLDERS: Final = 12
MAX_IN_INBOX: Final = 300
MAX_IN_FOLDER: Final = 50
# A longer conversation is kept in several parts.
MAX_IN_CONVERSATION: Final = 20
# A message with more HTML, including its images, is kept as text.
_MAX_HTML_CHARS: Final = 1_000_000
_COMPOSE: Final = "compose"
_UIDS: Final = re.compile(rf"[0-9]{{1,10}}(,[0-9]{{1,10}}){{0,{MAX_IN_CONVERSATION - 1}}}")


@frozen
class _KeptFolder:
    place: MailboxLocation
    folder: Folder
    is_grouped: bool

    @property
    def key(self) -> str:
        return f"{self.place.owner}/{self.folder.id}"

    @property
    def url(self) -> str:
        return f"{self.place.url}/{self.folder.id}"

    def conversations(self, messages: Sequence[MailboxMessage]) -> list[Sequence[MailboxMessage]]:
        """Group messages as the user's list does. Both they and the results have the newest first."""
        threads: dict[str | int, list[MailboxMessage]] = {}
        for each in messages:
            thread = each.entry.thread if self.is_grouped else ""
            threads.setdefault(thread or each.uid, []).append(each)
        return [part for each in threads.values() for part in chunks(each, MAX_IN_CONVERSATION)]


class MailCopies(MessagePages):
    async def items(self, request: WebRequest) -> list[OfflineItem]:
        folders = await self._kept_folders(request.login.name)
        places = {each.place.owner: each.place for each in folders}
        writing = {owner: await self._writing_version(each) for owner, each in places.items()}
        contents = await gather_limited(4, map(self._recent, folders))
        names = [(each.key, each.folder.name) for each in folders]
        lists = [OfflineItem(_COMPOSE, writing[request.login.name], ["/mail/compose"])]
        messages = []
        for kept, recent in zip(folders, contents, strict=True):
            conversations = [
                [(each.uid, each.entry.id, each.unread) for each in conversation]
                for conversation in kept.conversations(recent)
            ]
            paths = [kept.url, kept.place.folder_path(kept.folder.id)]
            lists.append(OfflineItem(kept.key, (names, conversations), paths))
            for states in conversations:
                uids = [str(uid) for uid, _, _ in reversed(states)]
                version = states, writing[kept.place.owner]
                urls = [f"{kept.url}/{uid}" for uid in uids]
                messages.append(OfflineItem(f"{kept.key}/{','.join(uids)}", version, urls))
        return lists + messages

    async def render(self, request: WebRequest, key: str) -> str:
        user, shared = request.login.name, self._cloud.mail.shared
        if key == _COMPOSE:
            draft = await self._signed(MailboxLocation(shared.own(user)), Draft())
            return self._context.macro("mail/offline.html", "new_message")(draft)
        match key.split("/"):
            case [owner, folder_id, uids] if _UIDS.fullmatch(uids):
                place = MailboxLocation(await shared.open(owner, user))
                return await self._render_conversation(request, place, folder_id, uids.split(","))
            case _:
                return await self._render_folder(user, key)

    async def _kept_folders(self, user: str) -> list[_KeptFolder]:
        """Return the user's inbox, those of their groups, and then their other folders with messages."""
        own = MailboxLocation(self._cloud.mail.shared.own(user))
        overview = await own.access.mailbox.overview(with_groups=True)
        inbox = next(each.folder for each in overview.folders if each.folder.id == INBOX)
        shared = await self._cloud.mail.shared.of(user, overview, only_inbox=True)
        is_grouped = overview.shows_conversations
        kept = [
            _KeptFolder(own, inbox, is_grouped),
            *(_KeptFolder(MailboxLocation(x.access), inbox, is_grouped) for x in shared),
        ]
        others = [
            each
            for each in overview.folders
            if each.messages
            and each.folder.id not in (INBOX, DRAFTS, JUNK, TRASH)
            and not each.folder.is_in_trash
        ]
        by_change = sorted(others, key=lambda each: each.modseq, reverse=True)
        chosen = by_change[: max(0, MAX_FOLDERS - len(kept))]
        kept += [_KeptFolder(own, each.folder, is_grouped) for each in others if each in chosen]
        return kept[:MAX_FOLDERS]

    async def _recent(self, kept: _KeptFolder) -> list[MailboxMessage]:
        is_own_inbox = kept.folder.id == INBOX and not kept.place.is_shared
        limit = MAX_IN_INBOX if is_own_inbox else MAX_IN_FOLDER
        newest, _ = await kept.place.access.mailbox.page(kept.folder.id, limit=limit)
        since = self._context.environment.now() - KEPT_DAYS * 86400
        return [each for each in newest if each.entry.date >= since and not each.is_deleted]

    async def _writing_version(self, place: MailboxLocation) -> object:
        """Return a value that changes whenever the offline compose forms of a mailbox would change."""
        _, signatures = await read_with_signatures(place.access.mailbox)
        own = await self._cloud.mail.addresses.sender_addresses(place.owner)
        answering = answering_owner(place.access)
        return place.access.can_edit, answering, [(each, signatures.of(each).text) for each in own]

    async def _render_folder(self, user: str, key: str) -> str:
        folders = await self._kept_folders(user)
        kept = next((each for each in folders if each.key == key), None)
        if kept is None:
            raise MessageNotFound
        recent = await self._recent(kept)
        people = await Correspondents.of(self._cloud, recent)
        return self._context.macro("mail/offline.html", "folder")(
            kept, folders, kept.conversations(recent), people
        )

    async def _render_conversation(
        self, request: WebRequest, place: MailboxLocation, folder_id: str, uids: Sequence[str]
    ) -> str:
        messages, texts = [], []
        for uid in uids:
            parsed = await self._messages.open(place.access.mailbox, folder_id, int(uid))
            messages.append(parsed.message)
            texts.append(await self._render_message(request, place, parsed))
        return self._context.macro("mail/offline.html", "conversation")(
            place, parsed.subject, messages, texts
        )

    async def _render_message(
        self, request: WebRequest, place: MailboxLocation, parsed: ParsedMessage
    ) -> str:
        view = await self._messages.view(parsed, as_text=False)
        text, is_cut = await self._messages.text(parsed)
        html = ""
        if view.shows_html:
            safe = await self._messages.safe_html(parsed.contents, with_remote_images=False)
            if len(safe.body) <= _MAX_HTML_CHARS:
                html, is_cut = safe.body, safe.is_cut
        drafts = await self._answers(request, place, parsed, text) if place.access.can_edit else []
        return self._context.macro("mail/offline.html", "message")(
            place, parsed, view.attachments, text, html, is_cut or view.is_cut, drafts
        )

    async def _answers(
        self, request: WebRequest, place: MailboxLocation, parsed: ParsedMessage, text: str
    ) -> Sequence[Draft]:
        """Return the prefilled reply to the sender, and the reply to all if that reaches more people."""
        own = await Senders(self._cloud.mail.addresses, place.access).for_message(parsed)
        original, zone = prefill.OriginalText(text, ""), time_zone(request)
        drafts = [prefill.reply(parsed, original, own, zone, to_all=False)]
        if replies.offers_reply_to_all(parsed, own.main):
            drafts.append(prefill.reply(parsed, original, own, zone, to_all=True))
        for each in drafts:  # The form has no field in which to choose it.
            each.sender = each.sender or own.main
        return [await self._signed(place, each) for each in drafts]

    async def _signed(self, place: MailboxLocation, draft: Draft) -> Draft:
        _, signatures = await read_with_signatures(place.access.mailbox)
        sender = draft.sender or self._context.cloud.renamed.address(place.owner)
        prefill.add_signature(draft, signatures.of(sender))
        return draft
