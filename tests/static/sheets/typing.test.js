// What typed and pasted texts mean.

import assert from "node:assert/strict";
import { test } from "node:test";
import { arePercentages, pasteReader } from "../../../static/js/sheets/grid/clipboard.js";
import { suggestedFormat } from "../../../static/js/sheets/grid/formula-formats.js";
import { isIgnoredText } from "../../../static/js/sheets/grid/uncounted.js";
import { Notation, SHORT_DATE, SHORT_DATE_TIME, looksLikeNumber } from "../../../static/js/sheets/grid/notation.js";
import { copyFormula } from "../../../static/js/sheets/references.js";
import { open } from "./grid-case.js";

const MARCH_5 = 46086;
const THIS_MARCH_5 = new Notation("en").parse(`${new Date().getFullYear()}-03-05`).value;
const EUROS = '#,##0.00" €"';

test("amounts and dates are read as in the region", () => {
  const cases = {
    "en-US": {
      "(12.50)": -12.5, "$-3.00": -3, "($3.00)": -3, "$ (1,200)": -1200, "12.50-": -12.5, "USD 5": 5, "(5%)": -0.05, "1 1/2": 1.5,
      "Mar 5, 2026": MARCH_5, "March 5th 2026": MARCH_5, "5-Mar-26": MARCH_5, "Mar 5, 2026 6:00 pm": MARCH_5 + 0.75, "Mar 2026": MARCH_5 - 4,
      "3/5": THIS_MARCH_5, "Mar 5": THIS_MARCH_5,
    },
    "en-GB": { "5/3": THIS_MARCH_5, "5 Mar 2026": MARCH_5, "–£3": -3 },
    "de-DE": { "-12,50 EUR": -12.5, "1.200,00- €": -1200, "12,50 €-": -12.5, "5. März 2026": MARCH_5, "05. Mrz 26": MARCH_5, "5.3.": THIS_MARCH_5 },
    "fr-FR": { "(1 234,50 €)": -1234.5, "1er mars 2026": MARCH_5 - 4, "5 févr. 2026": MARCH_5 - 28, "5/3": THIS_MARCH_5 },
    "es-ES": { "5 de marzo de 2026": MARCH_5, "5-ene-26": MARCH_5 - 59 },
    "zh-CN": { "3月5日": THIS_MARCH_5, "3/5": THIS_MARCH_5, "2026年3月": MARCH_5 - 4, "12.5元": 12.5, "（￥3）": -3 },
  };
  for (const [region, values] of Object.entries(cases)) {
    const notation = new Notation(region);
    for (const [text, expected] of Object.entries(values)) {
      assert.equal(notation.parse(text).value, expected, `${text} in ${region}`);
    }
  }
});

test("what is ambiguous stays a text, and looks like a number", () => {
  const cases = { "en-US": ["2-", "1-2", "13/5", "3/2026", "12,50 €", "(-5)", "(5", "- 2", "(030)"], "de-DE": ["12,-", "3.5", "12.50 EUR", "30.2."] };
  for (const [region, texts] of Object.entries(cases)) {
    const notation = new Notation(region);
    assert.deepEqual(texts.filter((text) => notation.parse(text).value !== text || !looksLikeNumber(text, notation)), []);
  }
  const english = new Notation("en-US");
  const words = ["MAR15", "Mar-26", "1 CUP", "5 Marks", "Feb 30, 2026", "Item 9", "-"];
  assert.deepEqual(words.filter((text) => english.parse(text).value !== text || looksLikeNumber(text, english)), []);
});

test("the format of a cell tells what a number means, but changes no currency", () => {
  const notation = new Notation("en-US");
  for (const [text, format, expected] of [
    ["7", "0%", { value: 0.07 }],
    ["0.5", "0.0%", { value: 0.005 }],
    ["(7)", "0%", { value: -0.07 }],
    ["7%", "0%", { value: 0.07 }],
    ["7", '0"%"', { value: 7 }],
    ["$7", "0%", { value: 7, format: '"$"#,##0' }],
    ["3/5", "0.00", { value: 0.6 }],
    ["7 EUR", "0.00 [$€-407]", { value: 7 }],
    ["$7", "0.00 [$€-407]", { value: 7, format: '"$"#,##0' }],
  ]) {
    assert.deepEqual(notation.parse(text, format), expected, `${text} in ${format}`);
  }
});

test("pasted numbers are percentages unless all are fractions", (t) => {
  const { view } = open(t, [[{ s: 1 }, { s: 1 }]], { styles: [{}, { format: "0%" }] });
  const pasted = (...texts) => arePercentages(view, 1, texts.map((text, column) => [0, column, text]));
  assert.deepEqual([pasted("19", "0,5"), pasted("0,19", "1", "500"), pasted("0,19", "150%")], [true, false, false]);
});

