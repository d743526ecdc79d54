// Formulas and the results that Excel has for them.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Calculator } from "../../../static/js/sheets/engine/calculator.js";
import { library } from "../../../static/js/sheets/grid/library.js";

const MARKED = Symbol("not calculated");
const ROWS = [["Name", "Paid", "Due"], ["Ann", true, 10], ["Anna", false, 20], ["007", true, 40], ["Bo", null, "12"]];

/** The formula is in row 3. */
function resultOf(cell, workbook) {
  const calculator = new Calculator(library);
  const cells = ROWS.map((row, index) => (index === 2 ? [...row, null, cell] : row));
  calculator.calculateAll({ kind: "xlsx", styles: [{}], sheets: [{ id: 1, name: "Data", cells }], ...workbook });
  const { value, formula } = calculator.resultAt(1, 2, 4);
  if (formula.problem) {
    return MARKED;
  }
  const shown = typeof value === "number" ? Number(value.toPrecision(9)) : (value.code ?? value);
  return formula.isUncertain ? `uncertain ${shown}` : shown;
}

function check(cases, cell = {}, workbook = {}) {
  assert.deepEqual(Object.fromEntries(Object.keys(cases).map((f) => [f, resultOf({ ...cell, f }, workbook)])), cases);
}

test("texts stay texts", () => check({
  'INDEX(TEXTSPLIT("1,007",","),2)': "007",
  'TEXTJOIN("|",0,VSTACK(A4,C5),TAKE(A1:A4,-1),TOCOL(A4:B5,1))': "007|12|007|007|TRUE|Bo",
  "VALUETOTEXT(123)": "123",
  "AVERAGEA(B2:C5)": 10.2857143,
  "NPV(1,C2:C5)": 15,
  "HARMEAN(C2:C5)": 17.1428571,
  'F.TEST({1,2,TRUE,"13"},{7,4,3,1})': 0.408618645,
  'MIRR({-5,"x",4},0.1,0.2)': -0.2,
  'IRR({"Flow",-100,110})': 0.1,
  "CORREL(C:C,C:C)": 1,
  "PERCENTRANK(C:C,20)": 0.5,
  "TRIMMEAN(C:C,0)": 23.3333333,
  "QUARTILE.EXC(C:C,2)": 20,
  "MMULT(C5,2)": "#VALUE!",
}));

test("database functions", () => check({
  'DSUM(A1:C5,"Due",{"Paid";TRUE})': 50,
  'DSUM(A1:C5,3,{"name";"Ann"})': 30,
  'DGET(A1:C5,3,{"Paid";TRUE})': "#NUM!",
}));

test("dates", () => check({
  "DAYS360(45351,45716)": 358,
  "YEARFRAC(44988,45350,1)": 0.991780822,
  "YEARFRAC(45658,45351,1)": 0.838797814,
  "DAYS(46000.999999,45992.000001)": 8,
  'INT(" 2024-01-10 ")': "#VALUE!",
  'TEXT(2958466,"m/d/y")': "#VALUE!",
}));

test("a duration can be negative in a workbook that counts from 1904", () => check({ 'TEXT(-0.25,"[h]:mm")': "-6:00" }, {}, { date1904: true }));

test("texts and searches", () => check({
  'TEXT(B5,"")': "",
  'TEXT(TRUE,";;;\\h\\i")': "hi",
  "DOLLAR(-1234.567)&DOLLAR(1)": "uncertain ($1,234.57)$1.00",
  'SEARCH("~d","My dear")': 4,
  'TEXTAFTER("1-2-3","-",-1.6)': "2-3",
  '"Øre"<"Paul"': true,
  "XMATCH(2,{3,2,2,1},0,-2)": 3,
  'XMATCH("A.n",A1:A5,3)': 2,
  'SEARCH("a?*c",REPT("b",32000)&"abbc")': 32001,
  'SEARCHB("?E","中文de")': 5,
  "RANK(20,(C2,C3,C4))": 2,
}));

