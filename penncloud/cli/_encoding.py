"""`--encoding`, and the question about the encoding of a file that is not Unicode."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Sequence

from penncloud.cli._progress import printable
from penncloud.platform.errors import ConfigurationError
from penncloud.services.formats.readings import Reading, UnknownEncoding, chosen_codec, readings_of


def add_encoding_option(parser: argparse.ArgumentParser, what: str = "the file") -> None:
    parser.add_argument(
        "--encoding",
        metavar="NAME",
        type=_codec,
        help=f"encoding of {what}, such as windows-1252, cp850 or mac-roman (default: detected)",
    )


def _codec(name: str) -> str:
    try:
        return chosen_codec(name)
    except UnknownEncoding as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def choose_codec(
    option: str | None,
    name: object,
    data: bytes,
    find_readings: Callable[[bytes], Sequence[Reading]] = readings_of,
) -> str:
    """Return the codec of the file `name`, or "" if it is Unicode. Raises ConfigurationError.

    Without the `option` `--encoding`, it names the detected one on stderr, and asks if there is a terminal.
    """
    if option or not (readings := find_readings(data)):
        return option or ""
    detected = readings[0]
    _tell(f"{'stdin' if name == '-' else name} is read as {detected.charset}: “{detected.example}”")
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        _tell("If that looks wrong, choose another encoding with --encoding.")
        return detected.codec
    if _ask("Does that look right? [Y/n] ").lower() in ("", "y", "yes"):
        return detected.codec
    return _pick(readings)


def _pick(readings: Sequence[Reading]) -> str:
    by_number = {str(number): each for number, each in enumerate(readings, 1)}
    for number, each in by_number.items():
        _tell(f"{number:>3}  {each.label:<14} {each.example}")
    while True:
        answer = _ask("Number of the line that looks right, or the name of an encoding: ")
        if answer in by_number:
            return by_number[answer].codec
        try:
            if codec := chosen_codec(answer):
                return codec
        except UnknownEncoding as error:
            _tell(str(error))


def _ask(question: str) -> str:
    print(question, end="", file=sys.stderr, flush=True)  # stdout can be the command's JSON.
    answer = sys.stdin.readline()
    if not answer:
        raise ConfigurationError("no encoding was chosen, so nothing has been changed")
    return answer.strip()


def _tell(text: str) -> None:
    print(printable(text), file=sys.stderr)