test("a pasted date gets no year that another spreadsheet has hidden", () => {
  const values = (html) => ["(12.50)", "5-Mar-26", "5-Mar"].map((text) => pasteReader(new Notation("en-US"), html, [])({ text }).value);
  assert.deepEqual(values('table {mso-displayed-decimal-separator:"\\.";}'), [-12.5, MARCH_5, "5-Mar"]);
  assert.deepEqual(values(""), [-12.5, MARCH_5, THIS_MARCH_5]);
});

test("a calculation can begin with a sign, and a phone number or a list is none", (t) => {
  const grid = open(t, []);
  const typed = (text) => grid.type(9, 9, text)[0].cells[0][2];
  for (const [text, f] of Object.entries({ "+12,5+7": "12.5+7", "-1.200 + 7": "-1200 + 7", "+a1*(1+19%)": "A1*(1+19%)", "-summe(a1:a2)": "-SUM(A1:A2)" })) {
    assert.deepEqual(typed(text), { f });
    assert.equal(typed(grid.view.notation.toText(text)), text);
  }
  for (const text of ["+49-30-123456", "+49 (30) 12", "+12.5+7", "- A1", "-ish", "-note(1)", "+1+", "+(1+2", "+"]) {
    assert.equal(typed(text), text);
  }
});

test("open ranges are stored with the end of the sheet, and can be copied", (t) => {
  const grid = open(t, [], { names: [{ name: "End", formula: "One!$A$9" }] });
  const typed = (text) => grid.type(0, 0, `=${text}`)[0].cells[0][2].f;
  assert.equal(typed("sum(c2:c)"), "SUM(C2:C$1048576)");
  assert.equal(typed("SUM(One!$B$2:$D;B2:2)"), "SUM(One!$B$2:$D$1048576,B2:$XFD2)");
  assert.equal(copyFormula(typed("SUM(C2:C)"), 1, 1), "SUM(D3:D$1048576)");
  for (const formula of ['"C2:C"', "SUM(C2:C30,C:C,2:2,C2:$C$9)", "SUM(B2:IF(B1,B3,B4))", "SUM(B2:End)", "SUM(B2:One!B3)"]) {
    assert.equal(typed(formula), formula);
  }
});

test("a formula has the format that its operands suggest", () => {
  const formats = ["", SHORT_DATE, EUROS, "0%", "h:mm", '"$"#,##0', "0"];
  const row = formats.map((_, s) => ({ v: 1, s }));
  const workbook = {
    styles: formats.map((format) => ({ format })),
    sheets: [{ id: 1, name: "It's", cells: [formats.map(() => "Heading"), row, row] }],
    names: [{ name: "Due", formula: "'It''s'!$B$2" }],
    tables: [{ name: "Costs", sheet: 1, range: [0, 1, 2, 2], columns: ["Day", "Net"] }],
  };
  const cases = {
    [SHORT_DATE]: ["B2+30", "30+Due", "B2-A2", "MAX(B:B)", 'IF(B2="","",B2+7*A2)', "DATE(YEAR(B2),1,1)", "B2+(B3-B2)/2"],
    [SHORT_DATE_TIME]: ["B2+E2", "NOW()", "EPOCHTODATE(1)", "TO_DATE(1)"],
    [EUROS]: ["SUM(C1:C$1048576)", "-C2*(1+D2)", "ROUND(C2/3,2)", "E2*24*C2", 'SUMIF(B:B,">1",C:C)', "SUM(Costs[Net])", "VLOOKUP(1,A:C,3,FALSE)", "SUBTOTAL(109,C:C)"],
    '"$"#,##0.00': ["F2*D2"],
    "[h]:mm": ["SUM(E2:E3)"],
    "0%": ["1-D2"],
    "": ["B3-B2", "TODAY()-B2", "YEAR(B2)", "B2>=B3", 'B2&""', "C2/C3", "C2+F2", "COUNT(C:C)", "SUBTOTAL(2,C:C)", "A2*D2", "G2+0.5", "E2*24", "SUM(", "SUMIF()", "INDEX()", "Nowhere!B2"],
  };
  for (const [format, formulas] of Object.entries(cases)) {
    formulas.forEach((formula) => assert.equal(suggestedFormat(workbook, 1, formula), format, formula));
  }
});

test("a typed formula gets a format only if its cell has none", (t) => {
  const grid = open(t, [[{ v: MARCH_5, s: 1 }, { s: 2 }]], { styles: [{}, { format: SHORT_DATE }, { format: "0" }] });
  const formats = [1, 2].map((column) => grid.type(0, column, "=A1+30").find(({ op }) => op === "style")?.style.format);
  assert.deepEqual(formats, [undefined, SHORT_DATE]);
});

test("a text is marked if it looks like a number and a sum leaves it out", (t) => {
  const grid = open(t, [["Price"], ["12.50", "12.50"], ["5. März 2026"], [3]]);
  const marked = () => [[0, 0], [1, 0], [2, 0], [3, 0], [1, 1]].map((cell) => isIgnoredText(grid.view, grid.view.worksheet(1), ...cell));
  assert.deepEqual(marked(), [false, false, false, false, false]);
  grid.type(0, 2, "=SUM(A1:A)");
  assert.deepEqual(marked(), [false, true, true, false, false]);
});
