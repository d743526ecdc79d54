// Shows the source as formatted text. Only the lines in view are decorated, and the source is never changed.

import { BlockWrapper, Decoration, EditorView, ViewPlugin } from "../../../vendor/editor/libraries.mjs";
import { linkTarget } from "./addresses.js";
import { isFormatted } from "./context.js";
import { decodeEntities } from "./html-tags.js";
import { isMention } from "./mention-syntax.js";
import {
  cursorLine,
  htmlOf,
  inlineSyntax,
  isGap,
  isOnlyMarks,
  itemNumber,
  lineAfter,
  lineAt,
  linesIn,
  marksOf,
  readCells,
  takesFormats,
  unescapeAll,
} from "./syntax.js";
import { CheckboxWidget, HtmlWidget, TextWidget, pictureWidget } from "./widgets.js";

const BULLETS = ["•", "◦", "▪"];
const TAGS = { bold: "strong", italic: "em", strike: "s", code: "code" };
const INLINE_ELEMENT = /^(b|cite|code|del|dfn|em|i|ins|kbd|li|mark|ol|q|rp|rt|ruby|s|samp|small|strike|strong|sub|sup|tt|u|ul|var)$/;
const plainLine = Decoration.line({ attributes: { dir: "auto" } });
const unbroken = Decoration.mark({ class: "md-unbroken" });

const hide = (from, to, widget) => (from < to ? [Decoration.replace({ widget }).range(from, to)] : []);

function linkMark(state, link) {
  const href = linkTarget(state, link);
  const attributes = { href, tabindex: "-1", ...(link.kind && isMention(state, link) && { class: "mention" }) };
  return Decoration.mark(href ? { tagName: "a", attributes } : { class: "md-unsafe-link" });
}

function decorateAtom(state, atom) {
  const { kind, from, to, address } = atom;
  if (kind === "escape") {
    // Browsers can wrap a line at whatever is hidden, also within a word.
    const [letter] = /[\d\p{Cased}]\p{M}*$/u.exec(state.sliceDoc(Math.max(0, from - 4), from)) ?? [];
    return [...hide(from, from + 1), ...(letter ? [unbroken.range(from - letter.length, to)] : [])];
  }
  if (kind === "picture") {
    return hide(from, to, pictureWidget(state, address, unescapeAll(state.sliceDoc(atom.start, atom.end))));
  }
  const textContent = kind === "break" ? "\n" : decodeEntities(state.sliceDoc(from, to));
  return hide(from, to, new TextWidget({ className: `md-${kind}`, textContent }));
}

// HTML is edited as source, so it shows its tags while an end of the selection is in it.
const isEdited = (selection, { from, to }) => [selection?.anchor, selection?.head].some((end) => from <= end && end <= to);

function decorateTag(state, line, { name, attributes, partner, from, to }, selection) {
  const [start, end] = [Math.max(to, line.start), Math.min(partner?.from ?? to, line.to)];
  const isLink = name === "a" && attributes.href;
  const mark = isLink ? linkMark(state, { address: attributes.href }) : INLINE_ELEMENT.test(name) && Decoration.mark({ tagName: name });
  const widget = name === "img" && from >= line.from ? pictureWidget(state, attributes.src ?? "", attributes.alt ?? "", attributes.width) : undefined;
  return [
    ...(mark && start < end ? [mark.range(start, end)] : []),
    ...(isEdited(selection, line) ? [] : hide(Math.max(from, line.start), Math.min(to, line.to), widget)),
  ];
}

/** The first line of a block of HTML shows all of it. */
function decorateHtml(state, line, attributes, html) {
  const isFirst = line.from <= line.htmlBlock.from;
  const marker = hide(line.from, line.start, line.list && markerWidget(state, line));
  const text = [...marker, ...hide(line.start, line.to, isFirst ? new HtmlWidget({ html }) : undefined)];
  const classes = attributes.class.replace("md-raw", isFirst ? "md-html" : "md-html md-collapsed");
  return { attributes: { ...attributes, class: classes }, cells: [], text };
}

function decorateInline(state, line, selection) {
  const { spans, atoms, urls, tags } = inlineSyntax(state, line.from, line.to);
  const formats = [...spans, ...urls].flatMap((span) => {
    const [from, to] = [Math.max(span.start, line.start), Math.min(span.end, line.to)];
    return from < to ? (span.kind in TAGS ? Decoration.mark({ tagName: TAGS[span.kind] }) : linkMark(state, span)).range(from, to) : [];
  });
  const marks = marksOf(spans).filter(({ from, to }) => line.from <= from && to <= line.to);
  return [
    ...formats,
    ...marks.flatMap(({ from, to }) => hide(from, to)),
    ...atoms.flatMap((atom) => decorateAtom(state, atom)),
    ...tags.flatMap((tag) => decorateTag(state, line, tag, selection)),
  ];
}

