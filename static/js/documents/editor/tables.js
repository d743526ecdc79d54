// Commands for tables. They add or remove cells, and leave the padding of the others as it is.

import { continuation, insertBlock, leaveBlock } from "./blocks.js";
import { edit, select } from "./context.js";
import { cursorLine, lineAt, linesIn, readCells, textAt } from "./syntax.js";

export const writeRow = (cells) => `| ${cells.join(" | ")} |`;
const filledRow = (width, text = "") => writeRow(Array(width).fill(text));

export const insertTable = (view) => insertBlock(view, [filledRow(3), filledRow(3, "---"), filledRow(3), filledRow(3)].join("\n"), 2);

/** Return a command that calls `action(view, table)` if the cursor is in a table. */
const inTable = (action) => (view) => {
  const { state } = view;
  const line = cursorLine(state);
  if (!line.cells || state.readOnly) {
    return false;
  }
  const lines = linesIn(state, line.block);
  const rows = lines.filter((each) => each.cells);
  const column = line.cells.indexOf(textAt(state, state.selection.main.head));
  return action(view, { line, lines, rows, column, row: rows.indexOf(line), width: rows[0].cells.length });
};

const hasLastBar = (line, cells) => cells.at(-1).to < line.to;

/** Select the text of a cell in the row at `position`. A row that is too short gets more cells. */
function selectCell(view, position, column) {
  const line = lineAt(view.state, position);
  const missing = column + 1 - line.cells.length;
  if (missing > 0) {
    edit(view, { changes: { from: line.to, insert: (hasLastBar(line, line.cells) ? "" : " |") + "  |".repeat(missing) } });
  }
  const { start, end } = lineAt(view.state, position).cells[column];
  return select(view, start, end);
}

export function addRowAfter(view, line, width = readCells(line).length) {
  const from = line.to;
  const marks = `\n${continuation(line)}`;
  return edit(view, { changes: { from, insert: marks + filledRow(width) }, selection: { anchor: from + marks.length + 2 } });
}

export const addRowBelow = inTable((view, { line, lines, width }) => addRowAfter(view, line.isHeader ? lines[1] : line, width));

export const addRowAbove = inTable((view, { line, lines, width }) => {
  const underline = line.isHeader ? `\n${lines[1].text}` : "";
  const changes = [
    { from: line.start, insert: `${filledRow(width)}${underline}\n${continuation(line)}` },
    { from: line.to, to: line.to + underline.length },
  ];
  return edit(view, { changes, selection: { anchor: line.start + 2 } });
});

export const removeTable = inTable((view, { line: { block } }) => edit(view, { changes: { from: block.from, to: block.to } }));

export const removeRow = inTable((view, { line, lines, rows, row }) => {
  if (rows.length === 1) {
    return removeTable(view);
  }
  const changes = view.state.changes(
    line.isHeader
      ? [
          { from: line.start, to: rows[1].start },
          { from: rows[1].to, insert: `\n${lines[1].text}` },
        ]
      : { from: line.from - 1, to: line.to },
  );
  return edit(view, { changes, selection: { anchor: changes.mapPos((rows[row + 1] ?? rows[row - 1]).cells[0].start) } });
});

/** Apply `change(cells, line)` to each line that has the column. It gets bars at both ends, which an empty or only cell needs. */
function changeColumn(view, { line: current, lines, column }, change, nextColumn) {
  const changes = view.state.changes(
    lines.map((line) => {
      const cells = readCells(line);
      if (column >= cells.length) {
        return [];
      }
      const own = change(cells, line);
      const isFirstRemoved = own.from === line.start && own.to > own.from;
      const needsFirstBar = !isFirstRemoved && !/^\s*\|/.test(view.state.sliceDoc(line.start, line.to));
      return [own, { from: line.start, insert: needsFirstBar ? "| " : "" }, { from: line.to, insert: hasLastBar(line, cells) ? "" : "|" }];
    }),
  );
  edit(view, { changes });
  return selectCell(view, changes.mapPos(current.from, -1), nextColumn);
}

export const addColumn = (isAfter) =>
  inTable((view, table) => {
    const add = (cells, line) => ({ from: cells[table.column][isAfter ? "to" : "from"], insert: line.cells ? "|  " : "| --- " });
    return changeColumn(view, table, add, table.column + Number(isAfter));
  });

export const removeColumn = inTable((view, table) => {
  const remove = (cells) => ({ from: cells[table.column].from, to: cells[table.column].to });
  return table.width === 1 ? removeTable(view) : changeColumn(view, table, remove, Math.min(table.column, table.width - 2));
});

export const nextCell = inTable((view, { line, rows, row, column, width }) => {
  if (column + 1 < width) {
    return selectCell(view, line.from, column + 1);
  }
  return rows[row + 1] ? selectCell(view, rows[row + 1].from, 0) : addRowBelow(view);
});

export const previousCell = inTable((view, { line, rows, row, column, width }) =>
  column > 0 ? selectCell(view, line.from, column - 1) : row > 0 && selectCell(view, rows[row - 1].from, width - 1),
);

export const cellBelow = inTable((view, { rows, row, column }) =>
  rows[row + 1] ? selectCell(view, rows[row + 1].from, column) : leaveBlock(view, true),
);
