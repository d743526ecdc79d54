"""A small feature with public links, for the tests of what all links share."""

from __future__ import annotations

from typing import Annotated

from attrs import evolve

from penncloud.services.base.declarations import Feature
from penncloud.services.base.records import TEXT, RowKind, json_of
from penncloud.services.base.strictness import BOTH
from penncloud.services.identity.links.kinds import LinkKind
from penncloud.services.identity.links.link import Linked, PublicLink
from penncloud.services.identity.links.sources import PublicLinks

INDEX = RowKind("poster-links", "The links of all posters.")
POSTER_LINK = LinkKind(
    name="file",
    url="/poster/{owner}/{token}",
    id="{owner}/{token}",
    key="{owner}/{token}",
    index=INDEX,
    entries=INDEX.columns("POSITION", json_of(int), "the time of creation", key=TEXT),
    is_dated=True,
    is_offered=lambda group: group.has_folder,
)


class PosterFeature(Feature):
    name = "posters"
    rows = (INDEX,)


class PosterLink(PublicLink, frozen=True, kw_only=True):
    can_edit: Annotated[bool, BOTH] = False


class Posters(PublicLinks):
    """`items` has the `Linked` of each poster by its ID."""

    kind = POSTER_LINK
    page = "/poster"

    def __init__(self, services):
        super().__init__(services)
        self.items = {}

    async def owned_by(self, owner):
        return [x for x in self.items.values() if x.owner == owner and not x.is_trashed]

    async def trashed(self, owner):
        return [x for x in self.items.values() if x.owner == owner and x.is_trashed]

    async def store(self, item, link):
        if link is None:
            del self.items[item.item_id]
        else:
            self.items[item.item_id] = evolve(item, link=link)

    def label(self, item):
        return item.title


def poster(owner="ada", item_id="a", *, is_trashed=False, **fields):
    link = PosterLink(**{"token": "0" * 32, "created": 0, **fields})
    return Linked(owner, item_id, link, "Poster", is_trashed)
