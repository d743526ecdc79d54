// The database functions, such as DSUM and DGET, which take their criteria from a range with column headings.

import { partOf } from "../matrix.js";
import { ErrorValue, NUM, Unsupported, VALUE, fail, notingGuess, numberInText, toText } from "../values.js";
import { aggregate } from "./aggregates.js";
import { noteRegionalCells, parseCriterion } from "./conditionals.js";
import { define } from "./definitions.js";

/** @typedef {import("../evaluation.js").Evaluation} Evaluation */
/** @typedef {import("../matrix.js").Matrix} Matrix */
/** @typedef {import("../values.js").Scalar} Scalar */

const FUNCTIONS = {
  DAVERAGE: "AVERAGE", DCOUNT: "COUNT", DCOUNTA: "COUNTA", DMAX: "MAX", DMIN: "MIN", DPRODUCT: "PRODUCT", DSTDEV: "STDEV.S", DSTDEVP: "STDEV.P",
  DSUM: "SUM", DVAR: "VAR.S", DVARP: "VAR.P",
};

/** @param {Scalar} heading */
const nameOf = (heading) => (heading instanceof ErrorValue ? heading.code : toText(heading).toLowerCase());
/** @param {Matrix} table @param {Scalar} heading */
const columnOf = (table, heading) => table.row(0).map(nameOf).indexOf(nameOf(heading));

/**
 * Return the condition for a database criterion. Text without an operator matches every string that begins with it.
 * @param {Scalar} criterion @param {boolean} isFrom1904
 */
function conditionFor(criterion, isFrom1904) {
  const isBeginning = typeof criterion === "string" && !/^[<>=]/.test(criterion) && numberInText(notingGuess(criterion), isFrom1904) === null;
  return parseCriterion(isBeginning ? `${criterion}*` : criterion, isFrom1904);
}

/**
 * Return the rows of `table` that meet all conditions in at least one row of `criteria`.
 * @param {Evaluation} context @param {Matrix} table @param {Matrix} criteria
 */
function chosenRecords(context, table, criteria) {
  const [headings, ...rows] = criteria.rows();
  const alternatives = rows.map((row) => row.flatMap((criterion, index) => {
    if (criterion === null || criterion === "") {
      return [];
    }
    const column = columnOf(table, headings[index]);
    if (column < 0) {
      throw new Unsupported("function"); // Excel would calculate the criterion's formula for each record.
    }
    const condition = conditionFor(criterion, context.isFrom1904);
    noteRegionalCells(context, partOf(table, 0, column, table.used, 1), condition);
    return [{ column, holds: condition.holds }];
  }));
  context.spend(table.used * alternatives.length);
  const records = table.used > 1 ? context.matrix(partOf(table, 1, 0, table.used - 1, table.width)).rows() : [];
  return records.filter((record) => alternatives.some((tests) => tests.every(({ column, holds }) => holds(record[column]))));
}

/** @param {(values: Scalar[]) => Scalar | undefined} calculate @param {boolean} counts whether the field can be left out */
const ofField = (calculate, counts) => define("array value? array", function (table, field, criteria) {
  if (table.height < 2 || criteria.height < 2) {
    return VALUE;
  }
  const records = chosenRecords(this, table, criteria);
  if (field === undefined) {
    return counts ? records.length : VALUE;
  }
  const column = typeof field === "string" ? columnOf(table, field) : Math.trunc(Number(field)) - 1;
  return column >= 0 && column < table.width ? calculate(records.map((each) => each[column]).filter((each) => each !== null)) : VALUE;
});

export const DATABASES = {
  ...Object.fromEntries(Object.entries(FUNCTIONS).map(([name, inner]) => [name, ofField((values) => aggregate(inner, values), name.startsWith("DCOUNT"))])),
  DGET: ofField((values) => (values.length > 1 ? NUM : (values[0] ?? fail(VALUE))), false),
};