test("numbers", () => check({
  "BITXOR(2^48-1,1)=2^48-2": true,
  "DOLLARDE(0.1,3)": 0.333333333,
  "DEC2BIN(B5)": "0",
  'NORM.S.DIST(0,"TRUE")': 0.5,
  "ROMAN(99,TRUE)": "XCIX",
  "INDEX(LINEST({3;5;7},{1;2;3},,TRUE),1,1)": 2,
  'CONCAT(FREQUENCY(C2:C5,{20,10}))': "111",
  'CONVERT(68,"F","C")': 20,
  "CUMPRINC(0.1,2,8000,1,10,1)": "#NUM!",
  "SYD(290,2,5,0)": "#NUM!",
  "1E999": "#NUM!",
}));

test("what we would get wrong, or never finish, is marked", () => check({
  'TEXT(1,"0|e+|0")': MARKED,
  "1-(-4,3)": MARKED,
  "SUM(MAKEARRAY(999,999,LAMBDA(r,c,ROWS(SEQUENCE(999,999)))))": MARKED,
  "BESSELK(1,1E15)": MARKED,
}));

test("what Excel may calculate otherwise is uncertain", () => check({
  'COUNTIF(C:C,"<2/3/2026")': "uncertain 3",
  'SUMIF(C:C,">12,5")': "uncertain 0",
  'SUMIF(C:C,"<1,200")': "uncertain 70",
  'TEXT(12.5,"0,00")': "uncertain 013",
  'TEXT(46056,"TT.MM.JJJJ")': "uncertain TT.02.JJJJ",
  'TEXT(1200,"0,000")': "uncertain 1,200",
  '"2/3/2026"+1': "uncertain 46057",
  '"13/2/2026"+1': "uncertain 46067",
}));

test("the functions of the Analysis ToolPak take no truth values", () => check({
  "EOMONTH(46000,B2)": "#VALUE!",
  "DEC2BIN(TRUE)": "#VALUE!",
  "ROUND(1.25,TRUE)": 1.3,
}));

test("a range loses its empty ends", () => check({
  "ROWS(TRIMRANGE(A:C))&COLUMNS(TRIMRANGE(B4:D9))&ROWS(TRIMRANGE(B4:B9,1))": "526",
}));

test("a formula from a file that is no array formula takes the cell in its own row", () => check({
  "COMBIN(C2:C4,1)": 20,
  "IF(TRUE,CEILING.PRECISE(C:C,3))": 21,
  "C2:C4+SUMPRODUCT(C2:C4*2)": 160,
}, { single: true }));

test("the functions that Google Sheets and other programs add are calculated", () => check({
  'TEXTJOIN("|",0,FLATTEN(A4:B5,C2))': "007|TRUE|Bo||10",
  'TEXTJOIN("|",0,ARRAY_CONSTRAIN(A2:C5,1,9))': "Ann|TRUE|10",
  "ROWS(FLATTEN(A:A,B:B,C:C))": MARKED,
  'ROWS(FLATTEN(C2,A:B))&" "&COUNTA(FLATTEN(C2,A:B))&" "&INDEX(FLATTEN(C2,A:B),8)': "2097153 10 007",
  'SUM(FLATTEN(--(C:C="")))': 1048571,
  "ARRAY_CONSTRAIN(A2:C5,-1,1)": "#NUM!",
  "AVERAGE.WEIGHTED(C2:C4,{1;1;2})": 27.5,
  "ROUND(MARGINOFERROR({8,4,3,6},0.95),3)": 3.528,
  "ISBETWEEN(C3,10,20)&ISBETWEEN(C3,10,20,TRUE,FALSE)": "TRUEFALSE",
  "ISBETWEEN(10,10,20,,TRUE)": true,
  'ISEMAIL("ann@example.org")&ISEMAIL(A2)&ISURL("https://example.org/a")&ISURL(A2)': "uncertain TRUEFALSETRUEFALSE",
  "EPOCHTODATE(129600)": 25570.5,
  "TO_DATE(46000)": 46000,
  "ROUNDBANK(2.5,0)&ROUNDBANK(3.5,0)&ROUNDBANK(-2.5,0)&ROUNDBANK(2.51,0)&ROUNDBANK(250,-2)": "24-23200",
  "ROUNDBANK(1234567.015,2)": 1234567.02,
  "ROUNDBANK(600000.065,2)": 600000.06,
  'EUROCONVERT(100,"DEM","EUR")': 51.13,
  "NUMBERSTRING(123,3)": "一二三",
  'ROUND(IMREAL(IMLOG("8",2))+IMREAL(IMTANH("1"))*IMREAL(IMCOTH("1")),6)': 4,
}));

