"""The service, with its confined processes."""

import json

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from penncloud.services.previews.office import COMPOUND_FILE
from penncloud.services.previews.renderer import CannotRender, Renderer
from penncloud.services.sheets import model
from penncloud.services.sheets.spreadsheets import CannotOpen, NoSuchSheet, Spreadsheets
from tests.services.sheets.workbooks import (
    LocalRenderer,
    pack,
    typed,
    unpack,
    workbook,
)

PHASE = "servers"


class ProcessTests(TestCase):
    def setUp(self):
        self.sheets = Spreadsheets(Renderer(reactor))

    async def test_a_new_file_is_calculated_and_read(self):
        content = await self.sheets.create(
            "ann", "Who/when?", [["=1", model.Cell(f="DATE(2027,1,2)")]]
        )
        style = model.SetStyle(1, (0, 1, 0, 1), model.Style(format=model.SHORT_DATE))
        result = await self.sheets.values("ann", "xlsx", content, [style], "who when", (0, 0, 9, 9))
        self.assertEqual(json.loads(result.data), [["=1", "2027-01-02"]])
        self.assertEqual(result.sheets, [model.SheetOutline(1, "Who when", 1, 2, 2, [])])
        with self.assertRaises(NoSuchSheet):
            await self.sheets.values("ann", "xlsx", content, sheet="Other")

    async def test_a_code_page_is_found(self):
        result = await self.sheets.values("ann", "csv", "Иванов;Москва;Фамилия".encode("cp1251"))
        self.assertEqual(json.loads(result.data), [["Иванов", "Москва", "Фамилия"]])


class ProblemTests(TestCase):
    async def test_the_message_names_the_cause(self):
        entities = '<!DOCTYPE a [<!ENTITY b "c">]><worksheet/>'
        for kind, content, cause in (
            ("xlsx", workbook()[:-40], "damaged"),
            ("xlsx", workbook("<row>"), "damaged"),
            ("xlsx", workbook(parts=[("data", "chart", "<cut")]), "damaged"),
            ("xlsx", pack(unpack(workbook()) | {"data.xml": entities}), "damaged"),
            ("xlsx", COMPOUND_FILE + "EncryptedPackage".encode("utf-16-le"), "password"),
            ("xlsx", COMPOUND_FILE, "older format"),
            ("xlsx", bytes(model.MAX_FILE_BYTES + 1), "20 MB"),
            ("xlsx", workbook('<row><c r="XFD1"/></row>' * 1000), "too large"),
            ("csv", (b"1," * 1000 + b"\n") * 501, "500,000 cells"),
            ("csv", workbook(), "not a text"),
        ):
            with self.assertRaises(CannotOpen) as caught:
                await Spreadsheets(LocalRenderer()).read("ann", kind, content)
            self.assertIn(cause, str(caught.exception))

    async def test_changes_are_saved_if_calculating_ends_the_process(self):
        class Ending(LocalRenderer):
            async def render(self, *arguments):
                self.render = super().render
                raise CannotRender

        content = workbook("<row><c><f>B1</f><v>7</v></c></row>")
        result = await Spreadsheets(Ending()).apply("ann", "xlsx", content, [typed(B1=2)])
        self.assertIn('B1</f></c><c r="B1"><v>2</v>', unpack(result.data)["data.xml"])
