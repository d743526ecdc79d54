// Keeps the results of formulas when rows are sorted.
//
// The operation `reorder` moves formulas as if they were copied, and leaves all others alone. So `=B4` would read another item afterwards.
// This module adds the operations that let each reference follow its row. Only running formulas, such as a balance, stay in their places.

import { tr } from "../../core/i18n.js";
import { cellName, copyFormula, mapAreas, overlap, quoteSheet, rangeOf, subtract } from "../references.js";
import { invertOrder } from "../transform.js";
import { cellOf, sheetOf } from "../workbook.js";
import { formulaAt, isBalance, isFilledDown, isRunning, namesSheet, pairedAreas, readersOf } from "./formulas.js";

/** @typedef {import("../workbook.js").Content} Content */
/** @typedef {import("../workbook.js").Operation} Operation */
/** @typedef {import("../workbook.js").Range} Range */
/** @typedef {import("../workbook.js").Reorder} Reorder */
/** @typedef {import("../workbook.js").Sheet} Sheet */
/** @typedef {import("../workbook.js").Workbook} Workbook */
/** @typedef {import("./formulas.js").Reader} Reader */

/**
 * Return a sort with the operations that keep all results, or why it is refused.
 * @param {Workbook} workbook @param {Reorder} sort @returns {{operations: Operation[], refusal: string}}
 */
export function keepingResults(workbook, sort) {
  const repair = new Repair(workbook, sort);
  const changed = repair.changedResult();
  if (changed) {
    const refusal = tr("Sorting these rows would change the result of {cell}. Sort other rows, or change that formula first.", { cell: changed });
    return { operations: [], refusal };
  }
  return { operations: [sort, ...repair.operations()], refusal: "" };
}

/** @param {Content | undefined} content */
const isFilled = (content) => Boolean(cellOf(content).f) || (cellOf(content).v ?? "") !== "";

/** Return a cell's content without its style and its calculated value. @param {Content | undefined} content @returns {Content} */
function entryOf(content) {
  const { f, v = null, error, array, spills, single } = cellOf(content);
  if (f) {
    return { f, array, spills, single };
  }
  return error ? { v, error } : v;
}

/** The effect of one sort on the formulas that reference its sheet. */
class Repair {
  #workbook;
  #sheet;
  #range;
  #places;
  #readers;
  #running;
  #runningColumns;
  /** Whether the sort keeps the same rows in a span of rows, by that span. @type {Map<string, boolean>} */
  #keptSpans = new Map();

