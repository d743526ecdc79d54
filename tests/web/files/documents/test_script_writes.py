"""The writes of scripts wait in the log and share a save. Nobody who reads or replaces the file can tell."""

from random import Random

from twisted.internet.defer import succeed

from penncloud.services.base.rights import Edit
from penncloud.services.files.documents.access import User
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.sheets import cells as script_cells
from penncloud.services.files.sheets.cells import Cells, Place
from penncloud.services.files.sheets.service import Sheets
from penncloud.services.files.tree.entries import Item
from penncloud.services.sheets import references
from penncloud.services.sheets.xlsx.book import Book
from tests.harness.memory_table import READS
from tests.services.sheets import workbooks
from tests.web.files.documents.sheet_case import TABLE, SheetCase, setting

DAV = "/remote.php/dav/files/ann/Lab/a.csv"
LOCK = "<lockinfo><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>"
OTHER_SHEET = {"op": "add_sheet", "sheet": 2, "name": "Other", "at": 1}
LIST = {"A1": "Item", "B1": "Price", "A2": "Rent", "B2": 1, "A3": "Food", "B3": 3}
SHARES = {"C1": "Share", "C2": "=B2/SUM(B$2:B$3)", "C3": "=B3/SUM(B$2:B$3)"}
RUNNING = {"D1": "So far", "D2": "=SUM(B$2:B2)", "D3": "=SUM(B$2:B3)"}


def with_table(area, totals=0, **cells):
    columns = "".join(
        f'<tableColumn id="{at}" name="{name}"/>'
        for at, name in enumerate(("Item", "Price", "Share", "So far"), 1)
    )
    table = (
        f'<table {workbooks.MAIN} id="1" name="Costs" displayName="Costs" ref="{area}"'
        f' totalsRowCount="{totals}"><tableColumns count="4">{columns}</tableColumns></table>'
    )
    link = '<tableParts count="1"><tablePart r:id="table"/></tableParts>'
    empty = workbooks.workbook(after=link, parts=[("data", "table", table)])
    summary = workbooks.typed(2, A1="=SUM(Data!B2:B3)", B1="=SUM(Costs[Price])")
    return workbooks.apply(empty, workbooks.typed(**LIST, **SHARES, **RUNNING, **cells), summary)


def with_cells(**cells):
    return workbooks.apply(b"", OTHER_SHEET, workbooks.typed(**LIST, **cells))


LAYOUTS = {
    "plain": with_cells,
    "table": lambda: with_table("A1:D3"),
    "table with totals": lambda: with_table("A1:D4", 1, B4="=SUBTOTAL(109,B2:B3)"),
    "totals": lambda: with_cells(C2="=B2/B$4", C3="=B3/B$4", B4="=SUM(B2:B3)", A6="In EUR"),
    "totals after a gap": lambda: with_cells(**SHARES, **RUNNING, B5="=SUM(B2:B3)"),
    "hidden totals": lambda: with_cells(B4="=SUM(B2:B3)", B6=7),
}


class ScriptCase(SheetCase):
    def setUp(self):
        super().setUp()
        self.children = []
        ask = self.sheets.spreadsheets._ask

        def counting(client, request, content):
            self.children.append(request.action)
            return ask(client, request, content)

        self.patch(self.sheets.spreadsheets, "_ask", counting)

    def begin(self, name="a.csv"):
        """Make the first write to an uploaded file, which is saved at once."""
        self.append("first", 1, name=name)
        self.children.clear()

    def append(self, *row, **options):
        return self.cells("POST", "", [row], **options).json["range"]


