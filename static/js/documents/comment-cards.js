// The card of a thread: the server's HTML, with the forms of its drafts.

import { localizeTimes } from "../core/times.js";
import { root } from "./place.js";

export const copyPart = (name) => document.importNode(root.querySelector(`[data-comment-part="${name}"]`).content.firstElementChild, true);

/** Give an element these children. The one with the focus is not moved, which would disturb typing. */
export function arrange(parent, children) {
  const wanted = new Set(children);
  [...parent.children].filter((each) => !wanted.has(each)).forEach((each) => each.remove());
  let next = parent.firstElementChild;
  for (const child of children) {
    if (child === next || (child.parentNode === parent && child.contains(document.activeElement))) {
      next = child.nextElementSibling;
    } else {
      parent.insertBefore(child, next);
    }
  }
}

/** Return the text of a quote without the most common marks of Markdown. */
function plain(quote) {
  const marks = /^ *(?:#{1,6} |> |[-*+] (?:\[[ x]\] )?)|\*\*|~~|`|!?\[(?=[^\]]*\]\()|\]\([^)]*\)/gm;
  return ("markdown" in root.dataset && quote.replace(marks, "").trim()) || quote;
}

export class Card {
  element = copyPart("card");
  #head = this.element.firstElementChild;
  #html = "";
  #parts = [];

  constructor(id) {
    this.element.dataset.thread = id;
  }

  /** `thread` is undefined if only drafts exist. */
  show(thread, drafts, { isActive, hasPlace }) {
    const { element } = this;
    const hadFocus = element.contains(document.activeElement);
    const first = drafts.find(({ kind }) => kind === "new");
    this.#parse(thread?.html ?? "");
    const [quote, lost, deleted] = this.#head.children;
    const text = plain(this.#parts[0]?.dataset.quote ?? first?.place.passage.quote ?? "");
    if (quote.textContent !== text) {
      quote.textContent = text;
    }
    quote.hidden = !text.trim();
    deleted.hidden = Boolean(thread || first);
    lost.hidden = hasPlace || !deleted.hidden;
    element.ariaCurrent = isActive ? "true" : null;
    const parts = this.#parts.map((part) => drafts.find(({ comment }) => comment === part.dataset.comment)?.form ?? part);
    arrange(element, [...new Set([this.#head, ...parts, ...drafts.map(({ form }) => form)])]);
    if (hadFocus && !element.contains(document.activeElement)) {
      element.focus({ preventScroll: true });
    }
  }

  #parse(html) {
    if (html !== this.#html) {
      const { content } = Object.assign(document.createElement("template"), { innerHTML: html });
      localizeTimes(content);
      [this.#html, this.#parts] = [html, [...content.children]];
    }
  }
}
