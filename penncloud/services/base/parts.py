"""The parts of the product that an organisation can switch off.

A feature that is off is still built. So backups, exports, quotas, purging, revocations and deletions cover
its data as before, and only the ways to it are closed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Protocol

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr


class PartIsOff(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("this part of the cloud is switched off"))


@frozen
class Part:
    """An entry of `disabled_parts`. If it has the name of its feature, it is the whole feature.

    `effect` tells administrators what happens while it is off.
    """

    name: str
    label: str
    effect: str


class Switches(Protocol):
    @property
    def switched_parts(self) -> Mapping[str, bool]:
        """Whether a part is on, for those in which the console differs from the configuration."""

    async def refresh_switches(self) -> None: ...


class Parts:
    """Tells which parts are on, from memory. `declared` is called at the first use."""

    def __init__(
        self,
        configured_off: Collection[str],
        switches: Switches,
        declared: Callable[[], Iterable[Part]],
    ) -> None:
        self._configured_off = configured_off
        self._switches = switches
        self._declared = declared

    @cached_property
    def all(self) -> Sequence[Part]:
        return tuple(self._declared())

    @property
    def configured(self) -> dict[str, bool]:
        """Whether each part is on according to the configuration alone."""
        return {each.name: each.name not in self._configured_off for each in self.all}

    @property
    def off(self) -> frozenset[str]:
        """The names of the parts that are off. A cached result that depends on them has this in its key."""
        if not (self._configured_off or self._switches.switched_parts):
            return frozenset()
        return frozenset(each.name for each in self.all if not self.is_on(each.name))

    def is_on(self, name: str) -> bool:
        """`name` is that of a part or a feature. What cannot be switched off is on."""
        return self._switches.switched_parts.get(name, name not in self._configured_off)

    async def refresh(self) -> None:
        """Learn of changes in the console. Code that runs for a web request does not have to call this."""
        await self._switches.refresh_switches()

    async def is_on_now(self, name: str) -> bool:
        """Like `is_on`, after a `refresh`."""
        await self.refresh()
        return self.is_on(name)

    async def require(self, name: str) -> None:
        """Raises PartIsOff."""
        if not await self.is_on_now(name):
            raise PartIsOff
