"""Finds the mail folders in a directory tree, in the layout of any supported mail client or server.

    cur/, new/                       messages of the directory's folder (Maildir)
    .Lab.2026/cur/                   Lab/2026 (Maildir++)
    Lab/2026/cur/                    Lab/2026 (Dovecot's LAYOUT=fs, mbsync)
    Lab, Lab.sbd/2026                Lab and Lab/2026 (mbox files of Thunderbird)
    Lab.mbox/mbox                    Lab (export of Apple Mail)
    Lab.mbox/ID/Data/Messages/       Lab (.emlx files of Apple Mail)
    Lab/2026/letter.eml              Lab/2026
    Lab/mbox, Lab/Lab.mbox           Lab (`readpst` and other converters of Outlook's files)

Every file is imported, is known to contain no mail, or is reported.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import takewhile
from typing import Final

from attrs import evolve, frozen

from penncloud.services.formats.archives import Directory, File, Trees
from penncloud.services.formats.compression import peek
from penncloud.services.formats.sources import Skipped, Unreadable
from penncloud.services.mail.imports import readpst
from penncloud.services.mail.imports.emlx import DetachedParts
from penncloud.services.mail.imports.folder_names import decode_name, target_name
from penncloud.services.mail.imports.formats import Format, recognize
from penncloud.services.mail.imports.mbox_splitter import begins_with_separator
from penncloud.services.mail.imports.message_files import read_keywords
from penncloud.services.mail.imports.outlook_names import folder_kind, is_data_file
from penncloud.services.mail.imports.source import text_pieces
from penncloud.services.mail.mailbox.folders import DEFAULT_FOLDERS
from penncloud.services.mail.message.summary import HEAD_BYTES

# The names of a folder's parents and its own. Empty for the mail that is in no folder.
FolderPath = tuple[str, ...]

# What file managers leave behind.
_LITTER: Final = re.compile(r"\._.*|\.DS_Store|__MACOSX|Thumbs\.db|desktop\.ini")
# Indexes and settings of mail clients. A folder can have the same name as one of them.
_INDEX_FILE: Final = re.compile(
    r"\.?dovecot([.-](index|list|mailbox|uid|keywords|acl|shared|sieve|svbin|lda|attrib|quota).*)"
    r"|\.?subscriptions|maildirfolder|maildirsize|courier(imap|pop3).*|\.uidvalidity|\.mbsyncstate.*"
    r"|\.isyncuidmap\.db|\.mh_sequences|cyrus\.(index|cache|header|squat)"
    r"|.*\.(msf|toc|lock|emlxpart|cmeta|ibex\.index.*)|table_of_contents|Info\.plist|descmap\.pce"
    r"|(msgFilterRules|popstate|rules)\.dat|(filterlog|junklog|archive_browser)\.html"
    r"|\.size|\.type|temp_file_attachment"
)
_INDEX_DIRECTORY: Final = re.compile(
    r"\.imap|\.notmuch|\.git|(lucene|xapian)-indexes|fts-flatcurve|courierimap.*|.*\.mozmsgs|MailData"
)
_COMPRESSED: Final = r"(\.(gz|bz2|xz|zst|lz4))*$"
_MESSAGE: Final = re.compile(rf"\.eml{_COMPRESSED}", re.IGNORECASE)
_EMLX: Final = re.compile(rf"\.emlx{_COMPRESSED}", re.IGNORECASE)
_MBOX_ENDING: Final = re.compile(rf"(?<=.)(\.(mbox|mbx|mbs|txt))?{_COMPRESSED}", re.IGNORECASE)
_ARCHIVE: Final = re.compile(rf"(?<=.)\.(zip|tar|tgz|tbz2?|txz|tzst){_COMPRESSED}", re.IGNORECASE)
# Files with these names are expected to contain mail.
_MAIL_NAME: Final = re.compile(
    rf"(^[^.]+|\.(mbox|mbx|mbs|msg|pst|ost)){_COMPRESSED}", re.IGNORECASE
)
_APPLE_FOLDER: Final = re.compile(r"(?<=.)(\.partial)?\.(imap)?mbox$")
_APPLE_INTERNAL: Final = re.compile(r"[0-9A-F]{8}(-[0-9A-F]{4}){3}-[0-9A-F]{12}|Data|\d|Messages")
# Directories with the subfolders of a folder of Thunderbird, Eudora and KMail.
_SUBFOLDERS: Final = re.compile(r"(.+)\.(?:sbd|fol)|\.(.+)\.directory")
_EUDORA: Final = {"In.mbx": "INBOX", "Out.mbx": "Sent"}
# Usual names of the directory around all folders of a user.
_STORES: Final = frozenset({"maildir", ".maildir", "mail", "local folders", "mailboxes"})
_MAILDIR_PLACES: Final = ("cur", "new", "tmp")
_MAX_NESTED_ARCHIVES: Final = 3
_CONVERTED_MBOX: Final = re.compile(rf"(?:(.+)\.)?mbox(?:\d{{8}})?{_COMPRESSED}")


@frozen
class MailFile:
    """A file with mail. `keywords` are those of its Maildir, if it is in one.

    `parent` is the folder of the directory, if the name of the file is the rest of that path. If the file
    `is_converted` by a tool such as readpst, its folder is not simply its path.
    """

    file: File
    format: Format
    keywords: Mapping[str, str] | None = None
    detached: DetachedParts | None = None
    is_of_readpst: bool = False
    attachments: Sequence[File] = ()
    parent: FolderPath | None = None
    is_converted: bool = False


@frozen
class _Place:
    """Where a scanned directory is: its mail folder, its depth in archives, and any Apple Mail context."""

    path: FolderPath
    archives: int = 0
    is_apple: bool = False
    attachments: Directory | None = None


class Layout:
    """Collects the mail folders of a directory tree with their files. Skipped files go to `trees.skipped`."""

    def __init__(self, trees: Trees) -> None:
        self.settings: list[File] = []  # settings files from our own exports
        self._trees = trees
        self._folders: dict[FolderPath, list[MailFile]] = {}
        self._maildir_roots: set[FolderPath] = set()
        # Calendars and contacts, by their directory and format.
        self._others: dict[tuple[str, Format], list[File]] = {}

    def folders(self) -> Mapping[FolderPath, list[MailFile]]:
        """Return the files by folder, without wrapper directories such as `home/ada/Maildir`."""
        files = [(path, each) for path, found in sorted(self._folders.items()) for each in found]
        is_outlook = bool(files) and all(each.is_of_readpst for _, each in files)
        is_converted = all(_is_named_by_directory(each) for _, each in files)
        moved: dict[FolderPath, list[MailFile]] = {
            path: [] for path, found in self._folders.items() if not found
        }
        for path, each in files:
            if is_converted or each.is_of_readpst:
                converted = evolve(each, is_converted=True)
                moved.setdefault(_converted_path(path, each), []).append(converted)
            else:
                moved.setdefault(path, []).append(each)
        depth = self._store_depth(moved, is_outlook=is_outlook)
        folders: dict[FolderPath, list[MailFile]] = {}
        for path, found in sorted(moved.items()):
            inner = _translate(path[depth:]) if is_outlook else path[depth:]
            folders.setdefault(inner, []).extend(found)
        return folders

    def _store_depth(self, paths: Collection[FolderPath], *, is_outlook: bool) -> int:
        """Return the number of leading directories that only wrap the mail folders."""
        levels = takewhile(lambda names: len(set(names)) == 1, zip(*paths, strict=False))
        common = tuple(names[0] for names in levels)
        for depth in range(len(common), 0, -1):
            children = {each[depth] for each in paths if len(each) > depth}
            if (
                common[depth - 1].lower() in _STORES
                or common[:depth] in self._maildir_roots
                or any(target_name([name]) == "INBOX" for name in children)
                or (is_outlook and any(folder_kind(name) in ("inbox", "sent") for name in children))
            ):
                return depth
        return 1 if is_outlook and common and is_data_file(common[0]) else 0

    def notes(self) -> Iterator[Skipped]:
        """Yield advice on how to import the calendar and contact files that were found."""
        for (directory, kind), files in self._others.items():
            command = f"`penncloud import {kind} USER FILE`"
            if len(files) > 1 and all(each.name.partition(".")[0].isdigit() for each in files):
                problem = (
                    f"{len(files):,} files are not mail; join them with `cat`, and use {command}"
                )
                yield Skipped(directory, problem, is_failure=False)
            else:
                for file in files:
                    yield Skipped(file.position, f"it is not mail; use {command}", is_failure=False)

    def add_root(
        self, root: File | Directory, name: str, attachments: Directory | None, *, keep_name: bool
    ) -> None:
        """Add the file or directory that the user chose. `keep_name`: `Lab.mbox/` becomes the folder Lab."""
        place = _Place((), attachments=attachments)
        if isinstance(root, Directory):
            self._add_top(root, name, place, keep_name=keep_name)
            return
        format_, is_of_readpst = self._recognize(root)
        if format_ in ("zip", "tar"):
            self._add_archive(root, format_, place, keep_name=keep_name)
        elif format_ is not None:
            # The mbox reader finds messages after any amount of other text.
            if format_ not in ("message", "emlx"):
                format_ = "mbox"
            detached = DetachedParts({}, attachments)
            self._add((), MailFile(root, format_, detached=detached, is_of_readpst=is_of_readpst))

    def _add_top(self, directory: Directory, name: str, place: _Place, *, keep_name: bool) -> None:
        is_apple = bool(_APPLE_FOLDER.search(name))
        is_folder = keep_name and (is_apple or _SUBFOLDERS.fullmatch(name))
        path = (*place.path, _folder_name(name)) if is_folder else place.path
        self._add_directory(directory, _Place(path, place.archives, is_apple, place.attachments))

    def _add_archive(self, file: File, format_: Format, place: _Place, *, keep_name: bool) -> None:
        """Add an archive's contents: its only file or directory, or else the archive as a directory."""
        if place.archives == _MAX_NESTED_ARCHIVES:
            self._skip(file, "it is within too many other archives; unpack them first")
            return
        root = self._trees.open_zip(file) if format_ == "zip" else self._trees.open_tar(file)
        inner = _Place(place.path, place.archives + 1)
        match [name for name in (*root.files, *root.directories) if not _LITTER.fullmatch(name)]:
            case [name] if name in root.files:
                self._add_file(root.files[name], root, inner, is_alone=True)
            case [name] if name not in _MAILDIR_PLACES and not name.startswith("."):
                self._add_top(root.directories[name], name, inner, keep_name=keep_name)
            case _:
                self._add_directory(root, inner)

    def _add_directory(self, directory: Directory, place: _Place) -> None:
        is_maildir = _is_maildir(directory)
        if is_maildir:
            self._add_maildir(directory, place.path)
        added = self._add_split_messages(directory, place.path)
        for name, file in sorted(directory.files.items()):
            if name in added:
                continue
            if name.endswith(".msf") and not _has(directory, name.removesuffix(".msf")):
                problem = "Thunderbird has not stored the messages of this folder, or it has none"
                self._skip(file, problem, is_failure=False)
            elif name == "settings.json" and "addresses.json" in directory.files:
                self.settings.append(file)
            elif not _LITTER.fullmatch(name) and not _is_index(file):
                self._add_file(file, directory, place)
        self._add_subdirectories(directory, place, is_maildir=is_maildir)

    def _add_subdirectories(self, directory: Directory, place: _Place, *, is_maildir: bool) -> None:
        # Apple Mail keeps the attachments of `Messages` in a directory beside it.
        has_messages = "Messages" in directory.directories and (
            place.is_apple or any(map(_EMLX.search, directory.directories["Messages"].files))
        )
        attachments = directory.directories.get("Attachments") if has_messages else None
        has_dots = _is_of_offlineimap(directory)
        for name, child in sorted(directory.directories.items()):
            is_index = _INDEX_DIRECTORY.fullmatch(name) and not _is_maildir(child)
            if is_index or _LITTER.fullmatch(name) or child is attachments:
                continue
            if is_maildir and name in _MAILDIR_PLACES and not _is_maildir(child):
                # Its files have been added as messages, but it can contain more folders.
                child = Directory(child.position, {}, child.directories)  # noqa: PLW2901
            if (place.is_apple or has_messages) and _APPLE_INTERNAL.fullmatch(name):
                self._add_directory(child, _Place(place.path, place.archives, True, attachments))
                continue
            names = _child_names(name, child, has_dots=has_dots)
            if name.startswith(".") and _is_maildir(child):
                self._maildir_roots.add(place.path)
            is_apple = bool(_APPLE_FOLDER.search(name))
            self._add_directory(child, _Place((*place.path, *names), place.archives, is_apple))

    def _add_split_messages(self, directory: Directory, path: FolderPath) -> set[str]:
        """Add the messages that readpst has split into several files. Return the names of those files."""
        added: set[str] = set()
        for name, others in readpst.find_companions(directory.files.values()).items():
            file = directory.files.get(name)
            with suppress(Unreadable):  # `_add_file` reports it.
                if file and readpst.has_written(name, _head(file)):
                    attachments = () if _MESSAGE.search(name) else others
                    self._add(
                        path, MailFile(file, "message", is_of_readpst=True, attachments=attachments)
                    )
                    added.update(each.name for each in (file, *others))
        return added

    def _add_maildir(self, directory: Directory, path: FolderPath) -> None:
        keywords = {}
        if keywords_file := directory.files.get("dovecot-keywords"):
            try:
                keywords = read_keywords(keywords_file)
            except Unreadable as error:
                self._skip(keywords_file, str(error))
        self._folders.setdefault(path, [])
        for name in _MAILDIR_PLACES:
            place = directory.directories.get(name)
            if place is None or _is_maildir(place):  # It is a subfolder with this name.
                continue
            for file in place.files.values():
                if file.name.startswith(".") or _LITTER.fullmatch(file.name):
                    continue
                if name == "tmp":
                    self._skip(file, "its delivery was not completed", is_failure=False)
                else:
                    self._add(path, MailFile(file, "message", keywords))

    def _add_file(
        self, file: File, directory: Directory, place: _Place, *, is_alone: bool = False
    ) -> None:
        name = file.name
        format_: Format | None = "emlx"
        is_of_readpst = False
        if not _EMLX.search(name):
            format_, is_of_readpst = self._recognize(file)
        is_mail_name = bool(_MAIL_NAME.search(name)) or f"{name}.msf" in directory.files
        if format_ is None:
            return
        if format_ in ("message", "emlx") or _MESSAGE.search(name):
            if format_ not in ("emlx", "mbox"):
                format_ = "message"
            detached = DetachedParts(directory.files, place.attachments)
            self._add(
                place.path, MailFile(file, format_, detached=detached, is_of_readpst=is_of_readpst)
            )
        elif format_ in ("calendar", "contacts"):
            self._others.setdefault((directory.position, format_), []).append(file)
        elif format_ in ("zip", "tar") and (_ARCHIVE.search(name) or is_mail_name):
            stem = () if is_alone else (_folder_name(_ARCHIVE.sub("", name)),)
            inner = _Place((*place.path, *stem), place.archives)
            self._add_archive(file, format_, inner, keep_name=is_alone)
        elif format_ == "mbox" or (is_mail_name and format_ in ("empty", "other")):
            if format_ == "other" and "." not in name and f"{name}.msf" not in directory.files:
                self._skip(file, "it is neither a message nor an mbox file")
            else:
                path = place.path if is_alone else _mbox_path(name, directory, place)
                parent = None if path == place.path else place.path
                self._add(path, MailFile(file, "mbox", is_of_readpst=is_of_readpst, parent=parent))
        elif _ARCHIVE.search(name):
            self._skip(file, "the archive is damaged: it is neither a zip nor a tar archive")
        else:
            self._skip(file, "it is not mail", is_failure=False)

    def _recognize(self, file: File) -> tuple[Format | None, bool]:
        """Return the format of a readable file, and whether readpst has written it."""
        try:
            head = _head(file)
            format_ = recognize(head, file.name)
        except Unreadable as error:
            self._skip(file, str(error))
            return None, False
        return format_, readpst.has_written(file.name, head)

    def _add(self, path: FolderPath, file: MailFile) -> None:
        self._folders.setdefault(path, []).append(file)

    def _skip(self, file: File, problem: str, *, is_failure: bool = True) -> None:
        self._trees.skipped.append(Skipped(file.position, problem, is_failure))


