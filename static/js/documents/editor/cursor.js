// Keeps the cursor out of hidden marks, so that each press of an arrow key moves it visibly.

import { Direction, EditorSelection, EditorState, EditorView, keymap } from "../../../vendor/editor/libraries.mjs";
import { leaveBlock } from "./blocks.js";
import { readUnits, setPending } from "./inline-editing.js";
import {
  cursorLine,
  inlineSyntax,
  isGap,
  isOnlyMarks,
  isProse,
  lineAfter,
  lineAt,
  lineBefore,
  marksOf,
  spansAt,
  textAt,
} from "./syntax.js";

function isSkipped(state, line) {
  // Between two tables, the gap is the only place to begin a paragraph.
  return isOnlyMarks(line) || (isGap(state, line) && [lineBefore(state, line), lineAfter(state, line)].some(isProse));
}

/** Return the next line in a direction that can have the cursor, or null. */
export function nextLine(state, line, isForward) {
  do {
    line = (isForward ? lineAfter : lineBefore)(state, line);
  } while (line && isSkipped(state, line));
  return line;
}

/** Return the position after the inline marks that follow `position` in a direction. */
export function skipMarks(state, position, isForward) {
  const isNext = ({ from, to }) => (isForward ? from <= position && position < to : from < position && position <= to);
  for (let mark; (mark = marksOf(inlineSyntax(state, position).spans).find(isNext));) {
    position = isForward ? mark.to : mark.from;
  }
  return position;
}

export function clampToText(state, position) {
  const { start, end } = textAt(state, position);
  return Math.max(start, Math.min(end, position));
}

/** Of the positions that look like `position`, return the one at which text gets the format of its neighbour, but is no link. */
export function settle(state, position, isForward = false) {
  const line = lineAt(state, position);
  if (isSkipped(state, line) && line !== cursorLine(state)) {
    const other = nextLine(state, line, isForward) ?? nextLine(state, line, !isForward) ?? line;
    position = other.from > position ? other.start : other.end;
  }
  position = clampToText(state, position);
  const atom = inlineSyntax(state, position).atoms.find(({ from, to }) => from < position && position < to);
  position = atom?.[isForward ? "to" : "from"] ?? position;
  const [left, right] = [skipMarks(state, position, false), skipMarks(state, position, true)];
  const linkAt = (place) => spansAt(state, place).find(({ kind }) => kind === "link");
  if (left === textAt(state, position).start) {
    return linkAt(right)?.from >= left ? linkAt(right).from : right;
  }
  return linkAt(left)?.to <= right ? linkAt(left).to : left;
}

function toSelection(state, anchor, head, side = 0) {
  const { start, end } = textAt(state, head);
  const inward = (head === start && 1) || (head === end && -1) || side;
  return anchor === head ? EditorSelection.cursor(head, inward) : EditorSelection.range(anchor, head);
}

const settleSelection = EditorState.transactionFilter.of((transaction) => {
  if (transaction.docChanged || !transaction.isUserEvent("select") || transaction.isUserEvent("select.search")) {
    return transaction;
  }
  const state = transaction.startState;
  const range = transaction.newSelection.main;
  if (!range.empty && range.from === 0 && range.to === state.doc.length) {
    return transaction;
  }
  const isPointer = transaction.isUserEvent("select.pointer");
  const line = lineAt(state, range.from);
  const isTripleClick = isPointer && range.anchor === line.from && range.head === line.to + 1;
  const head = settle(state, isTripleClick ? line.to : range.head, !isPointer && range.head > state.selection.main.head);
  const anchor = range.empty ? head : settle(state, range.anchor, range.anchor < range.head);
  const isSettled = head === range.head && anchor === range.anchor;
  return isSettled ? transaction : [transaction, { selection: EditorSelection.create([toSelection(state, anchor, head, range.assoc)]) }];
});

function moveTo(view, head, isExtending, { assoc, bidiLevel, goalColumn } = {}) {
  const range = isExtending
    ? EditorSelection.range(view.state.selection.main.anchor, head, goalColumn)
    : EditorSelection.cursor(head, toSelection(view.state, head, head, assoc).assoc, bidiLevel ?? undefined, goalColumn);
  view.dispatch({ selection: EditorSelection.create([range]), scrollIntoView: true, userEvent: "select" });
  return true;
}

function hasWordBetween(state, one, other) {
  const [from, to] = [Math.min(one, other), Math.max(one, other)];
  return readUnits(state, from, to).some((unit) => unit.text !== " ");
}

const moveByWord = (view, isRight, isExtending) => moveSideways(view, isRight, isExtending, true);

function moveSideways(view, isRight, isExtending, isWord = false) {
  const { state } = view;
  let range = state.selection.main;
  if (!range.empty && !isExtending) {
    return false;
  }
  const isForward = isRight === (view.textDirectionAt(range.head) === Direction.LTR);
  const origin = settle(state, range.head);
  for (const seen = new Set(); !seen.has(range.head);) {
    seen.add(range.head);
    range = isWord ? view.moveByGroup(range, isForward) : view.moveByChar(range, isForward);
    const head = settle(state, range.head, isForward);
    if (head !== origin && (!isWord || seen.has(range.head) || hasWordBetween(state, origin, head))) {
      return moveTo(view, head, isExtending, range);
    }
  }
  // At the end of the document, the key leaves the format.
  view.dispatch({ effects: isForward ? setPending.of({ from: state.selection.main.head, spans: [] }) : [] });
  return true;
}

