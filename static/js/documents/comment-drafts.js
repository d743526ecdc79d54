// The forms in which comments are being written. Their texts outlast a reload of the tab.

import { Drafts } from "../core/drafts.js";
import { isComposing } from "../core/i18n.js";
import { forgotten } from "../app/privacy.js";
import { Completion } from "../chat/completion.js";
import { copyPart } from "./comment-cards.js";
import { documentUrl, isGuest, storageKey } from "./place.js";

const stored = new Drafts(`comments:${storageKey}`, { isPerTab: true });

export class CommentDrafts {
  /** Each is `{kind, thread, comment, place, base, form, field}`. The kind is "new", "reply" or "edit"; only "new" has a place, and "edit" a base. */
  all = [];
  #send;
  #onClose;

  /** `send(draft)` stores one or throws. `onClose(draft, hadFocus)` is called when it has been stored or cancelled. */
  constructor(send, onClose) {
    [this.#send, this.#onClose] = [send, onClose];
  }

  async restore() {
    await forgotten;
    stored.read()?.forEach((each) => this.add(each));
  }

  of(thread) {
    return this.all.filter((each) => each.thread === thread);
  }

  add({ text = "", ...values }) {
    const form = copyPart(values.kind);
    const [field, list] = form.querySelectorAll("textarea, ul");
    const draft = { ...values, form, field };
    field.value = text;
    if (!isGuest) {
      list.id = `mentions-${draft.comment}`;
      field.setAttribute("aria-controls", list.id);
      draft.completion = new Completion(field, list, documentUrl("comments/people").split("?")[0]);
    }
    field.addEventListener("input", () => this.#keep());
    form.addEventListener("keydown", (event) => this.#onKey(event, draft));
    // Closing the suggestions would move the button away before it is released.
    form.querySelector("footer").addEventListener("mousedown", (event) => event.preventDefault());
    form.addEventListener("reset", () => this.#close(draft));
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#submit(draft);
    });
    this.all.push(draft);
    return draft;
  }

  /** Remove the forms without a text, except those of one thread. */
  dropEmpty(except) {
    this.all = this.all.filter(({ thread, field }) => thread === except || field.value.trim());
  }

  #onKey(event, draft) {
    if (event.defaultPrevented || isComposing(event)) {
      return;
    }
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
      event.preventDefault();
      draft.form.requestSubmit();
    } else if (event.key === "Escape" && !draft.field.value.trim()) {
      this.#close(draft);
    }
  }

  async #submit(draft) {
    const { form, field } = draft;
    const problem = form.querySelector('[role="alert"]');
    if (field.readOnly) {
      return;
    }
    [field.readOnly, form.ariaBusy, problem.textContent] = [true, "true", ""];
    try {
      await this.#send(draft);
      this.#close(draft);
    } catch (error) {
      [field.readOnly, form.ariaBusy, problem.textContent] = [false, null, error.message];
    }
  }

  #close(draft) {
    this.all = this.all.filter((each) => each !== draft);
    this.#keep();
    this.#onClose(draft, draft.form.contains(document.activeElement));
  }

  #keep() {
    const drafts = this.all.map(({ kind, thread, comment, place, base, field }) => ({ kind, thread, comment, place, base, text: field.value }));
    stored.save("", drafts.filter(({ text }) => text));
  }
}
