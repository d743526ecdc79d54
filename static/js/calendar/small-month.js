// The small month beside the grid. It marks the days that are shown, and leads to others.

import { addDays, addMonths, clockText, startOfWeek } from "./dates.js";

const WEEKS = 6;
const dayText = (day, options) => clockText(`${day}T00:00`, options);

/** Return the day that a key moves to, as in the date picker of the ARIA practices, or undefined. */
function afterKey(day, { key, shiftKey }) {
  const forward = document.dir === "rtl" ? -1 : 1;
  const days = { ArrowLeft: -forward, ArrowRight: forward, ArrowUp: -7, ArrowDown: 7 }[key];
  const months = { PageUp: -1, PageDown: 1 }[key];
  if (days || months) {
    return days ? addDays(day, days) : addMonths(day, shiftKey ? 12 * months : months);
  }
  return { Home: startOfWeek(day), End: addDays(startOfWeek(day), 6) }[key];
}

export class SmallMonth {
  #root;
  #table;
  #shown = {};
  #cursor = ""; // the day that Tab stops at. Its month is drawn.

  /** `choose(day)` is called for a click or Enter. */
  constructor(root, choose) {
    this.#root = root;
    this.#table = root.querySelector("table");
    root.addEventListener("click", ({ target }) => {
      const { day, months } = target.closest("button")?.dataset ?? {};
      if (day) {
        choose(day);
      } else if (months) {
        this.#draw(addMonths(this.#cursor, Number(months)));
      }
    });
    this.#table.addEventListener("keydown", (event) => {
      const day = !event.altKey && !event.ctrlKey && !event.metaKey && afterKey(event.target.dataset.day, event);
      if (day) {
        event.preventDefault();
        this.#draw(day);
      }
    });
  }

  /** Show the month of `date`, and mark the days from `first` to `last`. */
  show(shown) {
    if (JSON.stringify(shown) !== JSON.stringify(this.#shown)) {
      this.#shown = shown;
      this.#draw(shown.date);
    }
  }

  #draw(cursor) {
    const hasFocus = this.#table.contains(document.activeElement);
    const start = startOfWeek(`${cursor.slice(0, 7)}-01`);
    const week = (number) => Array.from({ length: 7 }, (_, offset) => addDays(start, 7 * number + offset));
    this.#cursor = cursor;
    this.#root.querySelector("h2 button").textContent = dayText(cursor, { month: "long", year: "numeric" });
    this.#table.replaceChildren();
    const head = this.#table.createTHead().insertRow();
    for (const day of week(0)) {
      const cell = Object.assign(document.createElement("th"), { scope: "col", abbr: dayText(day, { weekday: "long" }) });
      head.appendChild(cell).textContent = dayText(day, { weekday: "narrow" });
    }
    const body = this.#table.createTBody();
    for (let number = 0; number < WEEKS; number++) {
      const row = body.insertRow();
      week(number).forEach((day) => this.#fill(row.insertCell(), day));
    }
    if (hasFocus) {
      this.#table.querySelector('[tabindex="0"]').focus();
    }
  }

  #fill(cell, day) {
    const { first, last, today } = this.#shown;
    const button = cell.appendChild(document.createElement("button"));
    cell.ariaSelected = first <= day && day <= last;
    button.type = "button";
    button.dataset.day = day;
    button.tabIndex = day === this.#cursor ? 0 : -1;
    button.textContent = Number(day.slice(8));
    button.ariaLabel = dayText(day, { dateStyle: "full" });
    button.ariaCurrent = day === today ? "date" : null;
    button.classList.toggle("other-month", !day.startsWith(this.#cursor.slice(0, 7)));
  }
}
