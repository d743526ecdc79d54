"""Child process that renders one file as a `renderer.Kind`. `render_parent` forks it.

It reads the content from stdin and writes the result to stdout. If the file cannot be rendered, it exits with
one of the codes below, or is ended by a signal other than SIGKILL.

Files can exploit errors in the libraries that decode them. So the process has little memory and CPU
time, and is confined before it decodes. For a text it can still read modules, because each charset and
programming language has its own. LibreOffice can read its installation, and has a directory to write to.
"""

from __future__ import annotations

import contextlib
import ctypes
import gc
import os
import resource
import signal
import sys
from collections.abc import Callable
from functools import cache, partial
from importlib import import_module
from pathlib import Path
from typing import Final, NoReturn

from penncloud.platform.children.confinement import confine, missing_mechanisms
from penncloud.platform.children.scratch import OVERFULL

# Exit codes
CANNOT_RENDER: Final = 3
TOO_LARGE: Final = OVERFULL
HAS_PASSWORD: Final = 5
OLD_FORMAT: Final = 6

# Longer texts are cut.
MAX_TEXT_BYTES: Final = 1_000_000
# A notebook contains its images, and cannot be read in part.
MAX_NOTEBOOK_BYTES: Final = 25_000_000
# A quarter of the machine's memory, within these limits. A progressive JPEG file with 200 megapixels needs
# 600 to 1,200 MB, and other JPEG files need less than 100 MB.
_LEAST_MEMORY_BYTES: Final = 768 * 1024 * 1024
_MOST_MEMORY_BYTES: Final = 1536 * 1024 * 1024
_MAX_CPU_S: Final = 5
_MAX_LONG_CPU_S: Final = 20
_MAX_CONVERSION_CPU_S: Final = 60
# A sheet passes through as a million short-lived elements, which need no garbage collection.
_SHEET_COLLECTION_AFTER: Final = 100_000
# prctl(2): set the signal that this process receives when its parent ends.
_PR_SET_PDEATHSIG: Final = 1
# The kinds that LibreOffice writes, with their extensions.
CONVERSIONS: Final = {"pdf": "pdf", "calc": "xlsx", "writer": "docx"}
_LONG_KINDS: Final = (*CONVERSIONS, "sheet", "cells")
# chardetng_py needs a library of the system, which a confined process cannot open.
_MODULES: Final = {
    "text": (".texts", "chardetng_py"),
    "words": (".documents", "chardetng_py", "encodings.cp437", "encodings.utf_16_le", "pypdfium2"),
    "sizes": (".image_sizes",),
    "office": (".office_html", "encodings.cp437", "encodings.utf_16_le"),
    "sheet": ("..sheets.child", "chardetng_py", "encodings.cp437"),
    "template": (".office_templates", "encodings.cp437", "encodings.utf_16_le"),
    "docx": ("..word.child", "encodings.cp437", "encodings.utf_16_le"),
    "cells": ("..sheets.displayed_child", "encodings.cp437"),
    "letters": ("..word.letter_child", "encodings.cp437", "encodings.utf_16_le"),
    **dict.fromkeys(
        CONVERSIONS, (".libreoffice", ".office_packages", "encodings.cp437", "encodings.utf_16_le")
    ),
}
_PICTURE_MODULES: Final = (".images", "pillow_heif", "pypdfium2")


def is_notebook(name: str) -> bool:
    return name.lower().endswith(".ipynb")


def max_text_bytes(name: str) -> int:
    """Return how many bytes of a file with this name or URL are read to show it as text."""
    return MAX_NOTEBOOK_BYTES if is_notebook(name) else MAX_TEXT_BYTES


@cache
def prepare(kind: str) -> None:
    """Import and load everything that rendering files of one kind needs."""
    if sys.version_info >= (3, 15):
        # Lazy imports would happen when files can no longer be opened.
        sys.set_lazy_imports_filter(lambda *_: False)
    missing_mechanisms()  # loads libseccomp
    module_directories()
    # A broken library is reported by the children that need it.
    with contextlib.suppress(ImportError, OSError):
        for name in _MODULES.get(kind, _PICTURE_MODULES):
            import_module(name, __package__)
        if kind == "text":
            from penncloud.services.previews import texts

            # The libraries compile their patterns at the first use.
            for path in ("/sample.md", "/sample.txt"):
                texts.render(path, b"sample", is_cut=False)


def prepare_language(language: str) -> None:
    """Load the translations once for all children. Pictures do not need these modules."""
    from penncloud.platform.i18n.catalogues import catalogue_of

    catalogue_of(language)
    import_module("babel.numbers")


def set_locale(language: str, region: str = "") -> None:
    from penncloud.platform.i18n import Locale, Number, reader_locale

    reader_locale.set(Locale(language, region))
    str(Number(1000))  # loads the formats while files can still be opened