test("CELL tells the place and content of a cell, but nothing about its format or file", () => check({
  'CELL("address",INDEX(C:C,4))&CELL("ROW",B4:C5)&CELL("col",B4:C5)': "$C$442",
  'CELL("contents",A4:C5)': "007",
  'CELL("type",A2)&CELL("type",B5)&CELL("type",C2)': "lbv",
  'CELL("row",E3)': 3,
  'IFERROR(CELL("filename",A1),"")': MARKED,
  'CELL("row")': MARKED,
}));

test("GROUPBY has a row for each group", () => {
  const cases = {
    "B2:B4,C2:C4,SUM": "uncertain FALSE 20 TRUE 50 Total 70",
    "B1:B4,C1:C4,SUM": "uncertain FALSE 20 TRUE 50 Total 70",
    "B1:B4,C1:C4,MAX,3,-1,-2": "uncertain Paid Due Total 40 TRUE 40 FALSE 20",
    "B:B,C:C,LAMBDA(x,SUM(x)/10),1,0,,ISNUMBER(C:C)": "uncertain FALSE 2 TRUE 5",
    '{"b",1;"a",2;"B",1;"a",1},{1,5;2,6;3,7;4,8},SUM': "uncertain a 1 4 8 a 2 2 6 b 1 4 12 Total  10 26",
    "B:B,C:C,SUM": "uncertain FALSE 20 TRUE 50  0 Total 70",
    "B4:B5,{1;2},SUM,0,0": "uncertain TRUE 1  2",
    "B2:B4,C2:C5,SUM": "uncertain #VALUE!",
    "B2:B4,C2:C4,SUM,0,0,3": "uncertain #VALUE!",
    "B2:B4,C2:C4,SUM,,,,C2:C4>99": "uncertain #VALUE!",
    "A2:B4,C2:C4,SUM,0,2": "uncertain 007 TRUE 40 007  40 Ann TRUE 10 Ann  10 Anna FALSE 20 Anna  20 Grand Total  70",
    "A2:B4,C2:C4,SUM,0,0,-3": "uncertain 007 TRUE 40 Anna FALSE 20 Ann TRUE 10",
    "B2:B4,C2:C4,HSTACK(SUM,MAX)": "uncertain  SUM MAX FALSE 20 20 TRUE 50 40 Total 70 40",
    "B2:B4,C2:C4,PERCENTOF": "uncertain FALSE 0.285714285714286 TRUE 0.714285714285714 Total 1",
  };
  check(Object.fromEntries(Object.entries(cases).map(([given, result]) => [`TEXTJOIN(" ",0,GROUPBY(${given}))`, result])));
});

test("operators can be written as functions", () => check({
  "MINUS(PLUS(0.1,0.2),0.3)": 0,
  "SUM(MULTIPLY(C2:C5,2))": 164,
  "DIVIDED(C3,C4)": 0.5,
  "DIVIDED(1,B5)": "#DIV/0!",
  'COMPARE(A2,"ann")&COMPARE(C2,C3)': "TRUEFALSE",
}));

