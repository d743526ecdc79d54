"""Formulas for the replay: each function with arguments of all kinds. `formulas.js` has the cells."""

import json
import re
import subprocess
from itertools import product
from pathlib import Path

_SCRIPT = Path(__file__).with_suffix(".js")
_NAMES = Path(__file__).parents[2] / "services/sheets/function-names.js"
_OF_CHANCE = {"NOW", "TODAY", "RAND", "RANDARRAY", "RANDBETWEEN"}
_ARGUMENTS = (
    *("", "2", "0.25", "-3.5", "0", '"12"', '"Ann b"', "TRUE", "E4", "E1", "A1:A4", "C1:D4", "1/0"),
    *("A1:B2", "7,2", "0.3,4", "-7.5,2", "E1,E2", "E1,3", '"banana","an"', '"banana",2', "C2,D3"),
    *("A1:A4,2", "A1:A4,0.5", "A1:A4,B1:B4", "3,A1:A4", "5,B1:B4", 'C1:C4,"ann"', "0.1,F1:F4"),
    *("F1:F4,0.1", 'E1,"d mmm yyyy"', "2,3,4", "0.4,5,2", "9,3,1", "E1,E3,1", '"banana",2,3'),
    *('"banana","an","o"', "A1:B4,2,2", "3,A1:B4,2", "3,A1:A4,B1:B4", 'A1:A4,">2",B1:B4'),
    *('B1:B4,A1:A4,">2"', "C1:D4,2,C1:C2", "2,3,0.5,TRUE", "2,5,3,FALSE", "0.05,10,-100,1000"),
    *("1000,100,5,2", "E1,E3,2,1", '"Bo",C1:D4,2,FALSE', "E1,E3,95,100,2", "0.05,2,10,1000,0"),
    *("0.05,10,1000,1,3,0", "E1,E3,0.05,0.06,2,0", "E1,E3,0.05,0.06,100,2,1"),
    "E1,E3,E2,0.05,0.06,100,2,0",
)
_OPERANDS = ("2", "-0.5", '"12"', '"a"', '""', "TRUE", "E4", "A1:A2", '"1/2/2024"', '"5%"', "#N/A")
_OPERATORS = ("+", "/", "^", "&", "=", "<")
_OTHERS = (
    *("LET(x,2,f,LAMBDA(y,x*y),f(4))", "MAP(A1:A4,LAMBDA(x,x*2))", "BYROW(A1:B4,LAMBDA(r,SUM(r)))"),
    *("REDUCE(0,A1:A4,LAMBDA(a,x,a+x))", "SCAN(1,A1:A4,LAMBDA(a,x,a*x))", "SUM(A:A,Data!1:1)"),
    *("SUM(A1:B2 B2:B3)", "SUM((A1,B2))", "SUM(A1:INDEX(A1:A4,3))", 'INDIRECT("B"&2)', "-2^2"),
    *("50%*A2", "0.1+0.2=0.3", "FILTER(A1:B4,B1:B4>4)", "SUMPRODUCT((A1:A4>1)*B1:B4)", "H10", "1+"),
    *('CONVERT(1,"mi","km")', 'DATEDIF(E1,E3,"md")', 'REGEXEXTRACT("a@b.c","@(.+)")', "Other!A1"),
    *('TEXT(1234.5,"#,##0.00 €")', 'TEXT(0.75,"h:mm AM/PM")', 'VALUE("1e3")', 'IMSUM("1+i","2i")'),
    *('COUNTIF(C:C,"a*")', 'XLOOKUP("b*",C1:C4,A1:A4,,2)', "XIRR(F1:F3,E1:E3)", "NOSUCH(1)"),
)


def generate():
    names = set(subprocess.check_output(["node", _NAMES], text=True).split()) - _OF_CHANCE
    calls = (f"{name}({each})" for name in sorted(names) for each in _ARGUMENTS)
    operations = map("".join, product(_OPERANDS, _OPERATORS, _OPERANDS))
    return [*calls, *operations, *_OTHERS]


def calculate(code, formulas):
    """Return the results that the release in the directory `code` has. None means "not calculated"."""
    command = ["node", _SCRIPT, code]
    return json.loads(subprocess.check_output(command, input="\n".join(formulas), text=True))


def is_value(result):
    """Return whether a result has anything but errors. Only then can a workbook depend on it."""
    if isinstance(result, list):
        return any(is_value(each) for row in result[1:] for each in row)
    return result is not None and not re.fullmatch(r"#[A-Z/0]+[!?]?", str(result))