class CostTests(ScriptCase):
    def test_a_stream_of_rows_shares_one_save(self):
        for index, layout in enumerate(LAYOUTS.values()):
            self.put(layout(), f"{index}.xlsx")
            self.check_stream(f"{index}.xlsx")
        self.check_stream("a.csv")

    def check_stream(self, name):
        self.begin(name)
        written = {self.append("next", each, name=name) for each in range(5)}
        self.assertEqual((len(written), self.children), (5, []), name)
        self.run_jobs_after(11)
        self.assertEqual(self.children, ["apply"], name)

    def test_another_frontend_appends_to_a_sheet_without_formulas_without_reading_it(self):
        self.put(with_cells(), "b.xlsx")
        self.begin("b.xlsx")
        self.append("next", 2, name="b.xlsx")
        other = Sheets(self.cloud.documents, self.sheets.spreadsheets)
        address = Address("ann", self.entry("b.xlsx").id)
        document = self.do(other.open_file(User("ann"), address)).require(Edit)
        written = self.do(Cells(other, document).write(Place.parse(""), [[3]], appends=True))
        self.assertEqual((written, self.children), ("Sheet1!A6", []))

    def test_a_write_reads_no_more_when_many_wait(self):
        def cells_read():
            found = []
            hook = self.table.after(READS, lambda _, answer: found.append(repr(answer)))
            self.append("next", 1)
            hook.stop()
            return sum(each.count("sheet-log/") for each in found)

        self.begin()
        self.append("next", 1)
        self.assertEqual({cells_read() for _ in range(10)}, {0})

    def test_a_save_rewrites_the_formulas_once_for_all_rows(self):
        self.put(LAYOUTS["totals"](), "b.xlsx")
        self.begin("b.xlsx")
        for each in range(5):
            self.append("next", each, name="b.xlsx")
        calls, extend = [], Book._extend_ranges
        self.patch(Book, "_extend_ranges", lambda *arguments: calls.append(extend(*arguments)))
        self.assertEqual(workbooks.values(self.downloaded("b.xlsx"))[9][1], 15)
        self.assertEqual(len(calls), 1)

    def test_a_large_file_is_saved_less_often(self):
        self.put(b"a,b,c,d,e,f,g,h,i,j\n" * 4000)
        self.begin()
        self.append("next")
        self.run_jobs_after(30)
        self.assertEqual(self.children, [])
        self.run_jobs_after(11)
        self.assertTrue(self.content().startswith(b"a,b") and b"next" in self.content())

    def test_a_write_saves_before_the_log_is_full(self):
        self.patch(script_cells, "MAX_UNSAVED_BYTES", 4000)
        self.begin()
        for each in range(8):
            self.append("next", each)
        self.assertEqual(self.children, ["apply"] * 2)

    def test_each_write_is_saved_until_an_upgrade_is_finalized(self):
        self.begin()
        self.patch(self.cloud.migrations, "is_finalized", lambda _: succeed(False))
        self.append("next", 2)
        self.assertTrue(self.content().endswith(b"next,2\n"))

    def test_ranges_are_cut_from_one_reading_until_the_sheet_changes(self):
        self.begin()
        read = [self.cells("GET", f"range={x}").json["values"] for x in ("A2", "B2:F3", "9:9")]
        self.assertEqual(read, [[["Ada"]], [["007"], ["2"]], []])
        self.assertEqual(self.children, ["values"])
        self.cells("PUT", "range=A2", [["Al"]])
        self.assertEqual(self.cells("GET", "range=A2").json["values"], [["Al"]])
        self.put(b"x\ny\n")
        self.assertEqual(self.cells("GET", "range=A2").json["values"], [["y"]])

    def test_results_that_depend_on_the_time_are_not_kept(self):
        self.put(with_cells(C1="=NOW()"), "b.xlsx")
        for _ in range(2):
            self.cells("GET", "range=C1", name="b.xlsx")
        self.assertEqual(self.children.count("values"), 2)

    def test_a_kept_sheet_names_the_uncertain_cells_of_each_range(self):
        self.put(with_cells(C1='=WEBSERVICE("a")', C3="=C1"), "b.xlsx")
        areas = "A1:C9", "C2:C9", "A:B"
        found = [self.cells("GET", f"range={x}", name="b.xlsx").json for x in areas]
        self.assertEqual([x.get("uncertain") for x in found], [["C1", "C3"], ["C3"], None])
        self.assertEqual(self.children.count("values"), 1)