test("a workbook's LAMBDA replaces a function that Excel does not have", () => {
  const lambdas = ["Compare", "IsEmail", "Sum"].map((name) => ({ name, formula: "LAMBDA(a,[b],a*7)" }));
  const names = [...lambdas, { name: "Minus", formula: "Data!$C$2" }];
  check({ "COMPARE(1,2)": 7, "ISEMAIL(2)": 14, "SUM(1,2)": 3, "MINUS(Minus,1)": 9 }, {}, { names });
});

test("it does so also if a formula gives the LAMBDA", () => {
  const formulas = { Mine: "LAMBDA(a,b,a*10+b)", Plus: "Mine", Divided: "LET(k,1,LAMBDA(a,b,a*b*k))", NumberString: "Mine" };
  const names = Object.entries(formulas).map(([name, formula]) => ({ name, formula }));
  check({ "PLUS(1,2)": 12, "DIVIDED(8,2)": 16, "NUMBERSTRING(2,1)": 21 }, {}, { names });
});

test("FLATTEN does not visit the empty end of a column", () => {
  const many = Array(25).fill("SUM(FLATTEN(C:C))").join("+"); // A formula may visit 20 million elements.
  check({ [many]: 25 * 70 });
});

test("a function in the place of a LAMBDA needs the right number of arguments", () => check({
  "SUM(MAP(C2:C3,{1;2},POWER))": 410,
  "SUM(MAP(C2:C3,{1;2},ABS))": MARKED,
  "SUM(MAP(C2:C3,POWER))": MARKED,
  "LET(f,PERCENTOF,GROUPBY(B2:B4,C2:C4,f))": MARKED,
}));

test("FILTERXML finds elements by their name", () => check({
  'TEXTJOIN("|",0,FILTERXML("<t><s>a &amp; b</s><u>x</u><s>c</s></t>","//s"))': "uncertain a & b|c",
  'SUM(FILTERXML("<t><s>1</s><s>2.5</s></t>","//s/text()"))': "uncertain 3.5",
  'FILTERXML("<t/>","//s")': "uncertain #VALUE!",
  'IFERROR(FILTERXML("<t><s>a</s></t>","//s[1]"),"")': "uncertain a",
  "FILTERXML(\"<t><s id='1'>a</s><s>b</s></t>\",\"//s\")": "uncertain a",
  'FILTERXML("<t><s><![CDATA[a]]></s></t>","//s")': "uncertain a",
  'FILTERXML("<t><s>&#228;</s></t>","//s")': "uncertain ä",
}));

test("ISDATE reads texts, and a number without a format is no date", () => check({
  'ISDATE("2026-03-02")&ISDATE(A2)&ISDATE(B5)': "uncertain TRUEFALSEFALSE",
  "ISDATE(C2)": false,
}));

test("large counts, far tails and special functions have the results of mpmath", () => check({
  "BINOM.DIST(5100,10000,0.5,TRUE)": 0.9777871,
  "POISSON.DIST(6000,6000,TRUE)": 0.503433475,
  "HYPGEOM.DIST(65,200,6000,20000,TRUE)": 0.803917457,
  "NEGBINOM.DIST(6000,6000,0.5,FALSE)": 0.00364175223,
  "COMBIN(10000,2)": 49995000,
  "PERMUT(10000,2)": 99990000,
  "MULTINOMIAL(200,18)": 9.38800011e+25,
  "GAMMA(-3.75)": 0.267866129,
  "NORM.S.DIST(-10,TRUE)": 7.61985302e-24,
  "NORM.S.INV(1E-14)": -7.65062809,
  "T.INV(1E-14,1)": -3.18309886e+13,
  "CHISQ.INV.RT(1E-14,2)": 64.4723826,
  "F.DIST.RT(1.5,5,6000)": 0.186210421,
  "BESSELJ(6000,1)": -0.00969892582,
  'IMREAL(IMTAN("3+4i"))': -0.000187346205,
}));

test("a cell gives the same result as its value", () => check({
  "WORKDAY.INTL(46030,C3+4)": 46064,
  "WORKDAY.INTL(C4,C2)": 54,
  'NETWORKDAYS.INTL(C2,C4,"0000011",C3)': 22,
  "IRR({-100,110},B2)": 0.1,
  "HEX2BIN(B5,3)": "000",
}));