def _mbox_path(name: str, directory: Directory, place: _Place) -> FolderPath:
    """Return the folder of the mbox file with this name."""
    if name == "mbox" and (place.is_apple or "table_of_contents" in directory.files):
        return place.path  # Apple Mail exports Lab as `Lab.mbox/mbox`.
    own = _EUDORA.get(name) or _decode(_MBOX_ENDING.sub("", name, 1))
    if own.startswith("."):
        return (*place.path, *own[1:].split("."))
    return (*place.path, own)


def _is_named_by_directory(mail: MailFile) -> bool:
    """Return whether a file is like `Lab/mbox` or `Lab/Lab.mbox`."""
    return bool(mail.parent) and _converted_path((), mail) == mail.parent


def _converted_path(path: FolderPath, mail: MailFile) -> FolderPath:
    """Return the mail folder that an mbox file stands for, given how conversion tools name their output."""
    match, parent = _CONVERTED_MBOX.fullmatch(mail.file.name), mail.parent
    if match is None or parent is None:
        return path
    name = _decode(match[1] or "")
    return parent if name in ("", *parent[-1:]) else (*parent, name)


def _translate(path: FolderPath) -> FolderPath:
    """Replace Outlook's name of a default folder with ours."""
    kind = folder_kind(path[0]) if path else ""
    return next(((name, *path[1:]) for role, name in DEFAULT_FOLDERS.items() if role == kind), path)


