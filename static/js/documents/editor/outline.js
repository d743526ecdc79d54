// The list of headings beside the text.

import { EditorView, ViewPlugin } from "../../../vendor/editor/libraries.mjs";
import { findHeading } from "../../viewer/heading-links.js";
import { context, copyTemplate, throttled } from "./context.js";
import { parser } from "./dialect.js";
import { frontMatterLength, unescapeAll } from "./syntax.js";

const MAX_HEADINGS = 2000;
const REFRESH_MS = 500;
const JUMP_MARGIN_PX = 16;
const isWide = matchMedia("(min-width: 70rem)");
const isRoomy = matchMedia("(min-width: 96rem)"); // also for the sidebar and the comments

/** Return the headings. This reads lines, because the syntax tree of a long document ends soon after the part in view. */
function findHeadings(state) {
  const headings = [];
  const start = frontMatterLength(state);
  let [from, fence, previous] = [0, null, ""];
  for (const text of state.doc.iterLines()) {
    const [, mark, rest] = (from >= start && /^ {0,3}(#{1,6}(?=\s)|`{3,}(?!.*`)|~{3,}|(?:=+|--+)(?= *$))(.*)/.exec(text)) || [];
    if (fence) {
      fence = mark?.startsWith(fence) && !rest.trim() ? null : fence;
    } else if (/^[`~]/.test(mark ?? "")) {
      fence = mark;
    } else if (rest?.trim()) {
      headings.push({ from, level: mark.length, source: text });
    } else if (mark && mark[0] !== "#" && /^(?![-*+] |\d+[.)] )[^\s>|<]/.test(previous)) {
      headings.push({ from: from - previous.length - 1, level: mark[0] === "=" ? 1 : 2, source: previous });
    }
    previous = mark ? "" : text;
    from += text.length + 1;
  }
  return headings.slice(0, MAX_HEADINGS);
}

function titleOf(source) {
  let [title, position] = ["", 0];
  parser.parse(source).iterate({
    enter({ name, from, to, node }) {
      if (/Mark$|LinkTitle/.test(name) || (name === "URL" && /Link|Image/.test(node.parent.name))) {
        title += source.slice(position, from);
        position = to;
      }
    },
  });
  return unescapeAll(title + source.slice(position)).trim();
}

function goTo(view, position) {
  const effects = EditorView.scrollIntoView(position, { y: "start", yMargin: JUMP_MARGIN_PX });
  view.dispatch({ selection: { anchor: view.state.doc.lineAt(position).to }, effects, userEvent: "select" });
  view.focus();
}

/** Go to the heading that a link such as "#next-steps" names. */
export function goToFragment(view, fragment) {
  const headings = findHeadings(view.state);
  const titles = headings.map(({ source }) => titleOf(source));
  const heading = headings[findHeading(titles, fragment)] ?? (["", "top"].includes(fragment) && { from: 0 });
  if (heading) {
    goTo(view, heading.from);
  }
}

class Outline {
  headings = [];

  constructor(view) {
    const { root } = view.state.facet(context);
    this.view = view;
    this.panel = root.querySelector("[data-outline]");
    this.button = root.querySelector("[data-command=outline]");
    this.list = this.panel.querySelector("ol");
    this.refreshSoon = throttled(() => this.refresh(), REFRESH_MS);
    this.list.addEventListener("click", ({ target }) => {
      const heading = this.headings.find(({ element }) => element.contains(target));
      if (heading) {
        this.show(isWide.matches);
        goTo(view, heading.from);
      }
    });
    [isWide, isRoomy].forEach((each) => each.addEventListener("change", () => this.show(isRoomy.matches)));
    this.show(isRoomy.matches);
  }

  show(isShown) {
    this.panel.hidden = !isShown;
    this.button.ariaPressed = String(isShown);
    this.refresh();
  }

  update({ docChanged, selectionSet, changes }) {
    if (docChanged && !this.panel.hidden) {
      this.headings.forEach((heading) => (heading.from = changes.mapPos(heading.from, 1)));
      this.refreshSoon();
    } else if (selectionSet) {
      this.markCurrent();
    }
  }

  refresh() {
    const old = this.headings;
    this.headings = this.panel.hidden ? [] : findHeadings(this.view.state);
    // The elements stay, so that the focus and a click survive what others type.
    this.headings.forEach((heading, index) => {
      heading.element = old[index]?.element ?? this.list.appendChild(copyTemplate(this.view.state, "heading"));
      if (heading.source !== old[index]?.source || heading.level !== old[index].level) {
        heading.element.firstElementChild.textContent = titleOf(heading.source) || heading.source;
        heading.element.ariaLevel = heading.level;
        heading.element.style.setProperty("--level", heading.level);
      }
    });
    old.slice(this.headings.length).forEach(({ element }) => element.remove());
    this.markCurrent();
  }

  markCurrent() {
    const { head } = this.view.state.selection.main;
    this.list.querySelector("[aria-current]")?.removeAttribute("aria-current");
    this.headings.findLast(({ from }) => from <= head)?.element.firstElementChild.setAttribute("aria-current", "location");
  }
}

export const outline = ViewPlugin.fromClass(Outline);

export function toggleOutline(view) {
  const plugin = view.plugin(outline);
  plugin.show(plugin.panel.hidden);
  return true;
}