test("securities and depreciation have the results of Excel", () => check({
  "ACCRINT(42736,43070,42826,0.33,3000,4,2)": 236.5,
  "ACCRINT(43831,44013,44197,0.025,5000,2,1)": 125.686813,
  "ACCRINTM(39539,39614,0.1,1000,3)": 20.5479452,
  "COUPNCD(40602,45351,2)": 40786,
  "ODDFPRICE(43891,47543,43845,44256,0.075,0.05,120,2,1)": 131.556969,
  "ODDLYIELD(39558,39614,39440,0.0375,99.875,100,2)": 0.0451922356,
  "TBILLEQ(14640,15006,0.5)": 0.852296131,
  "AMORLINC(100,28249,37390,10,0,0.1,3)": 90,
  "DB(23,10,4,5,2)": 1.8687314,
  "DDB(100,50,13,0.3,1)": 7.69230769,
}));

test("a rate is found far from its guess", () => check({
  "RATE(6000,-200,8000)": 0.025,
  "XIRR({-100,110},{45658,46023},-0.5)": 0.1,
  "IRR({-100,1})": -0.99,
  "IRR({-1,1,-1})": "#NUM!",
}));

test("a complex number is a text, also without an imaginary part", () => check({
  'IMSUM("1+2i","3+i")': "4+3i",
  "IMSECH(1000)": "0",
  'IMCSC("1+1000i")': "0",
  'IMPRODUCT("i","i")': "-1",
  "COMPLEX(1.2E-45,-1,B5)": "1.2E-45-i",
  'IMSUB("i","j")': "#NUM!",
}));

test("a regression gives a redundant variable no weight", () => check({
  "ARRAYTOTEXT(ROUND(LINEST({3;5;7;9},{1,2;2,4;3,6;4,8}),9))": "0, 2, 1",
}));

test("rare formats", () => check({
  'TEXT(0.6,"h:mm a/p")': "2:24 p",
  'TEXT(0.1,"h A/P")': "2 A",
  'TEXT(-123.45,"#,##0.00%%")': "uncertain -1,234,500.00%%",
  'TEXT(1234.567,"0,.0")': "uncertain 1.2",
  'TEXT(1234.567,"[$€-407]0.00")': "uncertain €1234.57",
  'TEXT(1234.5,"#,##0 ?/?")': "uncertain 1,234 1/2",
  'LEN(TEXT(3,"00/00"))': "uncertain 5",
  'TEXT(1+31/32,"# ??/32")': "1 31/32",
  'TEXT(46056.999999,"yyyy-mm-dd hh:mm")': "2026-02-04 00:00",
  'TEXT(4.5,"#-?/?")': "uncertain 4-1/2",
}));

test("rare notations of dates and numbers", () => check({
  'DATEVALUE("2011-May-22")': "uncertain 40685",
  'MONTH(DATEVALUE("5-Jul"))': "uncertain 7",
  'DAY(VALUE("12/25"))': "uncertain 25",
  'TIMEVALUE("0:00:03.5")*86400': "uncertain 3.5",
  'VALUE("1234,567")': "uncertain 1234567",
  'ARABIC("CMM")': 1900,
}));

test("unusual arguments give the values and errors of Excel", () => check({
  "BINOM.DIST(1E10,1E30,0.3,TRUE)": "#NUM!",
  "PV(-1,20,300)": "#DIV/0!",
  "CORREL({1,#VALUE!},{#N/A,2})": "#N/A",
  "LINEST({1,#N/A})": "#VALUE!",
  "XNPV(TRUE,{-1,2},{1,9})": "#VALUE!",
  'FIXED(1234,0,"true")': "1234",
  'MODE("1",1,#DIV/0!)': "#VALUE!",
  "TYPE(MMULT({1E200;1},1E200))": 16,
  "GCD(D1:D2)": 0,
  "ASC(12.5)": "uncertain 12.5",
  'TEXTAFTER("del","deli",1)': "#VALUE!",
  'TEXTAFTER("a-b","-",1,"0")': "b",
  "INDEX(SORT({#N/A;#DIV/0!}),1)": "#DIV/0!",
  "ROWS(WRAPCOLS(1,2))": 1,
}));

