from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.formats.csv_tables import (
    NotATable,
    decode_table,
    read_rows,
    unguarded,
    write_rows,
)

TABLE = [["Name", "Price"], ["Müller, Jürgen", "1,5"], ['Zoé "Z"\nRoy', "2,5"]]
TEXT = 'Name;Price\nMüller, Jürgen;1,5\n"Zoé ""Z""\nRoy";2,5\n'


def cells(data):
    return [row.cells for row in read_rows(decode_table(data))]


class ReadingTests(SynchronousTestCase):
    def test_charsets_and_line_ends(self):
        for codec in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "cp1252"):
            for end in ("\n", "\r\n", "\r\r\n", "\r"):
                self.assertEqual(cells(TEXT.replace("\n", end).encode(codec)), TABLE)

    def test_separators(self):
        for separator in "\t|":
            self.assertEqual(cells(TEXT.replace(";", separator).encode()), TABLE)
        self.assertEqual(cells(b'a,b\n1,x;y\n"2,5", "z"'), [["a", "b"], ["1", "x;y"], ["2,5", "z"]])
        self.assertEqual(cells(b"1,5;2,5\n3,5;4,5"), [["1,5", "2,5"], ["3,5", "4,5"]])
        self.assertEqual(cells(b"a b\nc"), [["a b"], ["c"]])

    def test_first_line_names_the_separator(self):
        [row] = read_rows("sep=:\r\na,b:c")
        self.assertEqual((row.line, row.cells), (2, ["a,b", "c"]))

    def test_rows_know_their_lines_and_empty_ones_are_left_out(self):
        rows = read_rows('Title, 2026\n\n;;\na;"b\nc";\n ; ;\nd;e;')
        self.assertEqual(
            [(row.line, row.cells) for row in rows],
            [(1, ["Title, 2026"]), (4, ["a", "b\nc", ""]), (7, ["d", "e", ""])],
        )

    def test_quote_that_is_not_closed_spoils_only_its_row(self):
        self.assertEqual(cells(b'"a,b\nc,d\n"e",f'), [['"a', "b"], ["c", "d"], ["e", "f"]])

    def test_other_files_are_refused(self):
        self.assertIn("save it as CSV", str(self.assertRaises(NotATable, cells, b"PK\x03\x04abc")))
        self.assertRaises(NotATable, cells, b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR\0\0")


class WritingTests(SynchronousTestCase):
    def test_formulas_become_text(self):
        written = write_rows([["=1+1", " +1", "-1", "@a", "a;=b", "a-b", "é"]])
        self.assertEqual(written.decode(), "\ufeff'=1+1,' +1,'-1,'@a,a;'=b,a-b,é\r\n")

    @settings(derandomize=True, database=None, deadline=None, max_examples=60)
    @given(st.lists(st.text("a'\"=-;,\t\n é", max_size=6), max_size=4))
    def test_written_cells_are_read_unchanged(self, values):
        rows = [["name", "value"], *(["x", value] for value in values)]
        self.assertEqual([list(map(unguarded, row)) for row in cells(write_rows(rows))], rows)