def _head(file: File) -> bytes:
    return peek(text_pieces(file.read()), HEAD_BYTES)[0]


def _is_index(file: File) -> bool:
    if not _INDEX_FILE.fullmatch(file.name):
        return False
    try:
        return not begins_with_separator(_head(file))
    except Unreadable:
        return True


def _is_maildir(directory: Directory) -> bool:
    """Return whether a directory is a Maildir. Copies often lack its empty directories."""
    cur, new = directory.directories.get("cur"), directory.directories.get("new")
    if any(each and "mbox" in each.files for each in (cur, new)):  # A folder has this name.
        return False
    places = [
        directory.directories[name] for name in _MAILDIR_PLACES if name in directory.directories
    ]
    # An empty one shows that somebody has moved the files of readpst into a Maildir.
    if all(each.files or each.directories for each in places) and any(map(_is_of_readpst, places)):
        return False
    if cur is not None:
        return True
    if new is None:
        return False
    # Without `cur`, this can be a folder that its user has named "new".
    return "cur" not in new.directories and not any(
        _MESSAGE.search(name) or _MBOX_ENDING.sub("", name, 1) != name for name in new.files
    )


def _is_of_readpst(directory: Directory) -> bool:
    """Return whether a directory has the numbered messages of readpst."""
    first = min(filter(readpst.MESSAGE_NAME.fullmatch, directory.files), default="")
    try:
        return bool(first) and readpst.has_written(first, _head(directory.files[first]))
    except Unreadable:
        return False


def _is_of_offlineimap(directory: Directory) -> bool:
    """Return whether offlineimap wrote the Maildirs in a directory. It names them like `Lab.2026`."""
    places = (
        place for child in directory.directories.values() for place in child.directories.values()
    )
    return any(",FMD5=" in next(iter(place.files), "") for place in places)


def _child_names(name: str, child: Directory, *, has_dots: bool) -> list[str]:
    if _is_maildir(child) and not _SUBFOLDERS.fullmatch(name):
        if name.startswith("."):
            return _decode(name[1:]).split(".")
        if has_dots or name.startswith(("INBOX.", "[Gmail].", "[Google Mail].")):
            return _decode(name).split(".")
    return [_folder_name(name)]


def _folder_name(directory_name: str) -> str:
    if parent := _SUBFOLDERS.fullmatch(directory_name):
        return _decode(parent[1] or parent[2])
    return _decode(_APPLE_FOLDER.sub("", directory_name))


def _decode(name: str) -> str:
    return decode_name(name.encode("utf-8", "surrogateescape"))


def _has(directory: Directory, name: str) -> bool:
    return name in directory.files or name in directory.directories
