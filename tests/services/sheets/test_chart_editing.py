"""Adding, changing and removing charts. The oracle is the chart that the saved file shows."""

from itertools import permutations

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.sheets.chart_model import Anchor
from penncloud.services.sheets.model import AddChart, CopySheet, EditChart, Insert, RemoveChart
from tests.services.sheets.sample_charts import KINDS, MEASURED, changing_to, chart_of, charts_in
from tests.services.sheets.workbooks import LEDGER, apply, pack, read, typed, unpack


def _chart_part(parts):
    return next(name for name in parts if name.startswith("xl/charts/chart"))


class ChartEditingTests(SynchronousTestCase):
    def test_a_new_chart_is_read_as_it_was_added(self):
        for chart in map(chart_of, KINDS):
            self.assertEqual(charts_in(apply(MEASURED, AddChart(1, 7, chart))), [chart])

    def test_each_kind_becomes_each_other_kind(self):
        for old, new in permutations(map(chart_of, KINDS), 2):
            (chart,) = charts_in(apply(MEASURED, AddChart(1, 7, old), changing_to(new)))
            self.assertEqual(chart, new)

    def test_a_chart_has_the_current_values_for_programs_that_do_not_calculate(self):
        parts = unpack(apply(MEASURED, AddChart(1, 7, chart_of("scatter")), typed(B3="=B2*4")))
        self.assertIn('<pt idx="1"><v>10</v></pt>', parts[_chart_part(parts)])

    def test_a_chart_follows_inserted_rows_and_is_copied_with_its_sheet(self):
        adding = AddChart(1, 7, chart_of("line"))
        content = apply(MEASURED, adding, Insert(1, "rows", 0, 2), CopySheet(2, "Copy", 1, 1))
        content = apply(content, EditChart(2, 7, title=""))
        (first,), (copy,) = charts_in(content), charts_in(content, 1)
        self.assertEqual((first.anchor.start[0], first.series[0].values), (3, "Sheet1!$B$4:$B$6"))
        self.assertEqual((first.title, copy.title), (adding.chart.title, ""))
        self.assertEqual(copy.series[0].values, "Copy!$B$4:$B$6")

    def test_removing_the_last_chart_leaves_no_part_behind(self):
        content = apply(apply(MEASURED, AddChart(1, 7, chart_of("pie"))), RemoveChart(1, 7))
        self.assertNotRegex(" ".join(unpack(content)), "chart|drawing")
        self.assertNotRegex("".join(unpack(content).values()), "<drawing|drawings/|charts/")

    def test_an_edit_keeps_what_the_model_lacks(self):
        parts = unpack(apply(MEASURED, AddChart(1, 7, chart_of("column"))))
        bars = '<errBars><errBarType val="both"/><errValType val="stdErr"/></errBars>'
        part = _chart_part(parts)
        parts[part] = parts[part].replace("<cat>", f"{bars}<cat>").replace('sz="1400"', 'sz="2200"')
        (chart,) = charts_in(pack(parts))
        self.assertTrue(chart.has_extras)
        series = [replace(chart.series[0], values="Sheet1!$B$2:$B$3")]
        saved = unpack(apply(pack(parts), EditChart(1, 7, title='"New"', series=series)))[part]
        for text in (bars, 'sz="2200"', ">New<", "$B$2:$B$3"):
            self.assertIn(text, saved)

    def test_deleting_rows_warns_only_of_the_ranges_that_undo_cannot_set(self):
        def at_risk(parts):
            listed = read(pack(parts)).sheets[0].parts
            return {x.range for x in listed if x.kind == "chart" and "delete" in x.damaged_by}

        parts = unpack(apply(MEASURED, AddChart(1, 7, chart_of("column"))))
        self.assertEqual(at_risk(parts), set())
        part = _chart_part(parts)
        bars = "<errBars><plus><numRef><f>Sheet1!$C$2:$C$4</f></numRef></plus></errBars>"
        parts[part] = parts[part].replace("<cat>", f"{bars}<cat>")
        self.assertEqual(at_risk(parts), {(1, 2, 3, 2)})
        parts[part] = parts[part].replace("barChart", "radarChart")
        self.assertIn((1, 1, 3, 1), at_risk(parts))

    def test_removing_the_sheet_with_a_charts_values_is_warned_of(self):
        content = apply(MEASURED, CopySheet(2, "Copy", 1, 1), AddChart(2, 7, chart_of("line")))
        listed = read(content).sheets[0].parts
        self.assertIn(("chart", ["remove_sheet"]), [(x.kind, x.damaged_by) for x in listed])

    def test_moving_a_chart_changes_only_the_drawing(self):
        before = apply(LEDGER)
        (chart,) = charts_in(before)
        for anchor in (
            Anchor((2, 3, 4, 5), (9, 9, 0, 1), moves="start"),
            Anchor((0, 0, 40, 50), size=(90, 80), moves="nothing"),
        ):
            after = apply(before, EditChart(1, chart.id, anchor))
            self.assertEqual(charts_in(after), [replace(chart, anchor=anchor)])
            part = _chart_part(unpack(before))
            self.assertEqual(unpack(after)[part], unpack(before)[part])

    def test_charts_with_the_same_id_are_told_apart_across_saves(self):
        adding = [AddChart(1, 7 + at, chart_of(kind)) for at, kind in enumerate(KINDS[:3])]
        parts = unpack(apply(MEASURED, *adding))
        drawing = "xl/drawings/drawing1.xml"
        parts[drawing] = parts[drawing].replace('id="8"', 'id="7"').replace('id="9"', 'id="7"')
        content = pack(parts)
        first, second, _ = (each.id for each in charts_in(content))
        for each in (first, second):
            content = apply(content, RemoveChart(1, each))
        self.assertEqual([each.series[0].kind for each in charts_in(content)], ["line"])
