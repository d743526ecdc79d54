"""Finds LibreOffice, and converts an office file to PDF with it. `convert` runs only in `render_child`.

The confined process loads LibreOffice's libraries and calls its main function with `--convert-to`. Running
`soffice` would need the right to start programs. LibreOfficeKit opens a view of each document, which Debian's
packages for servers cannot do.
"""

from __future__ import annotations

import ctypes
import json
import os
import re
import resource
import shutil
import signal
import sysconfig
from contextlib import suppress
from pathlib import Path
from typing import Final

from penncloud.platform.children.confinement import confine_libreoffice

# The extensions that each component reads.
COMPONENTS: Final = {
    "writer": ("docx", "docm", "dotx", "odt", "ott"),
    "calc": ("xlsx", "xlsm", "xltx", "ods", "ots"),
    "impress": ("pptx", "pptm", "ppsx", "potx", "odp", "otp"),
    "draw": ("odg", "otg"),
}
MAX_OFFICE_BYTES: Final = 100_000_000
_MAX_FILE_BYTES: Final = 256 * 1024 * 1024
_MAX_OPEN_FILES: Final = 256
# Builds have one or the other.
_LIBRARIES: Final = ("libmergedlo.so", "libsofficeapp.so")
# Libraries, fonts, and the parts of LibreOffice that distributions keep outside of its directory.
_READABLE: Final = """
    /lib /lib64 /usr/lib /usr/lib64 /usr/share /usr/local/share/fonts /etc/fonts /var/cache/fontconfig
    /etc/libreoffice /var/lib/libreoffice /var/spool/libreoffice /etc/ld.so.cache /dev/urandom
"""
_SETTINGS: Final = (
    ("Office.Common/Security/Scripting", "DisableMacrosExecution", "true"),
    ("Office.Common/Security/Scripting", "BlockUntrustedRefererLinks", "true"),
    ("Office.Common/Misc", "UseLocking", "false"),
    ("Setup/Office", "ooSetupInstCompleted", "true"),  # Samples are not copied to the profile.
)
# From malloc.h.
_M_ARENA_MAX: Final = -8
_PDF_OPTIONS: Final = {
    "ReduceImageResolution": {"type": "boolean", "value": "true"},
    "MaxImageResolution": {"type": "long", "value": "150"},
    "Quality": {"type": "long", "value": "85"},
    "ExportNotes": {"type": "boolean", "value": "false"},
    # The viewer does not draw the fields of forms, so their values have to be part of the page.
    "ExportFormFields": {"type": "boolean", "value": "false"},
}
_FILTERS: Final = {
    "pdf": f"writer_pdf_Export:{json.dumps(_PDF_OPTIONS)}",  # for the documents of all components
    "xlsx": "Calc MS Excel 2007 XML",
    "docx": "MS Word 2007 XML",
}


class Failed(Exception):
    """LibreOffice has stopped before it finished the conversion."""


def component_for(name: str) -> str:
    """Return the LibreOffice component that reads a file with this name, or "" for other files."""
    extension = os.path.splitext(name)[1][1:].lower()
    return next((each for each, read in COMPONENTS.items() if extension in read), "")


def find_installation(component: str) -> Path | None:
    """Return the directory of the LibreOffice whose `soffice` is in PATH, if it has this component."""
    program = shutil.which("soffice")
    if program is None:
        return None
    directory = Path(program).resolve().parent.parent
    has_component = os.path.exists(directory / "share" / "registry" / f"{component}.xcd")
    return directory if has_component and _library_of(directory) else None


class LibreOffice:
    """LibreOffice in this process, which is confined to its working directory first. Raises OSError."""

    def __init__(self, installation: Path, region: str = "") -> None:
        import babel  # Most processes never need it.

        self._scratch = Path.cwd()
        self._programs = installation / "program"
        _write_profile(self._scratch / "profile" / "user", self._programs, region)
        os.environ.update(
            HOME=str(self._scratch),
            TMPDIR=str(self._scratch),
            URE_BOOTSTRAP=(self._programs / "fundamentalrc").as_uri(),
            LC_ALL="C.UTF-8",
            MAX_CONCURRENCY="1",
            SAL_DISABLE_OPENCL="1",
        )
        # Each thread would reserve 64 MB of the limited address space. Only glibc has this function.
        with suppress(AttributeError):
            ctypes.CDLL(None).mallopt(_M_ARENA_MAX, 1)
        resource.setrlimit(resource.RLIMIT_FSIZE, (_MAX_FILE_BYTES, _MAX_FILE_BYTES))
        resource.setrlimit(resource.RLIMIT_NOFILE, (_MAX_OPEN_FILES, _MAX_OPEN_FILES))
        signal.signal(signal.SIGXFSZ, signal.SIG_DFL)  # Python ignores it.
        readable = [str(installation), *filter(os.path.exists, _READABLE.split())]
        readable += babel.__path__  # `office_dates` needs the formats of any region.
        expat = Path("/usr/lib", sysconfig.get_config_var("MULTIARCH"), "libexpat.so.1")
        confine_libreoffice(str(self._scratch), readable)
        # Conda's Python has loaded a library of the same name, which can be too old for LibreOffice.
        if expat.exists():
            ctypes.CDLL(expat, ctypes.RTLD_GLOBAL)
        self._library = ctypes.CDLL(_library_of(installation), ctypes.RTLD_GLOBAL)

    def convert(self, content: bytes, extension: str = "pdf") -> bytes:
        """Convert a file to a format of `_FILTERS`, only once. Raises Failed, or OSError if damaged."""
        Path("document").write_bytes(content)
        arguments = (
            str(self._programs / "soffice.bin"),
            f"-env:UserInstallation={(self._scratch / 'profile').as_uri()}",
            *("--headless", "--norestore", "--nolockcheck"),
            *("--convert-to", f"{extension}:{_FILTERS[extension]}", "document"),
        )
        vector = (ctypes.c_char_p * (len(arguments) + 1))(*map(os.fsencode, arguments))
        self._library.sal_detail_initialize(len(arguments), vector)
        if code := self._library.soffice_main():
            raise Failed(f"LibreOffice has ended with the code {code}")
        return Path(f"document.{extension}").read_bytes()


def _library_of(installation: Path) -> str:
    paths = (str(installation / "program" / name) for name in _LIBRARIES)
    return next(filter(os.path.exists, paths), "")


def _write_profile(directory: Path, programs: Path, region: str) -> None:
    items = "".join(
        f'<item oor:path="/org.openoffice.{path}"><prop oor:name="{name}" oor:op="fuse">'
        f"<value>{value}</value></prop></item>"
        for path, name, value in (*_SETTINGS, ("Setup/L10N", "ooSetupSystemLocale", region))
    )
    (directory / "extensions").mkdir(parents=True)
    # With a profile that another build has used last, LibreOffice would ask to be started again.
    build = re.search(rb"^buildid=(.*)", (programs / "versionrc").read_bytes(), re.MULTILINE)
    (directory / "extensions" / "buildid").write_bytes(build[1] if build else b"")
    (directory / "registrymodifications.xcu").write_text(
        f'<oor:items xmlns:oor="http://openoffice.org/2001/registry">{items}</oor:items>'
    )
