"""Edits each docx file of a folder with our editor in Chromium, and checks that nothing else changes.

    python -m bench.word_survival FOLDER

Each document gets seeded edits, and is saved after each. An XML diff judges each save, and LibreOffice's
text the last one. The server's check sees each save too, and then copies of the last with seeded losses.
The exit code is 1 if a document has not survived.
"""

from __future__ import annotations

import argparse
import random
import shutil
import sys
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

import msgspec
from playwright.sync_api import Error as BrowserError

from bench.directories import temporary_directory
from bench.spreadsheet_files import convert
from bench.word_survival import libreoffice_text
from bench.word_survival.editing import Editor, Places
from bench.word_survival.seeded_losses import damaged_copies
from bench.word_survival.shown_text import missing_paragraphs
from bench.word_survival.xml_diff import Document, Edit, judge
from penncloud.services.word import child
from penncloud.services.word.findings import OVERRIDABLE
from penncloud.services.word.protocol import Request, Response
from tests.journeys.browser import Chromium, find_chromium


class Session(msgspec.Struct):
    """The edits of one document in the browser.

    exclusion: the reason why the document was not edited.
    hidden: the paragraphs of the last save that are on none of the editor's `pages`.
    """

    exclusion: str = ""
    failure: str = ""
    edits: list[Edit] = []
    deleted_letters: list[int] = []  # the total after each edit
    pages: int = 0
    hidden: list[str] = []


class Step(msgspec.Struct):
    """One edit and its save. `alarms` are the findings of the server's check."""

    name: str
    has_happened: bool
    problems: list[str]
    alarms: list[str]


class Result(msgspec.Struct):
    """The verdicts on one document."""

    name: str
    session: Session
    steps: list[Step] = []
    typed: int = 0
    deleted: str = ""
    found_losses: dict[str, bool] = {}
    libreoffice: str | None = None  # its problem, or "", or None if it cannot open the original

    def problems(self) -> list[str]:
        found = [f"{step.name}: {each}" for step in self.steps for each in step.problems]
        return [*found, *filter(None, (self.session.failure, self.libreoffice))]

    def is_fully_edited(self) -> bool:
        """Return whether both typing and a structural edit have happened."""
        names = {each.name for each in self.steps if each.has_happened}
        return "type" in names and len(names) > 1


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.word_survival", description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--keep", type=Path, help="a folder for the saves; a second run continues")
    arguments = parser.parse_args()
    files = sorted(arguments.folder.glob("*.docx"))
    if not files:
        parser.error("the folder has no docx files")
    if not (chromium := find_chromium()) or not shutil.which("soffice"):
        sys.exit("Chromium or LibreOffice is not installed")
    with temporary_directory() as scratch:
        output = (arguments.keep or Path(scratch)).resolve()
        output.mkdir(parents=True, exist_ok=True)
        with closing(Chromium(chromium)) as browser:
            visitor = browser.visitor("editor", permissions=["clipboard-read", "clipboard-write"])
            editor = Editor(visitor.page)
            results = [examine(editor, each, output, arguments.seed) for each in files]
        ask_libreoffice([each for each in results if each.steps], output)
    report(results)
    sys.exit(any(each.problems() for each in results))


def examine(editor: Editor, file: Path, output: Path, seed: int) -> Result:
    seeded = random.Random(f"{seed} {file.name}")
    session = stored(
        output / f"{file.stem}.session", Session, lambda: edit(editor, file, output, seeded)
    )
    return stored(
        output / f"{file.stem}.result", Result, lambda: judge_saves(session, file, output, seed)
    )


def stored[Stored: msgspec.Struct](
    path: Path, kind: type[Stored], make: Callable[[], Stored]
) -> Stored:
    """Return what an earlier run has stored, or else make and store it."""
    if not path.exists():
        path.write_bytes(msgspec.json.encode(make()))
    return msgspec.json.decode(path.read_bytes(), type=kind)


def edit(editor: Editor, file: Path, output: Path, seeded: random.Random) -> Session:
    """Make all edits for which a document has a place, and write each save to `output`."""
    content = file.read_bytes()
    inspection = ask_server(Request("inspect"), content)
    if inspection.problem:
        return Session(f"refused by the server ({inspection.problem})")
    if inspection.restriction and inspection.restriction not in OVERRIDABLE:
        return Session(f"read-only ({inspection.restriction})")
    session = Session()
    try:
        if reason := editor.open(content):
            return Session(f"refused by the editor ({reason[:60]})")
        places = Places(Document(content), seeded)
        for perform in editor.edits():
            if action := perform(places):
                content = editor.save()
                (output / f"{file.stem}-{len(session.edits)}.docx").write_bytes(content)
                session.edits.append(action)
                session.deleted_letters.append(editor.deleted_letters)
                places = Places(Document(content), seeded)
        pages = editor.pages()
        session.pages = len(pages)
        session.hidden = missing_paragraphs(Document(content), "".join(pages))
    except BrowserError as error:
        session.failure = f"the browser has failed: {error.message.splitlines()[0]}"
        editor.reset()
    return session