def render_input(kind: str, path: str) -> NoReturn:
    content = sys.stdin.buffer.read()
    render: Callable[[bytes], bytes]
    codes: dict[type[Exception], int] = {MemoryError: TOO_LARGE}
    if kind == "text":
        from penncloud.services.previews import texts

        render = partial(texts.render, path, is_cut=len(content) >= max_text_bytes(path))
        confine(module_directories())
    elif kind == "words":
        from penncloud.services.previews import documents

        _limit_time(_MAX_LONG_CPU_S)
        render = documents.load_reader(content, cache(confine))
        confine(module_directories())
    elif kind == "sizes":
        from penncloud.services.previews import image_sizes

        render = image_sizes.measure_all
        confine()
    elif kind == "sheet":
        gc.set_threshold(_SHEET_COLLECTION_AFTER)
        answer = import_module(_MODULES[kind][0], __package__).answer
        render = partial(answer, limit_time=_move_time_limit)
        confine(module_directories())
    elif kind == "cells":
        gc.set_threshold(_SHEET_COLLECTION_AFTER)
        render = import_module(_MODULES[kind][0], __package__).answer
        confine(module_directories())
    elif kind in ("template", "docx", "letters"):
        gc.disable()  # The elements of a document stay until the process ends.
        _limit_time(_MAX_LONG_CPU_S)
        render = import_module(_MODULES[kind][0], __package__).answer
        confine()
    elif kind in ("office", *CONVERSIONS):
        from penncloud.services.previews import office, office_packages

        codes |= {office.Encrypted: HAS_PASSWORD, office_packages.OldFormat: OLD_FORMAT}
        render = (
            _confine_for_conversion(Path(path), kind)
            if kind in CONVERSIONS
            else _confine_for_office()
        )
    else:
        from penncloud.services.previews import images

        render = images.load_renderer(
            content[:1024],
            kind=kind,
            allow_more_time=partial(_limit_time, _MAX_LONG_CPU_S),
        )
        codes |= {images.TooLarge: TOO_LARGE, images.HasPassword: HAS_PASSWORD}
        # The decoder of HEIC always starts a thread.
        confine(needs_threads=content[4:8] == b"ftyp")
    try:
        result = render(content)
    except Exception as error:  # noqa: BLE001 - libraries raise anything for damaged files
        os._exit(codes.get(type(error), CANNOT_RENDER))
    with contextlib.suppress(BrokenPipeError):
        sys.stdout.buffer.write(result)
        sys.stdout.buffer.flush()
    # Without the libraries' cleanup, which may fail for damaged files.
    os._exit(0)


def _confine_for_office() -> Callable[[bytes], bytes]:
    import babel

    from penncloud.services.previews import office_html

    _limit_time(_MAX_LONG_CPU_S)
    confine(list(babel.__path__))  # The format of a cell can name any region.
    return office_html.render


def _confine_for_conversion(installation: Path, kind: str) -> Callable[[bytes], bytes]:
    from penncloud.platform.i18n import reader_locale
    from penncloud.services.previews import libreoffice, office_dates, office_packages

    # What LibreOffice prints must not become a part of the result.
    result_pipe = os.dup(1)
    os.dup2(2, 1)
    region = reader_locale.get().region
    program = libreoffice.LibreOffice(installation, region)

    def convert(content: bytes) -> bytes:
        # LibreOffice would show any bytes as a text, and does not tell that a file has a password.
        with contextlib.suppress(office_packages.OldFormat):
            if not office_packages.Package(content).is_open_document and region:
                content = office_dates.with_clear_dates(content, region)
        try:
            return program.convert(content, CONVERSIONS[kind])
        except libreoffice.Failed as error:
            os.write(2, str(error).encode())
            os._exit(1)
        finally:
            os.dup2(result_pipe, 1)

    return convert


def limit_resources(kind: str = "") -> None:
    # With the lower of these priorities, a conversion would time out on a busy machine.
    limit_process(niceness=5 if kind in _LONG_KINDS else 10)
    _limit_time(_MAX_CONVERSION_CPU_S if kind in _LONG_KINDS else _MAX_CPU_S)


def limit_process(niceness: int) -> None:
    """Limit the memory and the priority of this process, and let it end with its parent."""
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    os.nice(niceness)
    # If memory is low, the kernel ends this process first.
    Path("/proc/self/oom_score_adj").write_text("1000")
    quarter_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // 4
    for limit, value in (
        (resource.RLIMIT_AS, min(max(quarter_bytes, _LEAST_MEMORY_BYTES), _MOST_MEMORY_BYTES)),
        (resource.RLIMIT_CORE, 0),
    ):
        resource.setrlimit(limit, (value, value))


def _limit_time(cpu_s: int) -> None:
    # SIGXCPU at the soft limit tells that the file is the reason. SIGKILL can have others.
    resource.setrlimit(resource.RLIMIT_CPU, (cpu_s, max(cpu_s, _MAX_LONG_CPU_S) + 1))


def _move_time_limit(cpu_s: int) -> None:
    """Set the soft CPU time limit, which can be raised again later. Only for the `_LONG_KINDS`."""
    resource.setrlimit(resource.RLIMIT_CPU, (cpu_s, _MAX_CONVERSION_CPU_S + 1))


@cache
def module_directories() -> list[str]:
    """Return the directories of libraries and of this package, but not a checkout, which can hold a cloud."""
    package = Path(__file__).parents[2]
    checkout = package.parent if (package.parent / "scripts" / "up").exists() else None
    directories = (package, *map(Path, sys.path))
    return [str(each) for each in directories if each != checkout and os.path.isdir(each)]
