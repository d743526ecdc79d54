// Computes a chart's position and size in pixels from its cell anchor and the current row and column sizes, and the reverse.

/**
 * A chart's rectangle in pixels. `top` and `left` are relative to the corner of `range`, and `y` and `x` to the corner of A1.
 * @typedef {{range: import("../workbook.js").Range, top: number, left: number, y: number, x: number, height: number, width: number}} Box
 */

/** @typedef {{x: number, y: number, width: number, height: number}} Rectangle */
/** @typedef {import("./model.js").Anchor} Anchor */

const MIN_SIZE = 8;
const MIN_DRAGGED_SIZE = 80;
const GAP = 12;
const MAX_SIZE = 4000;

/**
 * Return an anchor's extent along one axis: its first and last row or column ("line"), and its offset, position and length in pixels.
 * @param {import("./model.js").Anchor} anchor @param {number} along @param {number} count of lines @param {(line: number) => number} sizeOf
 */
function extentOf({ start, end, size = [0, 0] }, along, count, sizeOf) {
  let [first, offset] = [Math.min(start[along], count - 1), start[along + 2]];
  // Only an anchor without an end can have an offset beyond its cell.
  while (!end && first < count - 1 && offset >= sizeOf(first)) {
    offset -= sizeOf(first);
    first += 1;
  }
  offset = Math.min(offset, sizeOf(first));
  let position = offset;
  for (let line = 0; line < first; line++) {
    position += sizeOf(line);
  }
  let length = size[along];
  if (end) {
    const lastLine = Math.min(end[along], count - 1);
    length = Math.min(end[along + 2], sizeOf(lastLine)) - offset;
    for (let line = first; line < lastLine; line++) {
      length += sizeOf(line);
    }
  }
  length = Math.min(Math.round(length), MAX_SIZE);
  let last = first;
  for (let covered = sizeOf(first) - offset; covered < length && last < count - 1; covered += sizeOf(last)) {
    last += 1;
  }
  return { first, last, offset, position, length };
}

/** Return the number of rows and of columns, each with a function for their sizes. @param {any} worksheet @returns {[number, (line: number) => number][]} */
const linesOf = (worksheet) => [
  [worksheet.getRowCount(), (row) => (worksheet.getRowVisible(row) ? worksheet.getRowHeight(row) : 0)],
  [worksheet.getColumnCount(), (column) => (worksheet.getColVisible(column) ? worksheet.getColumnWidth(column) : 0)],
];

/** Return the corner of an anchor at a point. @param {number[]} point its y and x @param {any} worksheet */
function cornerAt(point, worksheet) {
  const [down, across] = linesOf(worksheet).map(([count, sizeOf], along) => {
    let [line, offset] = [0, point[along]];
    while (line < count - 1 && offset >= sizeOf(line)) {
      offset -= sizeOf(line);
      line += 1;
    }
    return [line, Math.round(offset)];
  });
  return [down[0], across[0], down[1], across[1]];
}

/** Return the anchor for a rectangle. It follows the cells in the same way as the `old` one. @param {Rectangle} box @param {Anchor} old @param {any} worksheet @returns {Anchor} */
export function anchorAt({ x, y, width, height }, { end, moves }, worksheet) {
  const start = cornerAt([y, x], worksheet);
  if (end) {
    return { start, end: cornerAt([y + height, x + width], worksheet), moves };
  }
  return { start: moves === "nothing" ? [0, 0, Math.round(y), Math.round(x)] : start, size: [Math.round(height), Math.round(width)], moves };
}

/**
 * Return a rectangle after dragging some of its edges, such as "top left". Without edges, it moves.
 * @param {Rectangle} box @param {string} edges @param {number} right @param {number} down @returns {Rectangle}
 */
export function dragged(box, edges, right, down) {
  /** @type {(start: number, size: number, by: number, first: string, last: string) => number[]} */
  const along = (start, size, by, first, last) => {
    const limited = (/** @type {number} */ wanted) => Math.min(Math.max(wanted, Math.min(size, MIN_DRAGGED_SIZE)), MAX_SIZE);
    if (edges.includes(first)) {
      const length = Math.min(limited(size - by), start + size);
      return [start + size - length, length];
    }
    return edges ? [start, edges.includes(last) ? limited(size + by) : size] : [Math.max(start + by, 0), size];
  };
  const [x, width] = along(box.x, box.width, right, "left", "right");
  const [y, height] = along(box.y, box.height, down, "top", "bottom");
  return { x, y, width, height };
}

/**
 * Return the anchor of a new chart: right of the filled cells beside its data, and below the charts that are there.
 * @param {import("../workbook.js").Range[]} ranges @param {number[]} size @param {Box[]} taken @param {any} worksheet @returns {Anchor}
 */
export function freePlace(ranges, size, taken, worksheet) {
  const row = Math.max(Math.min(...ranges.map(([top]) => top)), worksheet.getFreeze().ySplit);
  let column = Math.min(Math.max(...ranges.map((range) => range[3])), worksheet.getLastColumnWithContent()) + 1;
  while ((worksheet.getCellRaw(row, column)?.v ?? "") !== "") {
    column += 1;
  }
  const [height, width] = size;
  const { x = 0, y = 0 } = boxOf({ start: [row, column, GAP / 2, GAP], size }, worksheet) ?? {};
  const box = { x, y, width, height };
  for (const other of taken.toSorted((one, next) => one.y - next.y)) {
    if (other.x < x + width && x < other.x + other.width && other.y < box.y + height && box.y < other.y + other.height) {
      box.y = other.y + other.height + GAP;
    }
  }
  return anchorAt(box, { start: [] }, worksheet);
}

/**
 * Return the rectangle of a chart's anchor, or null if its rows or columns are hidden.
 * @param {import("./model.js").Anchor} anchor @param {any} worksheet @returns {Box | null}
 */
export function boxOf(anchor, worksheet) {
  const [down, across] = linesOf(worksheet).map(([count, sizeOf], along) => extentOf(anchor, along, count, sizeOf));
  if (down.length < MIN_SIZE || across.length < MIN_SIZE) {
    return null;
  }
  return {
    range: [down.first, across.first, down.last, across.last],
    top: down.offset, left: across.offset, y: down.position, x: across.position, height: down.length, width: across.length,
  };
}
