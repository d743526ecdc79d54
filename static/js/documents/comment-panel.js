// The panel with the threads, in the order of the text (web/files/templates/document-comments.html).

import { isComposing } from "../core/i18n.js";
import { newId } from "../core/ids.js";
import { EditorView } from "../../vendor/editor/libraries.mjs";
import { act, showNotice } from "../core/notice.js";
import { clearSeen } from "../notifications/notifications.js";
import { Card, arrange } from "./comment-cards.js";
import { CommentDrafts } from "./comment-drafts.js";
import { Highlights } from "./comment-highlights.js";
import { Threads } from "./comment-threads.js";
import { root } from "./place.js";

const panel = root.querySelector("#comments");
const toggle = root.querySelector('[aria-controls="comments"]');
const part = (name) => panel.querySelector(`[data-${name}]`);
const hasRoom = () => matchMedia("(min-width: 75rem)").matches;

export class CommentPanel {
  #shared;
  #view;
  #threads;
  #highlights;
  #drafts = new CommentDrafts((draft) => this.#send(draft), (draft, hadFocus) => this.#afterDraft(draft, hadFocus));
  #restored = this.#drafts.restore();
  #cards = new Map();
  #active = "";
  #hasBegun = false;
  #isMoving = false;

  constructor(shared, view) {
    [this.#shared, this.#view] = [shared, view];
    this.#highlights = new Highlights(shared, view, () => this.#render());
    this.#threads = new Threads(shared, () => (this.#threads.isLoaded && !this.#hasBegun ? this.#begin() : this.#render()));
    shared.on("state", () => this.#storeMoves());
    toggle.disabled = false;
    toggle.addEventListener("click", () => (panel.hidden ? this.#open().focus() : this.#close()));
    panel.addEventListener("click", ({ target }) => this.#onClick(target));
    panel.addEventListener("keydown", (event) => event.key === "Escape" && !event.defaultPrevented && !isComposing(event) && view.focus());
    addEventListener("hashchange", () => this.#followLink());
    document.addEventListener("news", () => this.#clearNotifications());
  }

  /** Begin a comment on the selection, or on the word or line at the cursor. */
  add() {
    const { state } = this.#view;
    const { main } = state.selection;
    const range = main.empty ? state.wordAt(main.head) ?? state.doc.lineAt(main.head) : main;
    if (!state.sliceDoc(range.from, range.to).trim()) {
      showNotice(panel.dataset.selectFirst);
      return;
    }
    const id = newId();
    this.#view.dispatch({ selection: { anchor: range.to } });
    this.#write({ kind: "new", thread: id, comment: id, place: this.#highlights.placeOf(range) });
  }

  /** Show the thread at a position of the text. Only a click opens the panel for that. */
  pointAt(position, isClick) {
    const id = this.#highlights.at(position);
    if (id && isClick && panel.hidden) {
      this.#reveal(id);
    } else if (id !== this.#active && !panel.hidden) {
      this.#activate(id);
    }
  }

  async #begin() {
    this.#hasBegun = true;
    await this.#restored;
    if (this.#drafts.all.length || (hasRoom() && [...this.#threads.all.values()].some((each) => !each.isResolved))) {
      panel.hidden = false;
    }
    this.#render();
    this.#followLink();
  }

  #followLink() {
    const id = /^#comment-(\w+)$/.exec(location.hash)?.[1];
    if (id && this.#hasBegun) {
      // Otherwise the next notification of this thread would lead to the present address, and do nothing.
      history.replaceState(history.state, "", location.pathname + location.search);
      if (this.#threads.all.has(id)) {
        part("resolved").open ||= this.#threads.all.get(id).isResolved;
        this.#reveal(id);
        this.#cards.get(id).element.focus();
      } else {
        showNotice(panel.dataset.deleted);
      }
    }
  }

  #open() {
    panel.hidden = false;
    this.#render();
    return panel;
  }

  #close() {
    panel.hidden = true;
    this.#activate("");
    toggle.focus();
  }

  #activate(id) {
    this.#active = id;
    this.#drafts.dropEmpty(id);
    this.#render();
    this.#cards.get(id)?.element.scrollIntoView({ block: "nearest" });
    this.#clearNotifications();
  }

  /** Show a thread and its passage. */
  #reveal(id) {
    panel.hidden = false;
    this.#activate(id);
    const range = this.#highlights.range(id);
    this.#view.dispatch({ effects: range ? EditorView.scrollIntoView(range.from, { yMargin: 60 }) : [] });
  }

  #clearNotifications() {
    clearSeen((key) => key.startsWith(`files/comment/${root.dataset.document}/${this.#active}/`));
  }

