from __future__ import annotations

from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from penncloud.services.identity.accounts import Accounts, BadName, NameTaken, NoSuchAccount
from penncloud.services.identity.groups import NoSuchGroup
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import MemoryTable
from tests.store.table_contract import raised
from tests.web.frontend import QUICK, environment_for


class GroupTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        table = MemoryTable()
        accounts = Accounts(table, environment_for(Clock()), QUICK)
        for name in ("anna", "berta"):
            await accounts.create(name, "correct horse")
        self.groups = cloud_on(table).groups

    async def test_members(self) -> None:
        await self.groups.create("board", "Meets on Mondays")
        await self.groups.create("choir")
        await self.groups.add("board", "berta")
        await self.groups.add("board", "anna")
        await self.groups.add("board", "anna")
        board, choir = await self.groups.all()
        self.assertEqual((board.name, board.members), ("board", ("anna", "berta")))
        self.assertEqual((board.description, choir.members), ("Meets on Mondays", ()))
        await self.groups.remove("board", "anna")
        self.assertEqual((await self.groups.get("board")).members, ("berta",))
        await self.groups.delete("board")
        await raised(NoSuchGroup, self.groups.get("board"))

    async def test_errors(self) -> None:
        await self.groups.create("board")
        await raised(NameTaken, self.groups.create("board"))
        await raised(NameTaken, self.groups.create("anna"))
        await raised(BadName, self.groups.create("The board"))
        await raised(NoSuchAccount, self.groups.add("board", "nobody"))
        await raised(NoSuchGroup, self.groups.add("choir", "anna"))
