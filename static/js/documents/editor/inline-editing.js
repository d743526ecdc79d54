// Changes formatted text so that its marks stay in pairs.
//
// The text around a change is read as units (see inline-writer.js), changed, and written again. Only marks and new text end up
// in the transaction. So what others type or comment on at the same time keeps its place.

import { StateEffect, StateField, Transaction } from "../../../vendor/editor/libraries.mjs";
import { edit } from "./context.js";
import { escapeText, fitIntoCell, hasKind, isSpace, newSpan, placeMarks, toUnits, withoutKind } from "./inline-writer.js";
import { inlineSyntax, lineAt, marksOf, spansAt, takesFormats, textAt } from "./syntax.js";

const LOOK_AROUND = 40; // characters in which spaces or marks beside a position are sought

export const setPending = StateEffect.define();

/** The `spans` for the text that is typed next, at `from`. Markdown has no way to store a format without text. */
export const pendingFormats = StateField.define({
  create: () => null,
  update(pending, transaction) {
    const effect = transaction.effects.find((each) => each.is(setPending));
    if (effect || !pending) {
      return effect?.value ?? null;
    }
    const { changes, newSelection, startState } = transaction;
    const { head } = startState.selection.main;
    if (transaction.annotation(Transaction.remote) || transaction.isUserEvent("input.type.compose")) {
      return { ...pending, from: changes.mapPos(pending.from, -1) };
    }
    return changes.empty && newSelection.main.head === head ? pending : null;
  },
});

/** Return the visible units of a range, each with its `from` and `to`. */
export function readUnits(state, from, to) {
  const units = [];
  for (let position = from; position < to;) {
    const line = lineAt(state, position);
    const { spans, atoms } = inlineSyntax(state, position, Math.min(to, line.to));
    const marks = marksOf(spans);
    while (position < to && position <= line.to) {
      const mark = marks.find((each) => each.from <= position && position < each.to);
      if (mark) {
        position = mark.to;
        continue;
      }
      const isBreak = position === line.to;
      const characterEnd = position + (line.text.codePointAt(position - line.from) > 0xffff ? 2 : 1);
      const end = Math.min(
        to,
        isBreak ? lineAt(state, position + 1).start : (atoms.find((atom) => atom.from === position)?.to ?? characterEnd),
      );
      const around = spans.filter((span) => span.start <= position && position < span.end);
      units.push({ from: position, to: end, text: state.sliceDoc(position, end), spans: around, isBreak });
      position = end;
    }
  }
  return units;
}

/** Widen a range to the formats that touch it, and a character more, on which their marks depend. */
function widen(state, from, to) {
  from -= / *$/.exec(state.sliceDoc(Math.max(0, from - LOOK_AROUND), from))[0].length;
  const touching = (position) => {
    const { spans, atoms } = inlineSyntax(state, position);
    return [...spans, ...atoms];
  };
  for (let found; from > 0 && (found = touching(from).find((each) => each.from < from));) {
    from = found.from;
  }
  for (let found; (found = touching(to).find((each) => each.to > to));) {
    to = found.to;
  }
  return { from: Math.max(from - 1, state.doc.lineAt(from).from), to: Math.min(to + 1, state.doc.lineAt(to).to) };
}

/** Return the smallest single change that turns a range into `text`. */
export function smallestChange(state, from, to, text) {
  const [old, wanted] = [[...state.sliceDoc(from, to)], [...text]];
  let first = 0;
  while (first < old.length && old[first] === wanted[first]) {
    from += old[first++].length;
  }
  while (old.length > first && old.at(-1) === wanted.at(-1) && wanted.length > first) {
    to -= old.pop().length;
    wanted.pop();
  }
  return { from, to, insert: wanted.slice(first).join("") };
}

/** Return the `changes` that turn `range` into `units`, and these as `placed`, with their new `start` and `end`. */
function rewrite(state, range, units) {
  const placed = placeMarks(units);
  const changes = [];
  let [kept, position, inserted] = [range.from, range.from, ""];
  const changeUpTo = (to) => (inserted || kept < to) && changes.push(smallestChange(state, kept, to, inserted));
  for (const unit of placed) {
    unit.start = position + unit.before.length;
    unit.end = unit.start + unit.text.length;
    position = unit.end + unit.after.length;
    if (unit.from === undefined) {
      inserted += unit.before + unit.text + unit.after;
    } else {
      inserted += unit.before;
      changeUpTo(unit.from);
      [kept, inserted] = [unit.to, unit.after];
    }
  }
  changeUpTo(range.to);
  return { changes, placed };
}