function markerWidget(state, line) {
  if (line.list === "tasks") {
    return new CheckboxWidget({ checked: line.isDone, disabled: state.readOnly });
  }
  const textContent = line.list === "numbers" ? `${itemNumber(state, line.item)}.` : BULLETS[(line.depth - 1) % BULLETS.length];
  return new TextWidget({ className: "md-marker", textContent });
}

function decorateCells(state, line) {
  const columns = readCells(lineAfter(state, lineAt(state, line.block.from))).map(({ start, end }) => state.sliceDoc(start, end));
  return line.cells.map(({ from, to }, index) => {
    const alignment = columns[index]?.endsWith(":") ? (columns[index].startsWith(":") ? "center" : "end") : "start";
    const style = `--columns: ${Math.max(columns.length, line.cells.length)}; text-align: ${alignment}`;
    const attributes = { role: line.isHeader ? "columnheader" : "cell", "aria-colindex": String(index + 1), dir: "auto", style };
    const mark = Decoration.mark({ class: "md-cell", attributes, inclusiveStart: true });
    // The cell includes hidden marks at its end. With `inclusiveEnd`, it would overlap the next one.
    mark.endSide = mark.startSide - 1;
    return mark.range(from, to);
  });
}

function lineAttributes(state, line, hasCursor) {
  const isCollapsed = !hasCursor && !line.list && (isOnlyMarks(line) || isGap(state, line));
  const classes = [`md-${line.kind}`, isCollapsed && "md-collapsed", line.quotes && "md-quote", line.isDone && "md-done"];
  return {
    class: classes.filter(Boolean).join(" "),
    ...(!line.cells && { dir: "auto" }),
    ...((line.depth || line.quotes) && { style: `--depth: ${line.depth}; --quotes: ${line.quotes}` }),
    ...(line.kind === "heading" && { role: "heading", "aria-level": String(line.level) }),
    ...(line.kind === "row" && { role: "row" }),
    ...(line.kind === "rule" && { role: "separator" }),
    ...(!takesFormats(line) && { spellcheck: "false" }),
  };
}

/** Return the `attributes` of a line, and the decorations of its `cells` and `text`. Some marks are shown at the `selection`, if any. */
export function decorateLine(state, line, selection) {
  const hasCursor = selection?.empty && isEdited(selection, line);
  const attributes = lineAttributes(state, line, hasCursor);
  const html = line.htmlBlock && !isEdited(selection, line.htmlBlock) && htmlOf(state, line.htmlBlock);
  if (html) {
    return decorateHtml(state, line, attributes, html);
  }
  if (isOnlyMarks(line) && !hasCursor) {
    return { attributes, cells: [], text: hide(line.from, line.to, line.list && markerWidget(state, line)) };
  }
  const text = [
    ...hide(line.from, line.start, line.list && markerWidget(state, line)),
    ...(line.cells?.flatMap((cell) => [...hide(cell.from, cell.start), ...hide(cell.end + 1, cell.to)]) ?? []),
    ...(takesFormats(line) ? decorateInline(state, line, selection) : []),
    ...hide(line.cells?.at(-1).to ?? line.end, line.to),
  ];
  return { attributes, cells: line.cells ? decorateCells(state, line) : [], text };
}

const tableWrapper = BlockWrapper.create({ tagName: "div", attributes: { class: "md-table", role: "table" } });

class Decorations {
  constructor(view) {
    this.decorate(view);
  }

  update({ view, state, startState, docChanged, viewportChanged, selectionSet, transactions }) {
    const isReconfigured = transactions.some((each) => each.reconfigured) || state.readOnly !== startState.readOnly;
    if (docChanged || viewportChanged || selectionSet || isReconfigured) {
      this.decorate(view);
    }
  }

  decorate({ state, viewport }) {
    const [text, cells, tables] = [[], [], new Map()];
    // CodeMirror also draws the ends of the selection when they are out of view.
    const lines = new Set([...linesIn(state, viewport), cursorLine(state), lineAt(state, state.selection.main.anchor)]);
    for (const line of lines) {
      if (!state.facet(isFormatted)) {
        text.push(plainLine.range(line.from));
        continue;
      }
      const decorated = decorateLine(state, line, state.readOnly ? null : state.selection.main);
      text.push(Decoration.line({ attributes: decorated.attributes }).range(line.from), decorated.text);
      cells.push(decorated.cells);
      if (line.cells) {
        tables.set(line.block.from, tableWrapper.range(state.doc.lineAt(line.block.from).from, line.block.to));
      }
    }
    this.text = Decoration.set(text.flat(), true);
    this.cells = Decoration.set(cells.flat(), true);
    this.tables = BlockWrapper.set([...tables.values()], true);
  }
}

export const decorations = ViewPlugin.fromClass(Decorations, {
  decorations: (plugin) => plugin.text,
  provide: (plugin) => [
    // The selections and comments of others must not split a cell.
    EditorView.outerDecorations.of((view) => view.plugin(plugin)?.cells ?? Decoration.none),
    EditorView.blockWrappers.of((view) => view.plugin(plugin)?.tables ?? BlockWrapper.set([])),
  ],
});
