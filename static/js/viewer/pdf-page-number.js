// The field that shows the number of a PDF file's page in view, and leads to another.

import { isComposing } from "../core/i18n.js";

/** Keep the same part of the file in view when the window's width changes, for example because a phone is turned. */
function keepPlace(stage) {
  let [width, part] = [stage.offsetWidth, 0];
  stage.addEventListener("scroll", () => {
    if (stage.offsetWidth === width) {
      part = stage.scrollTop / stage.scrollHeight;
    }
  }, { passive: true });
  new ResizeObserver(() => {
    if (stage.offsetWidth !== width) {
      width = stage.offsetWidth;
      stage.scrollTop = part * stage.scrollHeight;
    }
  }).observe(stage);
}

export class PageNumber {
  value = 1;
  #field;
  #stage;
  #pages;
  #near;

  /** `near` is the set of the pages that are in view or close to it. */
  constructor(form, stage, pages, near) {
    this.#field = form.querySelector("input");
    this.#stage = stage;
    this.#pages = pages;
    this.#near = near;
    form.querySelector("[data-pdf-count]").textContent = pages.length;
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#go(Number.parseInt(this.#field.value.normalize("NFKC"), 10));
    });
    this.#field.addEventListener("focus", () => this.#field.select());
    // The number pad of an iPhone has no Enter key.
    this.#field.addEventListener("change", () => form.requestSubmit());
    form.addEventListener("keydown", (event) => event.key === "Escape" && !isComposing(event) && this.#set(this.value));
    stage.addEventListener("scroll", () => this.update(), { passive: true });
    keepPlace(stage);
  }

  /** Show the page of which most is in view. The present number stays if no page has more, for example near the end. */
  update() {
    const view = this.#stage.getBoundingClientRect();
    const partInView = (page) => {
      const { top, bottom, height } = page.getBoundingClientRect();
      return Math.max(0, Math.min(bottom, view.bottom) - Math.max(top, view.top)) / Math.min(height, view.height);
    };
    const present = this.#pages[this.value - 1];
    const best = [...this.#near].reduce((one, other) => (partInView(other) > partInView(one) + 0.01 ? other : one), present);
    if (best !== present) {
      this.#set(Number(best.dataset.page));
    }
  }

  #go(number) {
    if (Number.isNaN(number)) {
      this.#set(this.value);
    } else {
      this.#set(Math.min(Math.max(number, 1), this.#pages.length));
      this.#pages[this.value - 1].scrollIntoView();
    }
    this.#stage.focus();
  }

  #set(number) {
    this.value = number;
    this.#field.value = number;
  }
}