/** Return the position at a point. Unlike `posAtCoords`, this is right if a line has several columns of wrapped text. */
function positionAt(view, x, y) {
  const caret = document.caretPositionFromPoint?.(x, y);
  const isInText = view.contentDOM.contains(caret?.offsetNode ?? null);
  const position = isInText ? view.posAtDOM(caret.offsetNode, caret.offset) : view.posAtCoords({ x, y }, false);
  const cell = cellOf(view, document.elementFromPoint(x, y));
  return cell ? Math.max(cell.start, Math.min(cell.end, position)) : position;
}

function cellOf(view, target) {
  const element = target?.closest(".md-cell");
  return element && lineAt(view.state, view.posAtDOM(element)).cells?.[element.ariaColIndex - 1];
}

function moveInTable(view, isDown, isExtending) {
  const { state } = view;
  const { head, assoc } = state.selection.main;
  const [line, cell] = [cursorLine(state), textAt(state, head)];
  const box = view.coordsAtPos(head, assoc || -1);
  const edge = view.coordsAtPos(isDown ? cell.end : cell.start, isDown ? -1 : 1);
  const half = view.defaultLineHeight / 2;
  if (box && edge && Math.abs(edge.top - box.top) > half) {
    return moveTo(view, positionAt(view, box.left, isDown ? box.bottom + half : box.top - half), isExtending);
  }
  const next = nextLine(state, line, isDown);
  return next ? moveTo(view, (next.cells?.[line.cells.indexOf(cell)] ?? next).end, isExtending) : isExtending || leaveBlock(view, isDown);
}

function moveVertically(view, isDown, isExtending) {
  const { state } = view;
  const line = cursorLine(state);
  let range = state.selection.main;
  if (line.cells) {
    return moveInTable(view, isDown, isExtending);
  }
  if (!range.empty && !isExtending) {
    return false;
  }
  for (const seen = new Set(); !seen.has(range.head);) {
    seen.add(range.head);
    range = view.moveVertically(range, isDown);
    if (!isSkipped(state, lineAt(state, range.head))) {
      return moveTo(view, settle(state, range.head), isExtending, range);
    }
  }
  return !isExtending && leaveBlock(view, isDown);
}

function moveToCellEdge(view, isEnd, isExtending) {
  const cell = textAt(view.state, view.state.selection.main.head);
  return Boolean(cursorLine(view.state).cells) && moveTo(view, isEnd ? cell.end : cell.start, isExtending);
}

const selectInCells = EditorView.mouseSelectionStyle.of((view, down) => {
  if (down.button !== 0 || !down.target.closest(".md-cell")) {
    return null;
  }
  let anchor = down.shiftKey ? view.state.selection.main.anchor : positionAt(view, down.clientX, down.clientY);
  return {
    update({ changes }) {
      anchor = changes.mapPos(anchor);
    },
    get({ clientX, clientY }) {
      const { start, end } = textAt(view.state, anchor);
      const whole = down.detail > 2 ? EditorSelection.range(start, end) : down.detail === 2 && view.state.wordAt(anchor);
      return EditorSelection.create([whole || toSelection(view.state, anchor, positionAt(view, clientX, clientY))]);
    },
  };
});

const clicks = EditorView.domEventHandlers({
  click({ clientY, target }, view) {
    const { state } = view;
    // After a tap, the browser places the cursor, and the beginning of a cell is also the end of the one before.
    const cell = state.selection.main.empty && view.contentDOM.contains(target) && cellOf(view, target);
    if (cell && cell !== textAt(state, state.selection.main.head)) {
      moveTo(view, cell.start, false);
    }
    // If the document ends with a table or code, a click below it begins a paragraph.
    const isBelow = clientY > view.documentTop + view.lineBlockAt(state.doc.length).bottom;
    return isBelow && state.selection.main.empty && cursorLine(state).block?.to === state.doc.length && leaveBlock(view, true);
  },
});

// A new document, "Undo" or a change by somebody else can leave the cursor before the mark of a heading or item.
const leaveBlockMarks = EditorView.updateListener.of(({ view, state, docChanged, focusChanged }) => {
  const { head, empty } = state.selection.main;
  if ((docChanged || focusChanged) && empty && state === view.state && !view.composing && head < textAt(state, head).start) {
    view.dispatch({ selection: { anchor: settle(state, head) } });
  }
});

const bind = (key, move, isForward) => ({ key, run: (view) => move(view, isForward, false), shift: (view) => move(view, isForward, true) });

export const cursorMovement = [
  settleSelection,
  selectInCells,
  clicks,
  leaveBlockMarks,
  keymap.of([
    bind("ArrowLeft", moveSideways, false),
    bind("ArrowRight", moveSideways, true),
    { ...bind("Mod-ArrowLeft", moveByWord, false), mac: "Alt-ArrowLeft" },
    { ...bind("Mod-ArrowRight", moveByWord, true), mac: "Alt-ArrowRight" },
    bind("ArrowUp", moveVertically, false),
    bind("ArrowDown", moveVertically, true),
    bind("Home", moveToCellEdge, false),
    bind("End", moveToCellEdge, true),
  ]),
];