  #render() {
    const { all, isAllowed, isLoaded, problem } = this.#threads;
    const places = new Map([...this.#drafts.all.filter(({ place }) => place).map((each) => [each.thread, each]), ...all].map(([id, { place }]) => [id, place]));
    const ids = [...new Set([...places.keys(), ...(isLoaded ? this.#drafts.all.map(({ thread }) => thread) : [])])];
    const isOpen = (id) => !all.get(id)?.isResolved || this.#drafts.of(id).length > 0;
    this.#highlights.show(places, ids.filter((id) => isOpen(id) || id === this.#active), this.#active);
    toggle.hidden = !isAllowed;
    toggle.ariaExpanded = String(!panel.hidden);
    toggle.querySelector("[data-count]").textContent = [...all.values()].filter((each) => !each.isResolved).length || "";
    if (!panel.hidden) {
      this.#renderCards(ids, isOpen);
      part("none").hidden = !isLoaded || ids.some(isOpen);
      part("problem").textContent = problem;
      part('action="add"').hidden = !this.#shared.canEdit;
    }
    this.#storeMoves();
  }

  #renderCards(ids, isOpen) {
    const hadFocus = panel.contains(document.activeElement);
    const start = (id) => this.#highlights.range(id)?.from ?? Number.MAX_SAFE_INTEGER;
    const [open, resolved] = [[], []];
    this.#cards = new Map(ids.toSorted((a, b) => start(a) - start(b)).map((id) => [id, this.#cards.get(id) ?? new Card(id)]));
    for (const [id, card] of this.#cards) {
      card.show(this.#threads.all.get(id), this.#drafts.of(id), { isActive: id === this.#active, hasPlace: Boolean(this.#highlights.range(id)) });
      (isOpen(id) ? open : resolved).push(card.element);
    }
    arrange(part("open"), open);
    arrange(part("resolved").lastElementChild, resolved);
    part("resolved").hidden = !resolved.length;
    part("count").textContent = resolved.length;
    if (hadFocus && !panel.contains(document.activeElement)) {
      panel.focus();
    }
  }

  #onClick(target) {
    const thread = target.closest("[data-thread]")?.dataset.thread;
    const element = target.closest("[data-comment]");
    const comment = element?.dataset.comment;
    const { action, question } = target.closest("[data-action]")?.dataset ?? {};
    const actions = {
      add: () => this.add(),
      close: () => this.#close(),
      show: () => this.#reveal(thread),
      reply: () => this.#write({ kind: "reply", thread, comment: newId() }),
      edit: () => this.#write({ kind: "edit", thread, comment, base: element.dataset.base, text: element.querySelector("p").textContent }),
      delete: () => confirm(question) && this.#threads.change("delete", { thread, comment }).catch((error) => showNotice(error.message)),
      resolve: () => this.#resolve(thread, true),
      reopen: () => this.#resolve(thread, false),
    };
    if (action) {
      actions[action]();
    } else if (thread && thread !== this.#active) {
      this.#reveal(thread);
    }
  }

  #write(values) {
    const { form, field } = this.#drafts.add(values);
    this.#reveal(values.thread);
    field.focus();
    form.scrollIntoView({ block: "nearest" });
  }

  async #send({ thread, comment, place, base, field }) {
    const range = place && this.#highlights.range(thread);
    const answer = await this.#threads.change("write", { thread, comment, base, text: field.value, place: range ? this.#highlights.placeOf(range) : place });
    if (answer.without_access.length) {
      showNotice(panel.dataset.withoutAccess.replace("{names}", answer.without_access.join(", ")));
    }
  }

  #afterDraft({ thread }, hadFocus) {
    this.#render();
    if (hadFocus) {
      (this.#cards.get(thread)?.element ?? this.#view).focus();
    }
  }

  #resolve(id, isResolved) {
    const show = (value) => {
      Object.assign(this.#threads.all.get(id) ?? {}, { isResolved: value });
      this.#activate(value ? "" : id);
    };
    const store = (value) => this.#threads.change("resolve", { thread: id, is_resolved: value });
    act({
      apply: () => show(isResolved),
      revert: () => show(!isResolved),
      send: () => store(isResolved),
      undo: () => store(!isResolved),
      text: isResolved ? panel.dataset.wasResolved : panel.dataset.wasReopened,
    });
  }

  /** Send the new anchors of passages, when the server has their text. If that fails, the next editor finds them by their quotes. */
  async #storeMoves() {
    const thread = !this.#isMoving && this.#shared.canEdit && this.#shared.state === "saved" && this.#highlights.takeMoved();
    if (thread) {
      this.#isMoving = true;
      await this.#threads.change("move", { thread, place: this.#highlights.placeOf(this.#highlights.range(thread)) }).catch(() => {});
      this.#isMoving = false;
      this.#storeMoves();
    }
  }
}
