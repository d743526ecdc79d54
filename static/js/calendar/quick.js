// The short form of a new event, which opens beside a chosen time.

import { DAY_MINUTES, later } from "./dates.js";

/** The key of the form's draft. With `start`, a restored draft leaves the chosen time alone. */
export const QUICK_URL = "/calendar/quick?start";

/** @type {(form: HTMLFormElement, name: string) => HTMLInputElement} */
const field = (form, name) => /** @type {HTMLInputElement} */ (form.elements.namedItem(name));

/**
 * Return the content of the popover. `end` is exclusive; without it, the event lasts an hour or a day.
 * @param {{ start: string, end?: string, allDay?: boolean }} times
 */
export function quickContent({ start, end, allDay = false }) {
  const template = /** @type {HTMLTemplateElement} */ (document.getElementById("quick-event"));
  const content = /** @type {HTMLElement} */ (document.importNode(template.content, true).firstElementChild);
  const form = /** @type {HTMLFormElement} */ (content.querySelector("form"));
  const lastDay = (end ? later(end, -DAY_MINUTES) : start).slice(0, 10);
  const times = allDay ? { start: `${start.slice(0, 10)}T09:00`, end: `${lastDay}T10:00` } : { start, end: end || later(start, 60) };
  for (const [name, time] of Object.entries(times)) {
    [field(form, `${name}_date`).value, field(form, `${name}_time`).value] = time.split("T");
  }
  field(form, "all_day").checked = allDay;
  field(form, "nonce").value = crypto.getRandomValues(new Uint32Array(4)).join("-");
  return content;
}

/** Return the URL of the full form with the values of the short one, except its title. @param {HTMLFormElement} form */
export function fullFormUrl(form) {
  const [start, end] = ["start", "end"].map((name) => `${field(form, `${name}_date`).value}T${field(form, `${name}_time`).value || "00:00"}`);
  const query = new URLSearchParams({ start, end, calendar: field(form, "calendar").value });
  if (field(form, "all_day").checked && field(form, "end_date").value) {
    query.set("all_day", "on");
    query.set("end", later(end, DAY_MINUTES));
  }
  for (const [name, value] of new FormData(form)) {
    if (value && ["attendees", "place", "rooms"].includes(name)) {
      query.append(name, String(value));
    }
  }
  return `/calendar/new?${query}`;
}
