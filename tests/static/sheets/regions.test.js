// Conversions between strings and numbers. Those that Excel does by the user's region are uncertain.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Calculator } from "../../../static/js/sheets/engine/calculator.js";
import { library } from "../../../static/js/sheets/grid/library.js";
import { check, uncertain } from "./formula-case.js";

test("a string with a separator or a currency is an uncertain number", () => check({
  'VALUE("1.234")': uncertain(1.234),
  '"1,500"*2': uncertain(3000),
  '-"12.5%"': uncertain(-0.125),
  'ROUND("$5",0)': uncertain(5),
  'SUM("1.5",1)': uncertain(2.5),
  'COUNT("1,5")': uncertain(0),
  'NUMBERVALUE("1.234")': uncertain(1.234),
  'NUMBERVALUE("1,234",".")': uncertain(1234),
}));

test("so is a string that only another region reads", () => {
  const texts = ["1,5", "1.234,50 €", "1 234", "1'234", "5 EUR", "CHF 5", "3.2.26", "5. März 2026", "5 janv. 2026", "5 de marzo de 2026", "10:00:01,5"];
  check(Object.fromEntries(texts.map((text) => [`IFERROR(VALUE("${text}"),0)`, uncertain(0)])));
});

test("a date is certain only in ISO 8601", () => check({
  'DATEVALUE("2026-02-03")': 46056,
  'DATEVALUE("13/2/2026")': uncertain(46066),
  'DATEVALUE("3.2.2026")': uncertain(46056),
  'DAY("Feb 3, 2026")': uncertain(3),
  '"2026-02-03 12:00"+0': 46056.5,
  'TIMEVALUE("6:00 PM")': 0.75,
}));

test("what all regions read alike is certain", () => check({
  'VALUE(" -12 ")': -12,
  '"5%"*100': 5,
  '"1e3"+0': 1000,
  'NUMBERVALUE("1.234,5",",",".")': 1234.5,
  'IFERROR(VALUE("Room 1.2"),0)': 0,
  'IFERROR(VALUE("n/a"),0)': 0,
}));

test("a number is an uncertain string if it gets a separator, a currency or a name", () => check({
  '"Total: "&1.5': uncertain("Total: 1.5"),
  '">"&1.5': uncertain(">1.5"),
  'TEXTJOIN(" ",TRUE,1,2.5)': uncertain("1 2.5"),
  'TEXT(1.5,"0.00")': uncertain("1.50"),
  'TEXT(1234,"#,##0")': uncertain("1,234"),
  'TEXT(1.5,"General")': uncertain("1.5"),
  'TEXT(46056,"mmm d")': uncertain("Feb 3"),
  'TEXT(46056,"dddd")': uncertain("Tuesday"),
  "DOLLAR(5,0)": uncertain("$5"),
  "FIXED(1.5)": uncertain("1.50"),
  '"No. "&15': "No. 15",
  "LEN(1.5)": 3,
  'TEXT(7,"000")': "007",
  'TEXT(0.5,"0%")': "50%",
  'TEXT(46056,"DD.MM.YYYY")': "03.02.2026",
}));

test("a criterion is uncertain if it or its cells have such a string", () => {
  for (const height of [3, 60]) {
    const cells = [[null, 1.5, "1.500", "a"], [null, 20, 1500, 1500]];
    check({
      [`COUNTIF(B1:B${height},">1.234")`]: uncertain(2),
      [`COUNTIF(B1:B${height},">"&1.6)`]: 1,
      [`COUNTIF(B1:B${height},">"&1.6)+COUNTIF(B1:B${height},">"&1.6)`]: 2,
      [`COUNTIF(B1:B${height},">2")`]: 1,
      [`COUNTIF(C1:C${height},1500)`]: uncertain(1),
      [`COUNTIF(C2:C${height},1500)`]: 1,
      [`COUNTIF(D1:D${height},1500)`]: 1,
    }, { cells });
  }
  check({ "DCOUNT(B1:B3,1,C1:C2)": uncertain(1) }, { cells: [[null, "x", "x"], [null, "1.500", 1500], [null, 1500]] });
});

test("a rule still applies if it only looks at the digits of a number", () => {
  const calculator = new Calculator(library);
  calculator.calculateAll({ kind: "xlsx", styles: [{}], sheets: [{ id: 1, name: "Data", cells: [[1.5]] }] });
  assert.equal(calculator.evaluate("LEN(TRIM(A1))=0", [1, 0, 0]).at(0, 0), false);
});

test("a binary search in cells that are not sorted is uncertain", () => check({
  "XMATCH(2,{1,2,3},0,2)": 2,
  "XMATCH(2,{3,2,1},0,-2)": 2,
  "XMATCH(2,{3,2,1,5},0,2)*0": uncertain("#N/A"),
}));
