"""Searches the files that a user sees, by name and by full text.

The index of an owner has all of the owner's files, also deleted ones and those that are not shared. So the
place of each hit is checked before anything else of it is used, and what remains tells nothing of the others.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Final
from urllib.parse import quote

from attrs import evolve, frozen
from twisted.internet.defer import Deferred

from penncloud.platform.i18n import tr, translate
from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.rights import Read
from penncloud.services.base.search_results import Found, Result, ResultKind
from penncloud.services.base.text_index.index import State
from penncloud.services.base.text_index.query import SearchQuery, snippet, without_filters
from penncloud.services.files.contents.texts import stored_text
from penncloud.services.files.filtered_search import UnknownFilter, find_filtered, read_filter
from penncloud.services.files.home.addresses import page_query
from penncloud.services.files.home.places import Place
from penncloud.services.files.home.searches import search_names
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.search.filters import FileFilter
from penncloud.services.files.search.word_index import document_id, is_complete
from penncloud.services.files.service import Files
from penncloud.services.files.tree.document_marks import is_markdown
from penncloud.services.files.tree.entries import Entry, Folder
from penncloud.services.files.tree.lookups import Locator, read_entries

RESULTS: Final = ResultKind("file", tr("Files"), "file", page="/file/search")
STILL_INDEXING: Final = tr(
    "Some of your files have not been indexed yet, and are found only by name."
)
TOO_MANY_TEXTS: Final = tr(
    "Only the newest files with these words were searched. Please add a word."
)
# Hits in the index of one owner whose places are checked.
MAX_CANDIDATES: Final = 10_000
# Texts that a search reads for phrases and snippets, and their total length.
MAX_TEXTS: Final = 500
MAX_TEXT_CHARS: Final = 10_000_000
_MIN_PAGE: Final = 16
_MAX_PAGE: Final = 250
_TEXTS_AT_ONCE: Final = 8
_PART_CHARS: Final = 1000
# A snippet is a piece of one line, which a parser of Markdown would not understand.
_BLOCK_MARKS: Final = re.compile(r"(?<![^\s…])(?:#{1,6}|[-*] \[[ xX]\]|\||:?-{3,}:?|```\w*)(?: |$)")
_EMPHASIS: Final = re.compile(r"(?<!\w)(\*{1,3}|_{1,2}|~~|`)(\S|\S.*?\S)\1(?!\w)")
_LINK: Final = re.compile(r"!?\[([^\]]*)\]\([^)]*(?:\)|(?=…$))")

# What an owner shares with the user, by id, as the user sees it in the root.
_Mounts = Mapping[str, tuple[Place[Read], Entry]]


@frozen
class Hit:
    """A file or folder as the user sees it. `snippet` is "" if it was found by its name."""

    folder: Folder
    entry: Entry
    snippet: str = ""


@frozen
class Hits:
    """A page of file search results in `folder`. `note` tells the user why files may be missing."""

    hits: Sequence[Hit]
    has_more: bool = False
    note: str = ""
    folder: tuple[str, ...] = ()


async def search_files(files: Files, user: str, query: SearchQuery, limit: int) -> Hits:
    """Return entries whose names match, and then the newest files whose words and name together do.

    Raises BadQuery for an invalid filter.
    """
    wanted = await read_filter(files, user, query)
    return evolve(await _search(files, user, query, wanted, limit), folder=wanted.folder)


async def _search(
    files: Files, user: str, query: SearchQuery, wanted: FileFilter, limit: int
) -> Hits:
    # The first search by name reads all names. If it were cancelled, the next one would begin again.
    names: Deferred[Sequence[tuple[Folder, Entry]]] = Deferred()
    search = (
        find_filtered(files, user, query, wanted, limit + 1)
        if query.filters
        else search_names(
            files.home(user), query.text, limit + 1, with_hidden=not query.is_for_page
        )
    )
    Deferred.fromCoroutine(search).chainDeferred(names)
    named = [Hit(*each) for each in await names]
    # One letter is the beginning of a word in nearly all files.
    text = without_filters(query.text, query.filters).strip()
    is_letter = len(text) < 2 and text.isascii()
    has_contents = files.words(user).is_enabled and query.phrases
    if len(named) > limit or is_letter or not has_contents:
        return Hits(named[:limit], len(named) > limit)
    return await _search_words(files, user, query, wanted, limit, named=named)


async def find_results(files: Files, user: str, query: SearchQuery, limit: int) -> Found:
    """Return the file results for the cloud-wide search."""
    try:
        found = await search_files(files, user, query, limit)
    except UnknownFilter:
        return Found()
    return Found([_result(each, query) for each in found.hits], found.has_more, note=found.note)


def _result(hit: Hit, query: SearchQuery) -> Result:
    entry, names = hit.entry, hit.folder.names
    # Programs get the URL of the viewer, also for a document.
    ending = page_query(entry) if query.is_for_page or entry.is_folder else "?preview=1"
    url = quote("/".join(("/files", *names, entry.name))) + ending
    place = " / ".join((translate(RESULTS.label), *names))
    return Result(
        kind=RESULTS.name,
        title=entry.name,
        url=url,
        snippet=hit.snippet,
        place=place,
        time=entry.modified,
    )


@retry_on_conflict
async def _search_words(
    files: Files,
    user: str,
    query: SearchQuery,
    wanted: FileFilter,
    limit: int,
    *,
    named: Sequence[Hit],
) -> Hits:
    places = files.home(user).places
    sharers = await places.sharers()
    own_state, *states = await _read_states(files, [user, *(each.owner for each in sharers)])
    indexed = {each: state for each, state in zip(sharers, states, strict=True) if state.segments}
    mounted = await places.mounted_from(list(indexed))
    streams = [_visible(files, user, own_state, query, None)] + [
        _visible(files, sharer.owner, state, query, mounts)
        for (sharer, state), mounts in zip(indexed.items(), mounted, strict=True)
        if mounts
    ]
    candidates = (
        each
        async for each in _newest_first(streams, {each.entry.id for each in named})
        if wanted.accepts(each.entry) and wanted.covers(each.folder.names)
    )
    hits, texts, chars = list(named), 0, 0
    while len(hits) <= limit and texts < MAX_TEXTS and chars < MAX_TEXT_CHARS:
        some = await _take(candidates, min(_TEXTS_AT_ONCE, limit + 1 - len(hits)))
        if not some:
            is_indexing = not is_complete(own_state) and await files.tree(user).exists()
            return Hits(hits, note=STILL_INDEXING if is_indexing else "")
        read = [
            each or ""
            for each in await gather(stored_text(files.trees.table, e.entry) for e in some)
        ]
        hits += await files.trees.environment.run_in_thread(_matching, some, read, query)
        texts, chars = texts + len(read), chars + sum(map(len, read))
    return Hits(hits[:limit], True) if len(hits) > limit else Hits(hits, note=TOO_MANY_TEXTS)


async def _read_states(files: Files, owners: Sequence[str]) -> list[State]:
    found = await files.trees.reads.map(_read_state, owners, files.trees.direct)
    await gather(
        files.words(owner).request_run()
        for owner, state in zip(owners, found, strict=True)
        if state is None
    )
    return [each or State() for each in found]


async def _read_state(trees: Trees, owner: str) -> State | None:
    """Return None if the search has been switched on, and the sweep has not come to this owner yet."""
    files = Files(trees)
    state = await files.words(owner).index.read_state()
    # A new team folder has no index either, but nothing to put into it.
    return None if not state.version and (await files.tree(owner).root()).size else state


async def _visible(
    files: Files, owner: str, state: State, query: SearchQuery, mounts: _Mounts | None
) -> AsyncIterator[Hit]:
    """Yield the files of an owner that may match, newest first. `mounts` is None for the user's own."""
    tree = files.tree(owner)
    locator = Locator(tree)
    documents = files.words(owner).index.find(state, query.ranges)
    count, checked = _MIN_PAGE, 0
    while checked < MAX_CANDIDATES and (page := await _take(documents, count)):
        ids = [document for _, document in page]
        locations = await locator.locations([each.partition("/")[0] for each in ids])
        folders = await locator.folders(each.folder_id for each in locations.values())
        wanted = [
            each
            for file_id, each in locations.items()
            if each.folder_id in folders
            and (mounts is None or _share_with(mounts, folders[each.folder_id], file_id))
        ]
        for file in await read_entries(tree, wanted):
            if file is not None and document_id(file) in ids:
                yield _as_seen(mounts, folders[file.folder], file)
        count, checked = min(2 * count, _MAX_PAGE), checked + count