/** Let the spaces at the end of `units` continue a format, so that bold words become one bold passage. */
function continueOverSpaces(units, spans) {
  const last = units.findLastIndex((unit) => unit.text !== " ");
  const shared = units[last]?.spans.filter(({ kind }) => kind !== "link" && kind !== "code" && hasKind(spans, kind)) ?? [];
  for (const unit of units.slice(last + 1)) {
    unit.spans = [...unit.spans, ...shared];
  }
}

/** Return the `changes` and `selection` that replace a range with `source` in the formats `spans`, and where that will `start`. */
export function replaceText(state, { from, to }, source, spans = []) {
  const range = widen(state, from, to);
  const before = readUnits(state, range.from, from);
  const added = spans.length || !source ? toUnits(source, spans) : [{ text: source, spans }];
  continueOverSpaces(before, spans);
  const { changes, placed } = rewrite(state, range, [...before, ...added, ...readUnits(state, to, range.to)]);
  const last = placed[before.length + added.length - 1];
  const anchor = last ? last.end + (last.after.includes("](") ? last.after.length : 0) : range.from;
  return { changes, selection: { anchor }, start: source ? placed[before.length].start : anchor };
}

/** Return the changes that replace each of the sorted `ranges` with `text`, in the format of its beginning. */
export function replaceRanges(state, ranges, text) {
  const groups = []; // of ranges whose surroundings overlap
  for (const range of ranges) {
    const around = widen(state, range.from, range.to);
    if (!(groups.at(-1)?.to > around.from)) {
      groups.push({ from: around.from, ranges: [] });
    }
    groups.at(-1).to = around.to;
    groups.at(-1).ranges.push(range);
  }
  return groups.map((group) => {
    const units = readUnits(state, group.from, group.to).flatMap((unit) => {
      const range = group.ranges.find(({ from, to }) => from < unit.to && unit.from < to);
      if (!range || range.from < unit.from) {
        return range ? [] : unit;
      }
      const line = lineAt(state, unit.from);
      const source = takesFormats(line) && !hasKind(unit.spans, "code") ? escapeText(text) : text;
      return toUnits(line.cells ? fitIntoCell(source) : source, unit.spans);
    });
    return rewrite(state, group, units).changes;
  });
}

function canFormat(state, unit) {
  const { start, end } = textAt(state, unit.from);
  return takesFormats(lineAt(state, unit.from)) && start <= unit.from && unit.to <= end;
}

/** Return the `changes` and `selection` that give the text of a range the formats `change(spans)`. */
export function formatText(state, { from, to }, change) {
  const range = widen(state, from, to);
  const units = readUnits(state, range.from, range.to).map((unit) => {
    const isChosen = from <= unit.from && unit.to <= to && canFormat(state, unit);
    return isChosen ? { ...unit, spans: change(unit.spans), isChosen } : unit;
  });
  const first = units.findIndex((unit) => unit.isChosen);
  if (first < 0) {
    return { changes: [], selection: { anchor: from, head: to } };
  }
  continueOverSpaces(units.slice(0, first), units[first].spans);
  const { changes, placed } = rewrite(state, range, units);
  return { changes, selection: { anchor: placed[first].start, head: placed.findLast((unit) => unit.isChosen).end } };
}

/** Return the formats at the cursor, or those that the first `maxLength` characters of the selection all have. */
export function selectedFormats(state, maxLength = Infinity) {
  const { from, to, empty } = state.selection.main;
  if (empty) {
    return state.field(pendingFormats)?.spans ?? spansAt(state, from);
  }
  const units = readUnits(state, from, Math.min(to, from + maxLength)).filter((unit) => !isSpace(unit) && canFormat(state, unit));
  return units[0]?.spans.filter(({ kind }) => units.every((unit) => hasKind(unit.spans, kind))) ?? [];
}

function changeFormats(view, change) {
  const { state } = view;
  const range = state.selection.main;
  const pending = () => ({ effects: setPending.of({ from: range.from, spans: change(selectedFormats(state)) }) });
  return edit(view, range.empty ? pending() : formatText(state, range, change));
}

export const toggleFormat = (kind) => (view) => {
  const isOn = hasKind(selectedFormats(view.state), kind);
  return changeFormats(view, (spans) => (isOn ? withoutKind(spans, kind) : [...spans, newSpan(kind)]));
};

export const clearFormats = (view) => changeFormats(view, (spans) => spans.filter(({ kind }) => kind === "link"));
