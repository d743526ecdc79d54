// The dialog of the calendar, with the details or the form of an event or a task.

import { loadPage } from "../navigation.js";
import { hideNotice, showNotice } from "../notice.js";
import { confirmed } from "./changes.js";
import { enhance } from "./forms.js";

export class Panel {
  #dialog;
  #actions;
  #opening = new AbortController();

  /** `actions`: submit(submission), which returns when the server has answered, closed() and missed(). */
  constructor(dialog, actions) {
    this.#dialog = dialog;
    this.#actions = actions;
    dialog.addEventListener("close", () => actions.closed());
    dialog.addEventListener("click", (event) => {
      const isBeside = event.target === dialog && !dialog.querySelector("[data-event-form], [data-task-form]");
      if (isBeside || event.target.closest("a[data-close]")) {
        event.preventDefault();
        dialog.close();
      }
    });
  }

  /** Open the dialog at once, so that further keys are no shortcuts, and then load its content. */
  async open(url, title) {
    this.#opening.abort();
    const { signal } = (this.#opening = new AbortController());
    const isNew = new URL(url, location.href).pathname === "/calendar/new";
    const early = this.#showLoading(title, isNew);
    const isWanted = () => !signal.aborted && this.#dialog.open;
    try {
      if (!isNew) {
        await confirmed();
      }
      const content = (await loadPage(url)).querySelector("[data-panel]");
      if (isWanted() && content) {
        this.#show(content, url);
        takeOver(early, content.querySelector("[data-event-form]"));
      } else if (isWanted()) {
        location.assign(url);
      }
    } catch (error) {
      if (isWanted()) {
        this.#dialog.close();
        showNotice(error.message);
        this.#actions.missed();
      }
    }
  }

  /** Return the form for what is typed meanwhile. */
  #showLoading(title, isNew) {
    const content = document.getElementById("loading-panel").content.firstElementChild.cloneNode(true);
    const form = content.querySelector("form");
    const heading = Object.assign(document.createElement("h1"), { id: "event-heading", dir: "auto", tabIndex: -1, textContent: title });
    content.querySelector("header").append(heading);
    form.hidden = !isNew;
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      form.dataset.isSubmitted = "";
    });
    this.#mount(content);
    (isNew ? form.elements.title : heading).focus();
    return form;
  }

  #mount(content) {
    if (content.parentElement !== this.#dialog) {
      this.#dialog.replaceChildren(content);
    }
    if (!this.#dialog.open) {
      this.#dialog.showModal();
    }
  }

  #show(content, url) {
    this.#mount(content);
    enhance(content, url, async (submission) => {
      this.#dialog.close();
      await this.#actions.submit(submission);
      const again = submission.again();
      if (again && submission.form.matches("[data-event-form], [data-task-form]")) {
        while (this.#dialog.open) {
          await new Promise((resolve) => this.#dialog.addEventListener("close", resolve, { once: true }));
        }
        hideNotice();
        this.#show(again, url);
      }
    });
  }
}

function takeOver(early, form) {
  const title = early.elements.title.value;
  if (title) {
    form.elements.title.value = title;
    // A restored draft has other fields that the user has not seen yet.
    if ("isSubmitted" in early.dataset && form.querySelector("[data-restored]").hidden) {
      form.requestSubmit();
    }
  }
}