def _share_with(mounts: _Mounts, folder: Folder, file_id: str) -> str:
    """Return the id of the outermost share that contains a file, or "" if there is none."""
    path = (*(folder_id for folder_id, _ in folder.path), file_id)
    return next((each for each in path if each in mounts), "")


def _as_seen(mounts: _Mounts | None, folder: Folder, file: Entry) -> Hit:
    if mounts is None:
        return Hit(folder, file)
    place, mount = mounts[_share_with(mounts, folder, file.id)]
    return Hit(*place.seen_with_folder(folder, file, mount.name))


async def _newest_first(
    streams: Sequence[AsyncIterator[Hit]], known: set[str]
) -> AsyncIterator[Hit]:
    """Merge the hits of all owners. Leave out the ids in `known`, and add the others to it."""
    firsts = await gather(map(next_or_none, streams))
    heads = {stream: hit for stream, hit in zip(streams, firsts, strict=True) if hit}
    while heads:
        stream = max(heads, key=lambda each: heads[each].entry.modified)
        hit = heads.pop(stream)
        if hit.entry.id not in known:
            known.add(hit.entry.id)
            yield hit
        if following := await next_or_none(stream):
            heads[stream] = following


async def _take[T](items: AsyncIterator[T], count: int) -> list[T]:
    taken: list[T] = []
    while len(taken) < count and (item := await next_or_none(items)) is not None:
        taken.append(item)
    return taken


def _matching(candidates: Sequence[Hit], texts: Sequence[str], query: SearchQuery) -> list[Hit]:
    hits = []
    for each, text in zip(candidates, texts, strict=True):
        for part in (*_likely_part(text, query), text):
            if query.is_in(f"{each.entry.name} {part}"):
                hits.append(Hit(each.folder, each.entry, _snippet(each.entry, part, query)))
                break
    return hits


def _snippet(entry: Entry, text: str, query: SearchQuery) -> str:
    line = snippet(text, query)
    if not is_markdown(entry.name):
        return line
    plain = _EMPHASIS.sub(r"\2", _LINK.sub(r"\1", _BLOCK_MARKS.sub("", line)))
    # The words can be in the URL of a link.
    return line if query.is_in(line) and not query.is_in(plain) else plain


def _likely_part(text: str, query: SearchQuery) -> list[str]:
    """Return the part of a long text around a word of the search. Folding all of it takes much longer."""
    if len(text) < 4 * _PART_CHARS or query.excluded:
        return []
    at = text.lower().find(max(query.words, key=len).lower())
    if at < 0:
        return []
    start = text.rfind(" ", 0, max(0, at - _PART_CHARS)) + 1
    stop = text.find(" ", at + _PART_CHARS)
    return [text[start : stop if stop >= 0 else None]]
