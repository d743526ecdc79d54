"""The cards that features add to the home page."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable, Sequence
from datetime import date, tzinfo
from typing import Literal

from attrs import define, field, frozen

from penncloud.web.core.gates import Gate, Gates


@frozen
class Visit:
    """A user's request for the home page. `day` is today in the user's time zone."""

    user: str
    csrf: str
    zone: tzinfo
    day: date


@frozen(eq=False)
class HomeCard:
    """A feature's card on the home page: how to render it, and where it goes.

    The HTML from `render` is cached in a `RowCache`, whose rules apply.

    area: "top" has the whole width. "news" and "recent" are the two columns below it.
    position: the order within the area.
    varies_with: what the HTML depends on, besides its rows and the user with their locale and zone.
    is_shown: reads nothing. While it is false, the card costs nothing.
    styles, scripts: paths below `static/`.
    """

    render: Callable[[Visit], Awaitable[str]]
    area: Literal["top", "news", "recent"]
    position: int = 0
    varies_with: Callable[[Visit], Hashable] = lambda _: None
    styles: Sequence[str] = ()
    scripts: Sequence[str] = ()
    is_shown: Callable[[], bool] = lambda: True


@define(eq=False)
class HomeCards:
    _gates: Gates
    _cards: list[tuple[HomeCard, Gate]] = field(factory=list)

    def add(self, card: HomeCard) -> None:
        self._cards.append((card, self._gates.current))
        self._cards.sort(key=lambda each: each[0].position)

    def shown(self) -> list[HomeCard]:
        cards = [card for card, gate in self._cards if not gate.names or gate.is_open]
        return [card for card in cards if card.is_shown()]
