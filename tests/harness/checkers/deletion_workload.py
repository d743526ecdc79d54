"""The workload on the deletion of accounts."""

from __future__ import annotations

import contextlib
import random
import re
from collections import Counter
from typing import Any, Final

from attrs import define, evolve

from penncloud.services.cloud import DECLARATIONS, Cloud
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.identity.accounts import NameTaken
from penncloud.services.leaving.deletions import LATE_ROUND_S, find_deletion
from penncloud.store.table import scan_all
from tests.harness.checkers.calendar_workload import event
from tests.harness.checkers.history import Operation, Outcome
from tests.harness.checkers.service_workloads import Mail, read_file, write_file
from tests.harness.checkers.workload import User, Workload, must_end, must_succeed
from tests.harness.clouds import cloud_on

_OWNED: Final = [kind for each in DECLARATIONS for kind in each.rows if kind.is_owned]
_ITEM: Final = re.compile(rb"item-[0-9a-f]{16}")


@define
class _Leaver:
    name: str
    new_owner: str
    items_to_add: int
    exists: bool = False
    is_leaving: bool = False


class Deletions(Workload):
    """Accounts get files, mail and events, and are deleted with or without an heir. Needs `BackgroundJobs`.

    When a deletion has finished, the account and its confirmed items are gone. After its late round, the rows
    of the account are empty. The heir has each confirmed item once, and nothing of the accounts without an
    heir. The heir and a bystander, who gets the same mail as the leavers, keep their own items.
    """

    name = "deletions"

    def __init__(self, rng: random.Random, prefix: str = "", most_items: int = 20) -> None:
        super().__init__(rng, prefix)
        self._prefix = prefix
        self._most_items = most_items
        self.new_owner, self.bystander = f"{prefix}heir", f"{prefix}bystander"
        self._mail = Mail(rng, prefix)
        self._cloud: Cloud | None = None
        self._current: dict[str, _Leaver] = {}
        self._leavers: list[str] = []
        # The items of the new owner and of the bystander at the end.
        self.found: dict[str, Counter[str]] = {}

    def _services(self, user: User) -> Cloud:
        self._cloud = self._cloud or cloud_on(user.access.table, user.access.environment)
        return self._cloud

    async def step(self, user: User) -> None:
        leaver = self._current.get(user.name)
        if leaver is None or leaver.is_leaving:
            name = f"{self._prefix}leaver{user.rng.getrandbits(48):012x}"
            new_owner = user.rng.choice((self.new_owner, ""))
            leaver = self._current[user.name] = _Leaver(
                name, new_owner, user.rng.randint(3, self._most_items)
            )
        if not leaver.exists:
            creating = await self.invoke(
                user, leaver.name, "create", (), self._create(user, leaver)
            )
            leaver.exists = creating.outcome is Outcome.DONE
        elif leaver.items_to_add:
            leaver.items_to_add -= 1
            await self._add_item(user, leaver)
        else:
            starting = self._services(user).deletions.start(
                leaver.name, leaver.new_owner, actor="admin", erase_now=True
            )
            deleting = await self.invoke(user, leaver.name, "delete", (leaver.new_owner,), starting)
            leaver.is_leaving = deleting.outcome is Outcome.DONE

    async def _create(self, user: User, leaver: _Leaver) -> None:
        for name in self.new_owner, self.bystander, leaver.name:
            with contextlib.suppress(NameTaken):
                await self._services(user).accounts.create_without_password(name)
        self._leavers.append(leaver.name)

    async def _add_item(self, user: User, leaver: _Leaver) -> None:
        item, kind = (
            f"item-{user.rng.getrandbits(64):016x}",
            user.rng.choice(("mail", "file", "event")),
        )
        (owner,) = user.rng.choices((leaver.name, self.new_owner, self.bystander), (8, 1, 1))
        owners = [owner, self.bystander] if kind == "mail" and owner == leaver.name else [owner]
        await self.invoke(user, kind, "add", (item, *owners), self._store(user, kind, item, owners))

    async def _store(self, user: User, kind: str, item: str, owners: list[str]) -> None:
        cloud = self._services(user)
        if kind == "mail":
            await self._mail.send(user, owners, item)
        elif kind == "file":
            await write_file(user, cloud.files.as_owner(owners[0]), item, item.encode())
        else:
            await (await cloud.calendars.open(owners[0])).put(f"{item}.ics", event(item, item))

    # -- the end ---------------------------------------------------------------------------------

    async def settle(self, user: User) -> None:
        async def unfinished() -> list[str]:
            found = await self._services(user).deletions.unfinished()
            return [f"{each.name} is {each.stage}: {each.problem}" for each in found]

        await must_end(user, unfinished)
        for name in self._leavers:
            inspecting = self.history.begin(user.name, user.now_s(), name, "get")
            self.history.done(inspecting, await must_succeed(name, self._inspect(user, name)))
        for name in self.new_owner, self.bystander:
            self.found[name] = await must_succeed(f"read {name}", self._items(user, name))

    async def _inspect(self, user: User, name: str) -> dict[str, Any]:
        """Return the items of an account, and what else is left of it if it is deleted."""
        table, environment = user.access.table, user.access.environment
        if await find_deletion(table, name) is None:
            return {"is_deleted": False, "items": dict(await self._items(user, name)), "left": []}
        items = {
            item.decode(): 1
            for kind in _OWNED
            if kind.is_counted
            async for cell in scan_all(table, kind.row(name))
            for item in _ITEM.findall(cell.col + b" " + cell.value)
        }
        left = ["the account"] if await self._services(user).accounts.exists(name) else []
        later = evolve(environment, now=lambda: environment.now() + LATE_ROUND_S)
        await cloud_on(table, later).deletions.complete(name)
        for kind in _OWNED:
            left += [f"{kind.pattern} {x.col!r}" async for x in scan_all(table, kind.row(name))]
        return {"is_deleted": True, "items": items, "left": left}

    async def _items(self, user: User, owner: str) -> Counter[str]:
        cloud, found = self._services(user), Counter[str]()
        for status in await cloud.mail.mailbox(owner).folders():
            found += await self._mail.subjects(user.access, owner, status.folder.id)
        while self._mail.violations:
            self.report(self._mail.violations.pop())
        tree, folders = cloud.files.as_owner(owner), [ROOT]
        while folders:
            async for entry in tree.children(folders.pop()):
                if entry.is_folder:
                    folders.append(entry.id)
                else:
                    found[(await read_file(self, tree, entry)).decode()] += 1
        for view in await cloud.calendars.owned_by(owner):
            found.update([each.uid async for each in view.items()])
        return found

    def check(self) -> list[str]:
        operations = self.history.operations
        ends = {
            x.key: x.result for x in operations if x.kind == "get" and x.outcome is Outcome.DONE
        }
        new_owners = {x.key: x.arguments[0] for x in operations if x.kind == "delete"}
        for each in operations:
            is_confirmed = each.kind == "delete" and each.outcome is Outcome.DONE
            if is_confirmed and not ends[each.key]["is_deleted"]:
                self.report(f"{each} has deleted nothing")
        found = {name: Counter(items) for name, items in self.found.items()}
        for name, end in ends.items():
            if not end["is_deleted"]:
                found[name] = Counter(end["items"])
            elif end["left"]:
                self.report(f"{name} is deleted, except for {end['left'][:5]}")
        for adding in (each for each in operations if each.kind == "add"):
            item, *owners = adding.arguments
            for owner in owners:
                if owner in found:
                    self._check_count(adding, owner, found)
                    continue
                if item in ends[owner]["items"] and adding.outcome is Outcome.DONE:
                    self.report(f"{adding} has outlasted the deletion of {owner}")
                if new_owner := new_owners.get(owner):
                    self._check_count(adding, new_owner, found)
        for name, others in found.items():
            for item in others:
                self.report(f"{name} has {item}, which was neither added nor inherited")
        return self.violations

    def _check_count(self, adding: Operation, owner: str, found: dict[str, Counter[str]]) -> None:
        count = found[owner].pop(adding.arguments[0], 0)
        if count > 1 or (count == 0 and adding.outcome is Outcome.DONE):
            self.report(f"{owner} has {adding} {count} times")
