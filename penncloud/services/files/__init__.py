"""The files of each user, in a tree of folders.

- `entries`: files and folders, valid names, errors
- `tree`: how a tree is stored, and reading it
- `folder_sizes`: total sizes and ETags of folders
- `trash`, `versions`: deleted files and folders, and earlier contents of files
- `restored_folders`: joining a restored folder with the entries that were restored before it
- `uploads`: creating files and replacing their contents
- `space`: whether a file fits into the quota, and making room for it
- `partial_uploads`: uploads in several requests
- `temporary_names`, `aside`, `saving`: how a file keeps its identity when a program saves it in several steps
- `file_tree`: all other changes of the files that belong to a user
- `copying`: copies of files and folders
- `shares`: sharing with other users and by links
- `locks`: locks of WebDAV clients
- `favourites`: the files and folders that a user has marked
- `places`, `transfers`: finding the owner of what a user sees; moving and copying between owners
- `home`: the files that a user sees, including those that others share
"""

from penncloud.services.files.entries import (
    ROOT,
    AlreadyStored,
    BadName,
    Changed,
    Entry,
    FilesError,
    Folder,
    IntoItself,
    NameTaken,
    NoSuchEntry,
    ReadOnly,
    SharedEntry,
    TooDeep,
    TooManyProperties,
    clean_name,
)
from penncloud.services.files.file_tree import BatchResult, FileTree, Item
from penncloud.services.files.home import Files, Home
from penncloud.services.files.partial_uploads import (
    ContinuedElsewhere,
    Destination,
    NoSuchUpload,
    Part,
    PartialUpload,
    PartialUploads,
    TooManyParts,
    UploadExists,
    WrongSize,
)
from penncloud.services.files.shares import CannotShare, Grant, Link, NoSuchLink, OpenLink, Shares
from penncloud.services.files.trash import TrashedEntry
from penncloud.services.files.tree import files_row, list_all
from penncloud.services.files.uploads import VISITOR, NewFile, Upload, UploadedContent
from penncloud.services.files.versions import FileVersion

__all__ = [
    "ROOT",
    "VISITOR",
    "AlreadyStored",
    "BadName",
    "BatchResult",
    "CannotShare",
    "Changed",
    "ContinuedElsewhere",
    "Destination",
    "Entry",
    "FileTree",
    "FileVersion",
    "Files",
    "FilesError",
    "Folder",
    "Grant",
    "Home",
    "IntoItself",
    "Item",
    "Link",
    "NameTaken",
    "NewFile",
    "NoSuchEntry",
    "NoSuchLink",
    "NoSuchUpload",
    "OpenLink",
    "Part",
    "PartialUpload",
    "PartialUploads",
    "ReadOnly",
    "SharedEntry",
    "Shares",
    "TooDeep",
    "TooManyParts",
    "TooManyProperties",
    "TrashedEntry",
    "Upload",
    "UploadExists",
    "UploadedContent",
    "WrongSize",
    "clean_name",
    "files_row",
    "list_all",
]
