"""The team folder of the sample cloud."""

from __future__ import annotations

from typing import Final

from penncloud.services.cloud import Cloud
from penncloud.services.files.file_tree import Item
from penncloud.services.identity.names import find_name
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.joining.imports import ImportOptions

TEAM: Final = "lab"


async def add_team_folder(cloud: Cloud, editors: tuple[str, str, str], reader: str) -> None:
    """Add a folder with versions, trash and a link. The first editor also shares "Photos" with the group."""
    first, second, third = editors
    if await find_name(cloud.table, TEAM) or await cloud.accounts.exists(TEAM):
        return  # Sample people must not get into a real group.
    await cloud.groups.create(TEAM, "Everybody who works on the engine", [*editors, reader])
    await cloud.groups.update(TEAM, readers=[reader], managers=[first], has_folder=True)
    newcomer = "Charles Babbage <charles@example.org>"
    options = ImportOptions([TEAM], sends_mail=False)
    await cloud.feature(JoiningFeature).imports.run("admin", newcomer, options, cloud_url="")
    home = cloud.files.home
    top = await home(first).lookup([TEAM])
    runs = await home(second).create_folder(top.id, "Measurements")
    await home(second).create_file(runs.id, "run-1.csv", b"card,seconds\n1,4.2\n2,3.9\n")
    await home(third).create_file(runs.id, "run-0.csv", b"card,seconds\n")
    await home(third).delete([Item(runs.id, "run-0.csv")])
    await home(first).create_file(top.id, "agenda.md", b"# Thursday\n\n- Note G\n")
    agenda = b"# Thursday\n\n- Note G\n- The moth\n"
    await home(second).create_file(top.id, "agenda.md", agenda, overwrite=True)
    await cloud.sharing.create_link(second, runs, last_day=None, password="", can_upload=False)
    photos = await home(first).lookup(["Photos"])
    await cloud.files.shares(first).share(photos, TEAM, can_edit=False, is_group=True)
