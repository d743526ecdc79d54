"""Edits each item on two devices at once. Each module of `rows` gets a class, such as `MailTests`."""

from functools import partial

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from tests.edits.open_form import OpenForm
from tests.edits.rows import ROWS_BY_MODULE
from tests.edits.table import Editable
from tests.web.frontend import start_frontend


class EditCase(TestCase):
    async def check(self, row):
        frontend = start_frontend(reactor)
        self.addCleanup(frontend.stop)
        browser = frontend.browser()
        await browser.sign_up("ada")
        if row.is_for_admin:
            await frontend.context.cloud.accounts.set_administrator("ada", True)
            await browser.log_in("ada")
        path = row.page if isinstance(row.page, str) else await row.page(browser)
        name, first, second = row.field
        load = partial(OpenForm.load, browser, path, name, row.selector)
        phone, computer, yielding, insisting = [await load() for _ in range(4)]

        await self.save(phone.fill(name, first))
        await self.save(phone)  # as after a lost response
        self.assertEqual((await load()).value(name), first)

        await self.save(computer.fill(*row.other) if row.other else computer)
        self.assertEqual((await load()).value(name), first, "an untouched field was saved")

        for form, choice, kept in ((yielding, "The other", first), (insisting, "Your", second)):
            answer = await form.fill(name, second).submit()
            self.assertEqual(answer.status, 409, "the author was not asked")
            self.assertEqual((await load()).value(name), first)
            await self.save(OpenForm(browser, form.action, answer.text, "base").choose(choice))
            saved = await load()
            self.assertEqual(saved.value(name), kept)
            if row.other:
                self.assertEqual(saved.value(row.other[0]), row.other[1])

    async def save(self, form):
        answer = await form.submit()
        self.assertLess(answer.status, 400, answer.text.rpartition("<main")[2])


def _test_of(row):
    async def test(self):
        await self.check(row)

    return test


for _module, _rows in ROWS_BY_MODULE.items():
    _name = f"{_module.title().replace('_', '')}Tests"
    _tests = {f"test_{x.name}": _test_of(x) for x in _rows if isinstance(x, Editable)}
    globals()[_name] = type(_name, (EditCase,), _tests)
