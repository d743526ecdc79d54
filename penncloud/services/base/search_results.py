"""The kinds of results and the answers of `Feature.search`."""

from __future__ import annotations

from collections.abc import Sequence

from attrs import frozen

from penncloud.platform.i18n import reader_locale
from penncloud.platform.i18n.catalogues import ENGLISH


@frozen
class ResultKind:
    """Results that are shown together.

    name: for the API and addresses, such as `file`. label: the heading, such as `Files`.
    icon: the name of an icon of the pages.
    page: the path of the feature's own page of results, which takes `q`. Without it, `/search` shows more.
    scope: what a token needs to get these results, if that is not the name of the feature.
    """

    name: str
    label: str
    icon: str
    page: str = ""
    scope: str = ""

    @property
    def label_in_sentence(self) -> str:
        """For the present reader. Other languages than English may need their capital letters."""
        return self.label.lower() if reader_locale.get().language == ENGLISH else self.label


@frozen
class Result:
    """Something that was found. All texts are plain; pages mark the words of the search in them.

    place: where it is, such as a folder or a channel. time: in Unix seconds.
    clock: the day or time in ISO 8601, if it is the same in every zone. Pages show it instead of `time`.
    """

    kind: str
    title: str
    url: str
    snippet: str = ""
    place: str = ""
    time: float | None = None
    clock: str = ""


@frozen
class Found:
    """The best or newest results of one kind.

    has_more: there may be others. next: the `after` that continues the list, for a kind without a `page`.
    note: tells the user why something may be missing, for example while an index is built.
    """

    results: Sequence[Result] = ()
    has_more: bool = False
    next: str = ""
    note: str = ""
