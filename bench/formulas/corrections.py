"""Why a result differs from that of an earlier release, where LibreOffice does not confirm ours.

A reason covers only the calls and results in `pinned.txt`.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

# A name in `engines.RELEASES`, "marked" for an uncertain result, or "cells" if literals give another result.
Kind = str


class Correction(NamedTuple):
    reason: str
    kinds: set[Kind]
    pattern: str  # of the start of `Call.label`, without the brackets around single cells


_SERVER: Final = {"0.6 server"}
_PAGE: Final = {"0.6 page"}
_UNIVER: Final = {"0.6 page", "0.7"}
_BOTH: Final = _SERVER | _PAGE
_ALL: Final = _SERVER | _UNIVER
_MARKED: Final = {"marked"}
_ZERO: Final = r"(0|\[\])"
_SINGLE_CELL: Final = re.compile(r'(?<=[(,])\[((?:"[^"]*")+|[^],"]+)\]')

# fmt: off
CORRECTIONS: Final = [Correction(*each) for each in (
    # Marks
    ("A date without a year depends on the clock and the region", _MARKED,
     r'(DATE)?VALUE\("(5-Jul|12/25|Jul 5)"'),
    ("No specification says what these accept", _MARKED, r"IS(DATE|EMAIL|URL)\("),
    ("We have no results of Excel to check these with", _MARKED, r"(FILTERXML|GROUPBY)\("),
    ("Programs read these formats differently", _MARKED | _BOTH, r'TEXT\(.*"(#-\?/\?|00/00|\[h\]:mm h)"'),
    ("A date without a day may be no date", _MARKED, r'(DATE)?VALUE\("(2026-03|3/2026)"'),
    ("Programs disagree about an empty argument", _MARKED | _ALL,
     r"(PROB|TEXTSPLIT|HYPERLINK|EXPAND|WRAP\w+|INDIRECT)\(.*,\)$|(INDIRECT|\w+\.INTL)\(.*,\[\]"),
    ("Programs disagree about impossible amounts", _MARKED | _SERVER,
     rf"RRI\(.*,-1|SYD\(\d+,-1,|VDB\({_ZERO},"),
    ("Programs disagree about the sign after a condition", _MARKED | _SERVER, r'TEXT\(-.*"\[>100\]'),
    ("Programs disagree about a group that does not exist", _MARKED | _SERVER, r'REGEXREPLACE\(.*\[\],"\$2'),
    ("Other programs have an error, and Excel's result is unknown", _MARKED,
     r"INDEX\(A1:B4,\d\)|Z\.?TEST\(D4,|BETA\.DIST\([01],|TEXT(AFTER|BEFORE)\(.*,1,-1,0,"),
    ("Programs disagree about an empty number", _MARKED, r"(GCD|LCM)\((12,\)|\[\],)"),
    ("The region decides what a separator in a text means", _MARKED, r'.*"[-<>=]*\d*[.,]\d*"'),
    ("The region decides how dates and amounts are read", _MARKED, r'(DATE|TIME)?VALUE\(\[?"'),
    ("The region decides how a number becomes a text", _MARKED,
     r"(FIXED|DOLLAR|TEXT)\(|.*[(,]12\.5[,)]|(CONCAT|TEXTJOIN|\w+TOTEXT)\(.*A1:B[23]"),

    # Mathematics decides.
    ("A standard deviation is not negative", _SERVER, r"Z\.?TEST\(.*,-1\)"),
    ("Quantiles lost digits near 0 and 1", _ALL, r"[FT]\.?INV(\.2T)?\((0\.999999|1E-14),"),
    ("Rounding errors grew with 10,000 periods", _ALL, r"CUMPRINC\(0.0075,10000,"),
    ("The search for a rate stopped too early", _UNIVER,
     r"RATE\(6000,|IRR\(\{-100,110\},2|YIELD\(\d+,43054,[\d.]+,170,"),
    ("Integers of 64 bits overflowed", _SERVER, r"BITLSHIFT\(1099511627777,33|FIXED\([^,]+,20"),
    ("A pole gave a text such as NaN", _SERVER, rf"IM(COT|CSCH?|LN|LOG\d+)\({_ZERO}"),
    ("February 1900 had 28 days, as in the page of 0.6", {"0.7"}, rf"EOMONTH\({_ZERO},1\)"),
    ("Three units were rounded, and Picapt is a point", _PAGE,
     r'CONVERT\([^,]+,"(grain|bushel|hweight|Picapt)"'),

    # Results that Excel has stored decide.
    ("A complex number without an imaginary part is a text too", _UNIVER,
     r'IM\w+\((-?\d|\[\]|"-?2?i")[,)]|IMPRODUCT\("3\+4i",(\[\])?\)|COMPLEX\(1E-20,0'),
    ("The Bessel functions have the seven correct digits of Excel", _SERVER, r"BESSEL[IJY]\("),
    ("Interest accrues by the days of its basis", _UNIVER, r"ACCRINT\((39141,|\d+,\d+,39900,)"),
    ("Bonds count the end of February as Excel does", _UNIVER,
     r"(ACCRINTM|INTRATE|PRICEDISC|RECEIVED)\((39141|39507),40268,"),
    ("The year's length is that between issue and settlement", _UNIVER, r"(PRICE|YIELD)MAT\(.*,1\)"),
    ("A long first period earns all its interest", _UNIVER, r"ODDF\w+\(\d+,\d+,39400,"),
    ("An odd last period is measured in actual days", _UNIVER, r"ODDL\w+\(.*,[124],[23]\)"),
    ("The name of a workbook needs no quotes", _ALL, r"ADDRESS\(.*Book1"),
    ("The modes for the end in TEXTAFTER are 0 and 1", _ALL, r'TEXT(AFTER|BEFORE)\(.*,1,0,-1,"none"'),
    ("SYD has no period before the first", _PAGE, rf"SYD\(.*,(-1|{_ZERO})\)"),
    ("0 to the power of 0 is an error", _ALL, rf"(SERIESSUM|IMPOWER)\({_ZERO},0"),
    ("MODE refuses a text that is given directly", _ALL, r'MODE(\.SNGL)?\(.*,"3"'),
    ("An empty range has no variance", _PAGE, r"(STDEV|VAR)[.\w]*\(G1:G8\)"),
    ("QUARTILE.EXC has no quartile 0", _PAGE, r"AGGREGATE\(19,.*,0\.5\)"),
    ("CUMPRINC has no period after the last", _PAGE, r"CUMPRINC\([\d.]+,360,.*,6000,"),
    ("CHAR ends at 255", _PAGE, r"CHAR\(\d{4}"),
    ("Rows and columns count from 1", _PAGE, rf"ADDRESS\((2,)?(-1|{_ZERO}),"),

    # The documented behaviour of Excel decides.
    ("MATCH with -1 finds nothing in ascending cells", _ALL, r"MATCH\(5,D1:D8,-1"),
    ("SKEW.P needs three numbers", _SERVER, r"SKEW\.P\(D4,3\)"),
    ("Paired arrays have the same size", _BOTH, r"T\.?TEST\(A1:A7,.*,1\)|SUMPRODUCT\(A1:A8,\)"),
    ("A basis is between 0 and 4", _SERVER, r"(COUP\w+|M?DURATION|PRICE|YIELD|ODD\w+)\(.*,-1\)"),
    ("INDIRECT reads R1C1 only if it is asked to", _PAGE, r'INDIRECT\("R2C4'),
    ("An omitted argument has its default", _BOTH,
     r"(ISBETWEEN|ADDRESS|TRIMRANGE|GROUPBY|(CEILING|FLOOR|ISO)\.\w+)\(.*,[,)]"),
    ("The last of February counts as day 30 in the basis 0", _BOTH, r"YEARFRAC\(.*(45716|46081)"),
    ("YIELD is the inverse of PRICE, also in the last period", _UNIVER, r"YIELD\(\d+,39583,"),
    ("A text that is given directly counts as a number", _SERVER,
     r'(SUMSQ|AVEDEV|DEVSQ|NPV|(STDEV|VAR)[.\w]*)\(.*,"3"\)'),
    ("A pair with a text or an empty cell is left out", _SERVER, r"SUMXMY2\(.*C1:C8"),
    ("Dates are between 1900 and 9999", _BOTH, rf'DATE\(9999,|COUP\w+\(-1,|COUPPCD\({_ZERO},|TEXT\(-1,"yyyy'),
    ("These functions return texts", _ALL, r"(PROPER|CLEAN|ASC|TEXT)\(TRUE"),
    ("VALUETOTEXT returns a text, with quotes only in its strict mode", _PAGE, r"VALUETOTEXT\("),
    ("The modes of VALUETOTEXT and ARRAYTOTEXT are 0 and 1", _UNIVER, r"\w+TOTEXT\(.*,(2|-1)\)"),
    ("The strict mode of ARRAYTOTEXT has braces", _SERVER, r"ARRAYTOTEXT\([^:]*,1\)"),
    ("An emoji has the length 2", _SERVER, r'LEN\("😀'),
    ("CHAR and CODE use Windows-1252", _PAGE, r'CHAR\(128|CODE\("[^ -ÿ]'),
    ("The end of the text counts as exactly one delimiter", _BOTH,
     r'TEXT(AFTER|BEFORE)\(.*,[23],[01],1,"none"'),
    ("Each percent sign multiplies, and a comma before the point divides", _PAGE, r'TEXT\(.*(%%|0,\.0)'),
    ("REGEXEXTRACT returns the whole match by default", _ALL | _MARKED, r'REGEXEXTRACT\(.*\)"\)'),
    ("$0 is the whole match", _UNIVER, r"REGEXREPLACE\(.*\$0"),
    ("A text is no truth value, and equals no number", _BOTH,
     r'NOT\("\d*"|SWITCH\(.*"3"|(X?MATCH|[HV]?LOOKUP)\("[x25]",'),
    ("Mode 3 of XLOOKUP takes a regular expression", _PAGE, r'XLOOKUP\(.*"none",3'),
    ("These modes and places do not exist", _PAGE,
     r"XLOOKUP\(.*,0,0\)|XMATCH\(.*,2,2\)|SORT\(3,2,|GROUPBY\(.*SUM,-1,"),
    ("A LAMBDA has to be called", _PAGE, r"LAMBDA\("),
    ("OFFSET drops fractions", _PAGE, r"OFFSET\([\w:]+,1\.9,"),
    ("CELL measures a width in characters", _PAGE, r'CELL\("width"'),
    ("GROUPBY shows headers, and totals at the top, if it is asked to", _PAGE,
     r"GROUPBY\(.*[MF)],([23],|.,-1,)"),
    ("An array in the place of one value gives a result for each element", _BOTH,
     r"(T|TEXTSPLIT|EXPAND|WRAP\w+|REDUCE|MAKEARRAY|XLOOKUP|GROUPBY)\(.*\[(.+),\2\]"),
    ("A negative sort order descends", _PAGE, r"GROUPBY\(.*,-2,"),
    ("An empty delimiter matches at once", _SERVER, r'TEXT(AFTER|BEFORE)\("[^"]*","",'),
    ("A negative fraction is not blank", _SERVER, r'TEXT\(-0.256,"# \?\?/'),

    # Excel's result is unknown, so that of 0.7 stays.
    ("An empty argument in a list is 0, as in LibreOffice", _BOTH,
     r"(AVE\w+|COUNTA?|DEVSQ|KURT|SKEW(\.P)?|AND)\((A1:A8|TRUE),\)"),
    ("The engines of 0.6 disagreed about an empty cell", _BOTH, r"(TEXTSPLIT|ADDRESS|L\w+EST)\(.*\[\]"),
    ("The engines of 0.6 disagreed about an array of options", _SERVER, r"L\w+EST\(.*\[TRUE,TRUE\]"),
)]
# fmt: on


def reason_for(kind: Kind, label: str) -> str:
    """Return why a finding is expected, or ""."""
    call = _SINGLE_CELL.sub(r"\1", label)
    return next(
        (x.reason for x in CORRECTIONS if kind in x.kinds and re.match(x.pattern, call)), ""
    )
