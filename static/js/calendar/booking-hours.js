// The hours in the form of a booking page: adds, removes and copies the rows of booking_hours.html.

import { addDays, later } from "./dates.js";

/** @type {(parent: Element, selector: string) => HTMLElement} */
const find = (parent, selector) => /** @type {HTMLElement} */ (parent.querySelector(selector));
/** @type {(row: Element, name: string) => HTMLInputElement} */
const input = (row, name) => /** @type {HTMLInputElement} */ (row.querySelector(`[name^="${name}-"]`));
/** @param {Element} group */
const rowsOf = (group) => [...group.querySelectorAll("[data-period]")];
/** @param {Element} row */
const timesOf = (row) => ({ start: input(row, "start").value, end: input(row, "end").value });
/** @param {string} time */
const hourAfter = (time) => later(`2000-01-01T${time}`, 60).slice(11);

/** Say what the times of a row mean, where that is not obvious. @param {Element} row */
function explain(row) {
  const { start, end } = timesOf(row);
  find(row, "[data-next-day]").hidden = !(start && end && end <= start && end !== "00:00");
  if (input(row, "date")) {
    find(row, "[data-closed]").hidden = Boolean(start || end);
  }
}

/** @param {Element} group @param {Record<string, string>} values */
function addRow(group, values) {
  const spare = find(group, "[data-spare]");
  const row = /** @type {HTMLElement} */ (spare.cloneNode(true));
  row.classList.remove("unscripted");
  delete row.dataset.spare;
  row.dataset.period = "";
  for (const [name, value] of Object.entries(values)) {
    input(row, name).value = value;
  }
  spare.before(row);
  explain(row);
  return row;
}

/** Return the values of a new row: the same hours on the next date, or later hours on a weekday. @param {Element} group @returns {Record<string, string>} */
function suggested(group) {
  const last = rowsOf(group).at(-1);
  if (!last || !timesOf(last).end) {
    return { start: "09:00", end: "17:00" };
  }
  if (input(last, "date")) {
    const day = input(last, "date").value;
    return { ...timesOf(last), date: day && addDays(day, 1) };
  }
  const start = hourAfter(timesOf(last).end);
  return { start, end: hourAfter(start) };
}

/** @param {Element} source */
function copyToOpenDays(source) {
  for (const group of document.querySelectorAll("[data-weekday]:has([data-period])")) {
    if (group !== source) {
      rowsOf(group).forEach((row) => row.remove());
      rowsOf(source).forEach((row) => addRow(group, timesOf(row)));
    }
  }
}

for (const group of document.querySelectorAll("[data-periods]")) {
  rowsOf(group).forEach(explain);
  group.addEventListener("input", () => rowsOf(group).forEach(explain));
  group.addEventListener("click", ({ target }) => {
    const button = /** @type {Element} */ (target).closest("button");
    if (button?.matches("[data-add]")) {
      find(addRow(group, suggested(group)), "input").focus();
    } else if (button?.matches("[data-add-closed]")) {
      find(addRow(group, {}), "input").focus();
    } else if (button?.matches("[data-remove]")) {
      button.closest("[data-period]")?.remove();
      find(group, "[data-add]").focus();
    } else if (button?.matches("[data-copy-hours]")) {
      copyToOpenDays(group);
    }
  });
}