test("INDEX without a column selects the whole row", () => check({
  "INDEX(A1:C5,2)": "uncertain Ann",
  "SUM(INDEX(A1:C5,2))": "uncertain 10",
  "SUM(INDEX(A1:C5,2,))": 10,
  "INDEX(C1:C5,2)": 10,
}));

test("a call has an uncertain value if Excel's result is unknown", () => check({
  "SYD(30000,-1,10,1)": "uncertain 5454.72727",
  "RRI(1,100,-50)": "uncertain -1.5",
  "Z.TEST(C2,9,2)": "uncertain 0.308537539",
  "BETA.DIST(0,0.5,1,FALSE)": "uncertain 0",
  "COUPDAYS(40568,40862,2,TRUE)": "uncertain 181",
  "WORKDAY.INTL(46030,2,D1)": "uncertain 46034",
  "SUM(EXPAND(C2:C3,3,2,))": "uncertain 30",
  "SUM(EXPAND(C2:C3,3,2))": "#N/A",
  'INDIRECT("C2",)': "uncertain 10",
  'INDIRECT("R2C3",)': 10,
  'TEXTAFTER("aXb","x",1,-1)': "uncertain b",
  'REGEXREPLACE("a b","b","$5")': "uncertain a $5",
  'TEXT(-0.256,"[>100]0;0.0")': "uncertain -0.3",
}));

test("the Bessel functions have the digits that Excel stores", () => check({
  "BESSELI(1,1)": 0.565159098,
  "BESSELI(-10,0)": 2815.71666,
  "BESSELI(-10,1)": -2670.98832,
  "BESSELJ(1,0)": 0.765197684,
}));

test("NUMBERVALUE needs no digit before the point", () => check({
  'NUMBERVALUE("-.5")': "uncertain -0.5",
  'NUMBERVALUE(",5",",",".")': 0.5,
}));

test("an incomplete date is an uncertain number, except in criteria", () => check({
  '"5-Jul"+0=DATE(YEAR(TODAY()),7,5)': "uncertain true",
  'MONTH("5-Jul")': "uncertain 7",
  'COUNT("5-Jul")': "uncertain 1",
  'TEXT("5-Jul","mm-dd")': "uncertain 07-05",
  'DATEVALUE("2026-03")': "uncertain 46082",
  '"3/2026"+0': "uncertain 46082",
  '"32-Jul"+0': "uncertain #VALUE!",
  'COUNTIF({"1-2","1/2"},"1-2")': "uncertain 1",
}));

test("a date without a year follows the calculator's clock", () => {
  const calculator = new Calculator(library, () => new Date(2024, 0, 9));
  calculator.calculateAll({ kind: "xlsx", styles: [{}], sheets: [{ id: 1, name: "Data", cells: [[{ f: 'YEAR("29-Feb")' }]] }] });
  const { value, formula } = calculator.resultAt(1, 0, 0);
  assert.equal(value, 2024);
  assert.ok(formula.isVolatile);
});

test("the name of a function is no value", () => check({
  na: "#NAME?",
  "sum+1": "#NAME?",
  "LAMBDA(x,x)": "#CALC!",
  "BYCOL(C2:C4,SUM)": 70,
}));

test("unusual arguments for which Excel has another result are uncertain", () => check({
  "GCD(,5)": "uncertain 5",
  "MROUND(5,)": "uncertain 0",
  "LCM(B5:C5)": "uncertain 12",
  'TEXTAFTER("del","deli",1,1,0,"none")': "uncertain none",
  "XMATCH(D1,C2:C4,1,2)": "uncertain 1",
  "GCD(4,6)+MROUND(5,2)+LCM(C2:C3)": 28,
}));
