"""A workbook with measurements, and a chart of each kind for it."""

from msgspec.structs import replace

from penncloud.services.sheets.chart_model import Anchor, Chart, ChartAxis, Series
from penncloud.services.sheets.model import EditChart
from tests.services.sheets.workbooks import apply, read, typed

KINDS = ("column", "bar", "line", "area", "pie", "doughnut", "scatter")
_PALETTE = ["#4472c4", "#ed7d31", "#a5a5a5", "#ffc000", "#5b9bd5", "#70ad47"]
MEASURED = apply(b"", typed(A1="Load", B1="Length", A2=1, B2=2.5, A3=2, B3=4.25, A4=4, B4=8.5))


def chart_of(kind):
    series = Series(kind, "Sheet1!$B$2:$B$4", "Sheet1!$A$2:$A$4", "Sheet1!$B$1", "#4472c4")
    series.has_line, series.has_markers = kind == "line", kind == "scatter"
    chart = Chart(Anchor((1, 3, 4, 5), size=(300, 480)), 7, '"A <b> & ""c"""', legend="bottom")
    if kind in ("pie", "doughnut"):
        series.point_colors, series.labels = [(0, "#ed7d31")], ["percent"]
    else:
        series.trend, series.shows_equation = "linear", True
        chart.category_axis, chart.value_axis = ChartAxis("Sheet1!$A$1"), ChartAxis('"mm"')
    return replace(chart, series=[series], palette=_PALETTE)


def changing_to(chart):
    fields = ("anchor", "title", "legend", "series", "category_axis", "value_axis")
    return EditChart(1, chart.id, **{name: getattr(chart, name) for name in fields})


def charts_in(content, sheet=0):
    return read(content).sheets[sheet].charts
