// The search algorithms of the lookup functions, on a "line": a single row or column. Each search returns an index, or -1.

import { tick } from "../budget.js";
import { Skipper, countBelow, firstPassing } from "../sequences.js";
import { compare, keyOf } from "../values.js";
import { columnKey, columnOf, groupWith, isLong } from "./columns.js";
import { hasWildcards, indexedPlaces, matcherFor } from "./searching.js";

/** @typedef {import("../evaluation.js").Evaluation} Evaluation */
/** @typedef {import("../matrix.js").Area} Area */
/** @typedef {import("../matrix.js").Matrix} Matrix */
/** @typedef {import("../values.js").Scalar} Scalar */

const EQUALITY = { name: "lookup", keyOf };
const SCANS_BEFORE_SORTING = 12;

/**
 * A row or column to search. A long column of a sheet is searched in place (`#area`) with cached indexes; anything else is read into
 * `#matrix`.
 */
export class Line {
  /** @type {Area | undefined} */
  #area;
  /** @type {Matrix | undefined} */
  #matrix;

  /** @param {Evaluation} context @param {any} grid */
  constructor(context, grid) {
    this.context = context;
    this.length = Math.max(grid.height, grid.width);
    /** The index in `values` of the line's first element. */
    this.start = 0;
    /** The value of all elements from `used` on. @type {Scalar} */
    this.rest = null;
    if (isLong(grid) && context.prepare(grid)) {
      this.#area = grid;
      this.values = columnOf(grid);
      this.start = grid.top;
      this.used = Math.max(0, Math.min(grid.height, this.values.length - grid.top));
    } else {
      const matrix = context.matrix(grid);
      const isRow = matrix.width > 1;
      this.#matrix = matrix;
      this.values = isRow ? matrix.remember("row", () => matrix.row(0)) : matrix.columns[0];
      this.used = isRow ? matrix.width : matrix.used;
      this.rest = matrix.rest[0] ?? null;
    }
    /** The number of elements worth searching: the used ones, plus one of the identical trailing ones. */
    this.count = Math.min(this.used + 1, this.length);
  }

  /** @param {number} index */
  at(index) {
    return index < this.used ? (this.values[this.start + index] ?? null) : this.rest;
  }

  /** @param {(value: Scalar) => boolean} isWanted @param {boolean} isBackward */
  find(isWanted, isBackward) {
    tick(this.count);
    for (let step = 0; step < this.count; step++) {
      const index = isBackward ? this.count - 1 - step : step;
      if (isWanted(this.at(index))) {
        return isBackward && index === this.used ? this.length - 1 : index;
      }
    }
    return -1;
  }

  /** @param {Scalar} wanted @param {boolean} usesWildcards @param {boolean} isBackward */
  findEqual(wanted, usesWildcards, isBackward = false) {
    if (usesWildcards && typeof wanted === "string" && hasWildcards(wanted)) {
      const matches = matcherFor(wanted);
      return this.#findOnce(`like ${wanted}`, (value) => typeof value === "string" && matches(value), isBackward);
    }
    if (wanted === null) {
      return this.#findOnce("empty", (value) => value === null, isBackward);
    }
    const key = keyOf(wanted);
    const places = this.#placesWith(key);
    if (!places) {
      return this.find((value) => keyOf(value) === key, isBackward);
    }
    const first = countBelow(places, this.start);
    const last = countBelow(places, this.start + this.length) - 1;
    if (first > last) {
      return -1;
    }
    return places[isBackward ? last : first] - this.start;
  }

  /**
   * Return the index of the last value that is not greater than `wanted`, by binary search. Values of other types are skipped.
   * It takes the same steps as Excel, which decide the result for unsorted cells: it bisects the whole range, and stops at an equal value.
   * @param {Scalar} wanted
   */
  bisect(wanted) {
    const type = typeof wanted;
    let low = 0;
    let high = this.length - 1;
    let found = -1;
    while (low <= high) {
      const middle = (low + high) >> 1;
      const index = typeof this.at(middle) === type ? middle : this.#nextOfType(type, middle, high + 1);
      const order = index <= high ? compare(this.at(index), wanted) : 1;
      if (order === 0) {
        return this.#lastEqual(index, high + 1);
      }
      if (order < 0) {
        found = index;
        low = index + 1;
      } else {
        high = middle - 1;
      }
    }
    return found;
  }