def judge_saves(session: Session, file: Path, output: Path, seed: int) -> Result:
    result = Result(file.stem, session)
    if not session.edits:
        return result
    original = content = file.read_bytes()
    document = Document(content)
    totals = [0, *session.deleted_letters]
    for number, action in enumerate(session.edits):
        saved = (output / f"{file.stem}-{number}.docx").read_bytes()
        edited = Document(saved)
        verdict = judge(document, edited, action)
        deleted = totals[number + 1] - totals[number]
        result.steps.append(Step(action.name, *verdict, list(alarms(content, saved, deleted))))
        result.typed += bool(action.inserted and verdict.has_happened)
        if action.selected and not action.is_restored:
            result.deleted += libreoffice_text.deleted_letters(document, edited)
        content, document = saved, edited
    (output / f"{file.stem}-old.docx").write_bytes(original)
    (output / f"{file.stem}-new.docx").write_bytes(content)
    # Against the original, so that each loss has to be told from all edits.
    usual = alarms(original, content)
    for kind, damaged in damaged_copies(document, random.Random(f"{seed} {file.name}")):
        # A tab counts deleted letters from one save to the next.
        lacks_text = "text" in alarms(content, damaged, 0)
        result.found_losses[kind] = lacks_text or bool(alarms(original, damaged) - usual)
    return result


def ask_server(request: Request, *files: bytes) -> Response:
    message = b"".join([msgspec.json.encode(request), b"\n", *files])
    return msgspec.json.decode(child.answer(message), type=Response)


def alarms(old: bytes, new: bytes, deleted_letters: int | None = None) -> Counter[str]:
    response = ask_server(Request("compare", len(old), deleted_letters), old, new)
    if response.problem:
        return Counter([response.problem])
    return Counter({str(kind): count for kind, count in response.losses.items()})


def ask_libreoffice(results: Sequence[Result], output: Path) -> None:
    names = [f"{each.name}-{state}" for each in results for state in ("old", "new")]
    waiting = [output / f"{x}.docx" for x in names if not (output / f"out/{x}.fodt").exists()]
    folder = convert(waiting, output, "fodt")
    for each in results:
        if (old := libreoffice_text.read_letters(folder / f"{each.name}-old.fodt")) is not None:
            new = libreoffice_text.read_letters(folder / f"{each.name}-new.fodt")
            each.libreoffice = libreoffice_text.find_problem(old, new, each.typed, each.deleted)


def report(results: Sequence[Result]) -> None:
    for result in results:
        ignored = [f"{x.name}: it has not happened" for x in result.steps if not x.has_happened]
        alarmed = [f"{x.name}: the server reports {x.alarms}" for x in result.steps if x.alarms]
        for line in filter(
            None, (result.session.exclusion, *result.problems(), *ignored, *alarmed)
        ):
            print(f"{result.name}: {line}")
        if hidden := result.session.hidden:
            print(f"{result.name}: {len(hidden)} paragraphs are not shown, such as {hidden[0]!r}")
    edited = [each for each in results if each.is_fully_edited()]
    compared = [each for each in edited if each.libreoffice is not None]
    print(f"\n{len(results)} documents")
    print(f"{sum(bool(each.session.exclusion) for each in results)} are refused or read-only")
    print(f"{sum(bool(each.session.hidden) for each in results)} have text that is not shown")
    print(f"{sum(bool(each.problems()) for each in results)} are rejected by a judge")
    print(f"{len(edited)} got typing and structural edits")
    print(f"{len(compared)} of these open in LibreOffice")
    print(f"{sum(not each.problems() for each in compared)} of these have survived")
    steps = [step for each in results for step in each.steps]
    print(f"\n{'edit':20} {'tried':>8} {'happened':>8} {'damaged':>8} {'noticed':>8} false alarms")
    for name in (*dict.fromkeys(each.name for each in steps), "all"):
        tried = [each for each in steps if name in (each.name, "all")]
        counts = (
            len(tried),
            sum(each.has_happened for each in tried),
            sum(bool(each.problems) for each in tried),
            sum(bool(each.problems and each.alarms) for each in tried),
            sum(bool(each.alarms and not each.problems) for each in tried),
        )
        print(f"{name:20}", *(f"{each:8}" for each in counts))
    print(f"\n{'seeded loss':20} {'seeded':>8} {'found':>8}")
    for kind in sorted({kind for each in results for kind in each.found_losses}):
        found = [each.found_losses[kind] for each in results if kind in each.found_losses]
        print(f"{kind:20} {len(found):8} {sum(found):8}")


if __name__ == "__main__":
    main()
