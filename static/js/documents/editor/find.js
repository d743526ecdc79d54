// The bar for finding and replacing.

import {
  EditorView,
  SearchQuery,
  closeSearchPanel,
  findNext,
  findPrevious,
  getSearchQuery,
  keymap,
  openSearchPanel,
  runScopeHandlers,
  search,
  searchPanelOpen,
  setSearchQuery,
} from "../../../vendor/editor/libraries.mjs";
import { isComposing } from "../../core/i18n.js";
import { copyTemplate, edit, isFormatted, throttled } from "./context.js";
import { readUnits, replaceRanges } from "./inline-editing.js";
import { inlineSyntax, isOnlyMarks, lineAt, textAt, unescapeMarks } from "./syntax.js";

const MAX_COUNTED = 1000;
const MAX_SOUGHT = 300; // characters
const RECOUNT_MS = 300;

const MARK = /[*_~`[\]\\]/;
const ANY_MARKS = /(?:[*_~`[\\]|\]\([ -(*-\uffff]*\)){0,6}/.source;

/** Return a regular expression for `sought` that allows marks between its characters. */
function patternOf(sought) {
  const between = (left, right) => (MARK.test(left + right) ? "\\\\?" : ANY_MARKS);
  const escape = (character) => character.replace(/[$()*+.?[\\\]^{|}]/, "\\$&");
  return [...sought].map((character, index, all) => (index ? between(all[index - 1], character) : "") + escape(character)).join("");
}

/** Return what the user sees of a range within a line. A match in the address of a link could be neither shown nor checked. */
function visibleText(state, from, to) {
  if (!state.facet(isFormatted)) {
    return state.sliceDoc(from, to);
  }
  const { start, end } = textAt(state, from);
  const isInAtom = (atom) => atom.from < to && from < atom.to && (atom.kind !== "escape" || to < atom.to);
  if (from < start || to > end || isOnlyMarks(lineAt(state, from)) || inlineSyntax(state, from, to).atoms.some(isInAtom)) {
    return "";
  }
  return readUnits(state, from, to)
    .map((unit) => unescapeMarks(unit.text))
    .join("");
}

function findMatches(state, maxCount, from = 0) {
  const query = getSearchQuery(state);
  const matches = [];
  for (const cursor = query.valid && query.getCursor(state, from); cursor && matches.length < maxCount && !cursor.next().done;) {
    matches.push(cursor.value);
  }
  return matches;
}

function replace(view, isAll) {
  const { state } = view;
  const { from, to } = state.selection.main;
  const matches = isAll
    ? findMatches(state, Infinity)
    : findMatches(state, 1, from).filter((match) => match.from === from && match.to === to);
  const insert = getSearchQuery(state).replace;
  const changes = state.changes(
    state.facet(isFormatted) ? replaceRanges(state, matches, insert) : matches.map((match) => ({ ...match, insert })),
  );
  edit(view, { changes, selection: { anchor: changes.mapPos(to, 1) }, userEvent: "input.replace" });
  return isAll || findNext(view);
}

const ACTIONS = {
  next: findNext,
  previous: findPrevious,
  close: closeSearchPanel,
  one: (view) => replace(view, false),
  all: (view) => replace(view, true),
};

class FindBar {
  top = true;

  constructor(view) {
    this.view = view;
    this.dom = copyTemplate(view.state, "find");
    this.fields = this.dom.elements;
    this.fields.sought.maxLength = MAX_SOUGHT;
    this.countSoon = throttled(() => this.count(), RECOUNT_MS);
    this.dom.addEventListener("input", ({ target }) => {
      this.setQuery();
      if (target !== this.fields.replacement) {
        this.selectNearest();
      }
    });
    this.dom.addEventListener("click", ({ target }) => ACTIONS[target.closest("button")?.name]?.(view));
    this.dom.addEventListener("keydown", (event) => {
      if (!isComposing(event) && (runScopeHandlers(view, event, "find") || this.handleEnter(event))) {
        event.preventDefault();
      }
    });
  }

  handleEnter({ key, target, shiftKey }) {
    const isEnter = key === "Enter" && target.matches("input");
    if (isEnter) {
      ACTIONS[target === this.fields.replacement ? "one" : shiftKey ? "previous" : "next"](this.view);
    }
    return isEnter;
  }

  setQuery() {
    const { sought, replacement, matchCase } = this.fields;
    const test = (_, state, from, to) => visibleText(state, from, to).length === sought.value.length;
    const options = { search: patternOf(sought.value), replace: replacement.value, caseSensitive: matchCase.checked, regexp: true, test };
    this.view.dispatch({ effects: setSearchQuery.of(new SearchQuery(options)) });
  }

  selectNearest() {
    const { state } = this.view;
    const match = findMatches(state, 1, state.selection.main.from)[0] ?? findMatches(state, 1)[0];
    if (match) {
      this.view.dispatch({ selection: { anchor: match.from, head: match.to }, effects: scrollToMatch(match.from) });
    }
  }

  update({ state, startState, docChanged, selectionSet }) {
    this.fields.replacing.hidden = state.readOnly;
    if (docChanged || selectionSet || getSearchQuery(state) !== getSearchQuery(startState)) {
      this.countSoon();
    }
  }

  count() {
    const { state } = this.view;
    const { count: output, sought } = this.fields;
    const matches = findMatches(state, MAX_COUNTED + 1);
    const number = matches.findIndex(({ from, to }) => from === state.selection.main.from && to === state.selection.main.to) + 1;
    const name = (!matches.length && "none") || (matches.length > MAX_COUNTED && "many") || (number ? "position" : "total");
    const text = sought.value && output.dataset[name].replace("{number}", number).replace("{count}", Math.min(matches.length, MAX_COUNTED));
    // A screen reader would repeat the same text whenever somebody types.
    if (output.value !== text) {
      output.value = text;
    }
  }
}

const scrollToMatch = (range) => EditorView.scrollIntoView(range, { y: "center" });
const bars = new WeakMap(); // by view
const createPanel = (view) => bars.set(view, new FindBar(view)).get(view);

export function openFind(view) {
  const { from, to } = view.state.selection.main;
  const isInLine = from < to && to <= view.state.doc.lineAt(from).to;
  const sought = (isInLine && to - from <= MAX_SOUGHT && visibleText(view.state, from, to)) || (bars.get(view)?.fields.sought.value ?? "");
  openSearchPanel(view);
  const bar = bars.get(view);
  bar.fields.sought.value = sought;
  bar.setQuery();
  bar.fields.sought.focus();
  bar.fields.sought.select();
  return true;
}

const whileOpen = (command) => (view) => (searchPanelOpen(view.state) ? command(view) : openFind(view));
const again = { run: whileOpen(findNext), shift: whileOpen(findPrevious), preventDefault: true };
const KEYS = [
  { key: "Mod-h", mac: "Mod-Shift-h", run: openFind },
  { key: "Mod-g", ...again },
  { key: "F3", ...again },
  { key: "Escape", run: closeSearchPanel },
];

export const find = [search({ createPanel, scrollToMatch }), keymap.of(KEYS.map((key) => ({ ...key, scope: "editor find" })))];