  /**
   * Return the index of the first value equal to `wanted`, or else of the one before the first smaller value. Excel scans linearly; this
   * bisects each descending run.
   * @param {Scalar} wanted
   */
  findDescending(wanted) {
    const { values, count } = this;
    const type = typeof wanted;
    const descends = (/** @type {number} */ at) => typeof values[at] === type && compare(values[at], values[at - 1]) <= 0;
    let found = -1;
    for (let start = this.#nextOfType(type, 0, count); start < count; start = this.#nextOfType(type, found + 1, count)) {
      tick(1);
      const end = Math.max(start + 1, this.#skip(`descending ${type}`, descends, start + 1, count));
      const index = start + firstPassing(end - start, (step) => compare(this.at(start + step), wanted) <= 0);
      if (index > start) {
        found = index - 1;
      }
      if (index < end) {
        return compare(this.at(index), wanted) === 0 ? index : found;
      }
    }
    return found;
  }

  /**
   * Like `findNearest`, but by binary search in a sorted line. Empty cells sort last.
   * @param {Scalar} wanted @param {number} side 0 for none @param {number} direction 1 if they ascend
   */
  findSorted(wanted, side, direction) {
    this.context.formula.isUncertain ||= wanted === null || !this.#isSorted(direction); // Excel may take other steps.
    const low = firstPassing(this.count, (index) => {
      const order = this.at(index) === null ? 1 : compare(this.at(index), wanted) * direction;
      return order > 0 || (order === 0 && direction > 0);
    });
    const [smaller, other] = direction > 0 ? [low - 1, low] : [low, low - 1];
    const isFilled = (/** @type {number} */ index) => index >= 0 && index < this.count && this.at(index) !== null;
    if (isFilled(other) && (side > 0 || compare(this.at(other), wanted) === 0)) {
      return other;
    }
    return side < 0 && isFilled(smaller) ? smaller : -1;
  }

  /** @param {number} direction 1 for ascending */
  #isSorted(direction) {
    const { values } = this;
    const follows = (/** @type {number} */ at) => {
      const [before = null, value = null] = [values[at - 1], values[at]];
      return value === null || (before !== null && compare(value, before) * direction >= 0);
    };
    return this.used < 2 || this.#skip(`sorted ${direction}`, follows, 1, this.used) >= this.used;
  }

  /**
   * Return the index of the value equal to `wanted`, or else of the nearest smaller (`side` -1) or larger (1) one. The line need not be
   * sorted. An empty `wanted` is greater than all values.
   * @param {Scalar} wanted @param {number} side @param {boolean} isBackward
   */
  findNearest(wanted, side, isBackward) {
    const isOnSide = (/** @type {Scalar} */ value) => (wanted === null ? side < 0 : compare(value, wanted) * side >= 0);
    const sorted = this.#sorted(side);
    /** @type {Scalar} */
    let best = null;
    if (sorted) {
      best = sorted[firstPassing(sorted.length, (index) => isOnSide(sorted[index]))] ?? null;
    } else {
      for (let index = 0; index < this.count; index++) {
        const value = this.at(index);
        tick(1);
        if (typeof value !== "object" && isOnSide(value) && (best === null || compare(value, best) * side < 0)) {
          best = value;
        }
      }
    }
    return best === null ? -1 : this.findEqual(best, false, isBackward);
  }

  /**
   * Return the line's distinct values, sorted, once they have been requested often enough to be worth caching.
   * @param {number} direction
   */
  #sorted(direction) {
    const { cache } = this.context;
    return this.#area && cache.getAfter(`distinct ${this.#area} ${direction}`, SCANS_BEFORE_SORTING, () => {
      const distinct = new Set(this.values.slice(this.start, this.start + this.used));
      cache.grow(distinct.size);
      return [...distinct].filter((each) => typeof each !== "object").sort((one, other) => {
        tick(1);
        return compare(one, other) * direction;
      });
    });
  }

  /**
   * Like `find`, but the result is cached for other formulas.
   * @param {string} name of the test @param {(value: Scalar) => boolean} isWanted @param {boolean} isBackward
   */
  #findOnce(name, isWanted, isBackward) {
    const find = () => this.find(isWanted, isBackward);
    return this.#area ? this.context.cache.get(`found ${this.#area} ${isBackward} ${name}`, find) : find();
  }

  /**
   * Return the positions in `values` whose value has this key, or nothing if no index has been built yet.
   * @param {unknown} key
   */
  #placesWith(key) {
    if (this.#area) {
      return groupWith(this.context, [this.#area], EQUALITY, [key])?.rows;
    }
    return this.#matrix && indexedPlaces(this.#matrix, keyOf, key);
  }

  /** @param {string} type @param {number} index @param {number} end is returned if there is none before it */
  #nextOfType(type, index, end) {
    const next = index < this.used ? this.#skip(`not ${type}`, (at) => typeof this.values[at] !== type, index, end) : index;
    return next < end && typeof this.at(next) === type ? next : end;
  }

  /**
   * Return the last index of the run of equal values that includes `index`. Values of other types within the run are skipped.
   * @param {number} index @param {number} end
   */
  #lastEqual(index, end) {
    const { values } = this;
    const value = this.at(index);
    let last = index;
    while (last < this.used) {
      tick(1);
      const next = this.#nextOfType(typeof value, last + 1, end);
      if (next === end || compare(this.at(next), value) !== 0) {
        return last;
      }
      last = Math.max(next, this.#skip("repeated", (at) => keyOf(values[at]) === keyOf(values[at - 1]), next + 1, end) - 1);
    }
    return end - 1;
  }

  /**
   * Return the first index from `index` on for which `isSkipped` is false, but at most `end` or `used`.
   * @param {string} name of the test @param {(at: number) => boolean} isSkipped for `values` @param {number} index @param {number} end
   */
  #skip(name, isSkipped, index, end) {
    if (!isSkipped(this.start + index)) {
      return Math.min(index, end, this.used);
    }
    const create = () => new Skipper(isSkipped);
    const skipper = this.#matrix?.remember(name, create) ?? this.context.cache.get(`skip ${columnKey(/** @type {Area} */ (this.#area))} ${name}`, create);
    return skipper.next(this.start + index, this.start + Math.min(end, this.used)) - this.start;
  }
}