class OrderTests(ScriptCase):
    """Something happens to the file while the row `next` waits."""

    def setUp(self):
        super().setUp()
        self.begin()
        self.etag, self.saved = self.entry().etag, self.content()
        self.append("next", 2)
        self.assertEqual(self.content(), self.saved)
        self.latest = self.saved + b"next,2\n"

    def test_a_download_has_the_row(self):
        self.assertEqual(
            self.request("bob", f"GET {DAV.replace('ann', 'bob')}").body[-7:], "next,2\n"
        )

    def test_an_upload_replaces_the_row_even_with_the_earlier_bytes(self):
        self.put(self.saved)
        self.run_jobs_after(11)
        self.assertEqual((self.downloaded(), self.versions()[-1]), (self.saved, self.latest))
        self.assertEqual(self.unsaved_news("ann"), [])

    def test_an_upload_that_depends_on_the_earlier_etag_is_refused(self):
        target = DAV.replace("ann", "bob")
        answer = self.request("bob", f"PUT {target} x", **{"if-match": f'"{self.etag}"'})
        self.assertEqual((answer.status, self.content()), (412, self.latest))

    def test_an_app_that_locks_the_file_gets_the_row(self):
        self.assertEqual(self.request("ann", f"LOCK {DAV} {LOCK}").status, 200)
        self.assertEqual(self.downloaded(), self.latest)

    def test_a_restored_version_replaces_the_row(self):
        (version,) = self.do(self.home.versions(self.entry()))
        self.do(self.home.restore_version(Item(self.folder.id, "a.csv"), version.number))
        self.assertEqual((self.downloaded(), self.versions()[-1]), (TABLE.encode(), self.latest))
        self.assertEqual(self.unsaved_news("ann"), [])

    def test_the_editor_of_texts_merges_the_row(self):
        editor = self.editor("ann", document_id=self.open_page(f"ann/{self.file.id}"))
        self.append("last", 3)
        editor.type("\nAl,5", after="paid")
        self.wait(3)
        self.check_text(self.latest.decode().replace("paid", "paid\nAl,5") + "last,3\n", editor)

    def test_what_somebody_else_overwrites_stays_as_a_version(self):
        self.cells("PUT", "range=A5", [["other"]], user="bob")
        self.downloaded()
        self.assertEqual(self.versions()[-1], self.latest)

    def test_deleted_versions_do_not_return_with_the_save(self):
        for delete in (
            lambda: self.do(self.home.delete_versions(Item(self.folder.id, "a.csv"))),
            lambda: self.request("ann", "POST /file/storage/delete-versions a=1"),
        ):
            self.run_jobs_after(400)
            self.append("last", 3)
            delete()
            self.downloaded()
            self.assertEqual(self.versions(), [])

    def test_the_next_row_follows_what_an_editor_has_typed_or_cleared(self):
        ann = self.sheet()
        ann.edit(setting(6, 0, "typed"))
        self.wait()
        self.assertEqual(self.append("last"), "Sheet1!A8")
        ann.edit(setting(7, 0, None), setting(6, 0, None))
        self.wait()
        self.assertEqual(self.append("last"), "Sheet1!A6")


class AgreementTests(ScriptCase):
    """Random requests have the same effect as if the file were saved and read again after each."""

    def test_waiting_changes_nothing(self):
        for seed, (title, layout) in enumerate([*LAYOUTS.items()] * 2):
            chance, names = Random(seed), (f"waits{seed}.xlsx", f"saved{seed}.xlsx")
            content = layout()
            for name in names:
                self.put(content, name)
            for step in range(10):
                request = self.draw(chance, is_append=seed < len(LAYOUTS))
                waits, saved = (self.cells(*request, name=each).json for each in names)
                self.assertEqual(waits, saved, (title, seed, step, request))
                self.downloaded(names[1])
            waits, saved = (self.cells("GET", name=each).body for each in names)
            self.assertEqual(waits, saved, (title, seed))
            waits, saved = (workbooks.read(self.downloaded(each)) for each in names)
            self.assertEqual((waits.sheets, waits.tables), (saved.sheets, saved.tables), title)

    def draw(self, chance, is_append):
        if is_append or chance.random() < 0.6:
            rows = [["x", chance.choice([2.0, 2.5, 7])] for _ in range(chance.randint(1, 3))]
            return "POST", "" if is_append else chance.choice(["", "", "range=F:G"]), rows
        cell = references.cell_name(chance.randrange(1, 12), chance.randrange(2))
        place = chance.choice(["", "", "Other!"]) + cell
        return "PUT", f"range={place}", [[chance.choice([None, "note", 4])]]
