// Seeded sheets as people lay them out, with the facts that a sort must respect.

import { columnName } from "../../../static/js/sheets/references.js";

/**
 * Return a workbook's sheets and styles, and its `lists`: the rows and columns of each, and the columns with running formulas.
 * Each item has a unique name in the first column of its list.
 */
export function randomTable(draw) {
  const chance = (percent) => draw(100) < percent;
  const [cells, merges, lists, other] = [[], [], [], []];
  const left = draw(3);
  const [B, C] = [1, 2].map((offset) => columnName(left + offset));
  const add = (...contents) => cells.push([...Array(left).fill(null), ...contents]);
  const maybeAddBlank = () => chance(50) && add();
  const isBold = chance(40);
  const heading = (v) => (isBold ? { v, s: 1 } : v);
  const extras = ["product", "share", "rate", "balance", "number", "note", "far"].filter(() => chance(25));
  const farGap = extras.includes("far") ? 1 : 0;
  const right = left + 2 + extras.length + farGap;
  const place = (values) => (farGap ? [...values.slice(0, -1), null, values.at(-1)] : values);
  const names = place(["Item", "Cost", "Count", ...extras].map(heading));

  maybeAddBlank();
  if (chance(60)) {
    add(heading("Budget 2027"));
    if (chance(40)) {
      merges.push([cells.length - 1, left, cells.length - 1, left + 2]);
    }
    maybeAddBlank();
  }
  const totals = [];
  let items = 0;
  for (let block = 0, blocks = 1 + draw(3); block < blocks; block++) {
    const hasTotal = block < blocks - 1 || chance(80);
    const start = block === 0 ? "header" : ["header", "header", "group", "none"][draw(4)];
    if (start === "header") {
      add(...names);
    } else if (start === "group") {
      add(heading(`Group ${block}`));
      if (chance(50)) {
        merges.push([cells.length - 1, left, cells.length - 1, left + 1]);
      }
    }
    const [first, count] = [cells.length + 1, 3 + draw(5)];
    const last = first + count - 1;
    const sign = chance(50) ? "$" : "";
    const blank = hasTotal && !extras.includes("balance") && count > 4 && chance(20) ? first + 2 : 0;
    for (let row = first; row <= last; row++) {
      const above = (name) => columnName(left + 3 + extras.indexOf(name)) + (row - 1);
      const formulas = {
        product: { f: `${B}${row}*${C}${row}` },
        share: { f: `${B}${row}/SUM(${B}${sign}${first}:${B}${sign}${last})` },
        rate: { f: `${B}${row}*Other!A1+Z${sign}1` },
        balance: { f: row === first ? `${B}${row}` : `${above("balance")}+${B}${row}` },
        number: row === first ? 1 : { f: `${above("number")}+1` },
        note: chance(50) ? `note ${row}` : null,
        far: { f: `${B}${row}+1` },
      };
      const name = `${"zqmfa"[draw(5)]}-item-${items++}`;
      add(...(row === blank ? [] : place([name, 1 + draw(900), row > first && chance(20) ? null : 1 + draw(9), ...extras.map((each) => formulas[each])])));
    }
    const running = ["balance", "number"].filter((each) => extras.includes(each)).map((each) => left + 3 + extras.indexOf(each));
    lists.push({ range: [first - 1, left, last - 1, right], running, hasBlank: Boolean(blank) });
    const rows = Array.from({ length: count }, (_, index) => first + index);
    const area = `${B}${first}:${B}${last}`;
    if (hasTotal) {
      const sums = [`SUM(${area})`, `SUBTOTAL(9,${area})`, `SUMPRODUCT(${area},${C}${first}:${C}${last})`, ...(blank ? [] : [rows.map((row) => B + row).join("+")])];
      totals.push(add(["All", "Total"][draw(2)], { f: sums[draw(sums.length)] }));
      if (chance(25)) {
        add("Tax", { f: `${B}${cells.length}/5` });
        add();
      }
    }
    const some = () => rows[draw(count)];
    const outside = [`Data!${B}${some()}`, `Data!$${B}$${some()}+Data!${C}${some()}`, `SUM(Data!${B}${last}:${C}${last})`];
    other.push([3, ...outside.filter(() => chance(40)).map((f) => ({ f }))]);
    if (extras.includes("balance")) {
      other.at(-1).push({ f: `Data!${columnName(left + 3 + extras.indexOf("balance"))}${last}` });
    }
    maybeAddBlank();
  }
  if (totals.length > 1 && cells.at(-1).length > left && totals.at(-1) === cells.length) {
    add("Everything", { f: totals.map((row) => B + row).join("+") });
  }
  const sheets = [{ id: 1, name: "Data", cells, merges }, { id: 2, name: "Other", cells: other }];
  return { sheets, lists };
}