  /** @param {Workbook} workbook @param {Reorder} sort */
  constructor(workbook, { sheet, range, order }) {
    this.#workbook = workbook;
    this.#sheet = /** @type {Sheet} */ (sheetOf(workbook, sheet));
    this.#range = range;
    this.#places = invertOrder(order);
    const readers = readersOf(workbook, this.#sheet);
    this.#running = readers.filter((each) => isRunning(each, this.#sheet, range));
    this.#runningColumns = new Set(this.#running.map(({ column }) => column));
    for (const reader of readers.filter((each) => this.#readsRunningAbove(each))) {
      this.#runningColumns.add(reader.column);
    }
    this.#readers = readers.filter((each) => !(this.#isInside(each) && this.#runningColumns.has(each.column)));
  }

  /** Return the name of a formula whose result cannot be kept, or "". */
  changedResult() {
    const balances = new Map(this.#running.filter(isBalance).map((each) => [each.column, each]));
    const reader = [...balances.values()].find(({ column }) => this.#movedRows().some((row) => !formulaAt(this.#sheet, row, column)))
      ?? this.#readers.find((each) => !this.#canKeep(each));
    if (!reader?.sheet) {
      return reader?.name ?? "";
    }
    return (reader.sheet === this.#sheet ? "" : `${quoteSheet(reader.sheet.name)}!`) + cellName(reader.row, reader.column);
  }

  /** Return the operations that follow the sort. @returns {Operation[]} */
  operations() {
    /** @type {Map<Sheet | undefined, [number, number, Content][]>} */
    const cells = new Map(this.#workbook.sheets.map((each) => [each, []]));
    for (const reader of this.#readers) {
      const f = this.#wanted(reader);
      if (reader.sheet && f !== this.#reordered(reader)) {
        const cell = cellOf(reader.sheet.cells[reader.row][reader.column]);
        cells.get(reader.sheet)?.push([this.#rowAfter(reader), reader.column, entryOf({ ...cell, f })]);
      }
    }
    for (const column of this.#runningColumns) {
      for (const row of this.#movedRows()) {
        const place = this.#placeOf(row);
        const arriving = copyFormula(formulaAt(this.#sheet, row, column), place - row, 0, this.#sheet.name);
        if (!arriving || arriving !== formulaAt(this.#sheet, place, column)) {
          cells.get(this.#sheet)?.push([place, column, entryOf(this.#sheet.cells[place]?.[column])]);
        }
      }
    }
    return this.#workbook.sheets.flatMap((each) => (cells.get(each)?.length ? [{ op: "set", sheet: each.id, cells: cells.get(each) ?? [] }] : []));
  }

  /** Return whether a formula reads a running result of the row above, as the interest on a balance does. @param {Reader} reader */
  #readsRunningAbove(reader) {
    const { areas, row, column } = reader;
    const readsAbove = areas.some(([top, left]) => top === row - 1 && left !== column && this.#runningColumns.has(left));
    return readsAbove && this.#isInside(reader) && isFilledDown(this.#sheet, row, column);
  }

  /** @param {Reader} reader */
  #canKeep(reader) {
    const areas = reader.areas.filter((each) => overlap(each, this.#range));
    if (areas.some(([top, , bottom]) => top < bottom && !this.#keepsRows(top, bottom))) {
      return false;
    }
    const movedCells = areas.filter(([top, , bottom]) => top === bottom && this.#placeOf(top) !== top);
    const targets = movedCells.map(([top, left, , right]) => /** @type {Range} */ ([this.#placeOf(top), left, this.#placeOf(top), right]));
    if ([...movedCells, ...targets, ...pairedAreas(reader, this.#range)].some((each) => this.#leavesValuesBehind(each))) {
      return false;
    }
    if (this.#wanted(reader) === this.#reordered(reader)) {
      return true;
    }
    // No operation changes a name, a formula that is not calculated here would lose its value, and other sheets are not sorted along.
    const isKept = !reader.sheet || cellOf(reader.sheet.cells[reader.row][reader.column]).kept;
    return !isKept && !this.#spansSheets(reader.formula);
  }

  /** @param {string} formula */
  #spansSheets(formula) {
    let spans = false;
    mapAreas(formula, (name, corners) => {
      spans ||= name.includes(":");
      return corners;
    });
    return spans;
  }

  /** Return whether an area has values in the sorted rows that are outside the sorted columns. @param {Range} area */
  #leavesValuesBehind(area) {
    const rows = overlap(area, [this.#range[0], area[1], this.#range[2], area[3]]);
    return subtract(rows ? [rows] : [], [this.#range]).some(([top, left, bottom, right]) => (
      this.#sheet.cells.slice(top, bottom + 1).some((contents) => contents.slice(left, right + 1).some(isFilled))));
  }

  /** @param {number} top @param {number} bottom */
  #keepsRows(top, bottom) {
    const key = `${top}:${bottom}`;
    if (!this.#keptSpans.has(key)) {
      const first = this.#range[0];
      const places = this.#places.slice(Math.max(top - first, 0), bottom - first + 1);
      this.#keptSpans.set(key, places.every((place) => top <= first + place && first + place <= bottom));
    }
    return this.#keptSpans.get(key);
  }

  /** Return the formula that reads the same cells after the sort. @param {Reader} reader */
  #wanted(reader) {
    return mapAreas(reader.formula, (name, corners) => {
      const area = rangeOf(corners);
      const [top, left, bottom, right] = area;
      const isOwnRow = this.#isInside(reader) && top === reader.row;
      const stays = left === right && this.#runningColumns.has(left) && !isOwnRow;
      const follows = top === bottom && !stays && overlap(area, this.#range) && namesSheet(this.#workbook, name, reader.sheet, this.#sheet);
      return follows ? corners.map((each) => ({ ...each, row: this.#placeOf(top) })) : corners;
    });
  }

  /** Return a formula as the operation `reorder` leaves it. @param {Reader} reader */
  #reordered(reader) {
    const distance = this.#rowAfter(reader) - reader.row;
    return distance ? copyFormula(reader.formula, distance, 0, this.#sheet.name) : reader.formula;
  }

  /** @param {Reader} reader */
  #isInside({ sheet, row, column }) {
    return sheet === this.#sheet && Boolean(overlap([row, column, row, column], this.#range));
  }

  /** @param {Reader} reader */
  #rowAfter(reader) {
    return this.#isInside(reader) ? this.#placeOf(reader.row) : reader.row;
  }

  /** @param {number} row of the range */
  #placeOf(row) {
    return this.#range[0] + this.#places[row - this.#range[0]];
  }

  #movedRows() {
    return this.#places.flatMap((place, index) => (place === index ? [] : [this.#range[0] + index]));
  }
}
