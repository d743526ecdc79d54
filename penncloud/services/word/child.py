"""Handles a request of `word_files` in the child process. This runs only in `previews.render_child`."""

from __future__ import annotations

from os.path import basename
from traceback import walk_tb

import msgspec
from msgspec.structs import replace

from penncloud.services.word.comparison import check_changed_parts, compare
from penncloud.services.word.contents import Contents
from penncloud.services.word.inspection import inspect
from penncloud.services.word.leftovers import without_leftovers
from penncloud.services.word.package import Package
from penncloud.services.word.protocol import (
    MAX_CAUSE_CHARS,
    UNCHECKED,
    Refused,
    Request,
    Response,
    shorten,
)


def answer(message: bytes) -> bytes:
    """Handle an encoded request, and return the encoded response."""
    line, _, files = message.partition(b"\n")
    request = msgspec.json.decode(line, type=Request)
    old, new = files[: request.old_bytes], files[request.old_bytes :]
    cleaned = None
    try:
        if request.action == "inspect":
            response = inspect(Package(new))
        elif request.action == "compare":
            response = _compare(old, new, request)
        else:
            cleaned = without_leftovers(Package(new))
            response = Response()
    except Refused as error:
        cause = _describe(error) if error.problem == "damaged" else ""
        response = Response(problem=error.problem, cause=cause)
    except MemoryError:
        raise
    except Exception as error:  # noqa: BLE001 - libraries raise anything for damaged files
        response = Response(problem="damaged", cause=_describe(error))
    encoded = msgspec.json.encode(response)
    return encoded + b"\n" + cleaned if cleaned else encoded


def _compare(old_file: bytes, new_file: bytes, request: Request) -> Response:
    """Compare two files. Raises an error only if the new file is invalid, so that the save is refused."""
    new = Contents(Package(new_file))
    try:
        old = Contents(Package(old_file))
    except Exception as error:  # noqa: BLE001 - libraries raise anything for damaged files
        return replace(UNCHECKED, cause=_describe(error))
    check_changed_parts(old.package, new.package)
    return Response(losses=compare(old, new, request.deleted_letters, request.restored_characters))


def _describe(error: Exception) -> str:
    """Return an exception's type and frames, innermost first. Its message could quote the user's file."""
    frames = [
        f"{basename(frame.f_code.co_filename)}:{line} {frame.f_code.co_name}"
        for frame, line in walk_tb(error.__traceback__)
    ]
    return shorten(f"{type(error).__name__} at {', '.join(reversed(frames))}", MAX_CAUSE_CHARS)
