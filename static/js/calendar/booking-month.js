// The month of a booking page: shows another day, month or time zone without leaving the page, and moves among the days by arrow keys.

import { replacePart } from "../core/live-parts.js";
import { Navigation } from "../core/navigation.js";
import { addDays } from "./dates.js";

const MAX_WEEKS = 6;

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
const days = () => /** @type {HTMLAnchorElement[]} */ ([...document.querySelectorAll("#booking-month [data-day]")]);
const zone = () => /** @type {HTMLSelectElement} */ (byId("booking-zone"));

/** Make the month one stop for Tab. @param {Element | null | undefined} stop */
function setTabStop(stop) {
  days().forEach((day) => (day.tabIndex = day === stop ? 0 : -1));
}

function prepareMonth() {
  byId("booking-month").querySelector("table")?.setAttribute("role", "grid");
  setTabStop(days().find((day) => day.matches(":focus")) ?? days().find((day) => day.ariaCurrent));
}

/** Return the day with slots that a key moves to. @param {HTMLAnchorElement} from @param {string} key */
function afterKey(from, key) {
  const all = days();
  const forward = document.dir === "rtl" ? -1 : 1;
  const step = { ArrowLeft: -forward, ArrowRight: forward }[key];
  const weekStep = { ArrowUp: -7, ArrowDown: 7 }[key];
  if (step) {
    return all[all.indexOf(from) + step] ?? from;
  }
  if (weekStep) {
    const column = Array.from({ length: MAX_WEEKS }, (_, weeks) => addDays(from.dataset.day ?? "", (weeks + 1) * weekStep));
    return column.map((date) => all.find((day) => day.dataset.day === date)).find(Boolean) ?? from;
  }
  return { Home: all[0], End: all.at(-1) }[key];
}

/** @param {KeyboardEvent} event */
function moveFocus(event) {
  const from = days().find((day) => day === event.target);
  const next = from && !event.altKey && !event.ctrlKey && !event.metaKey && afterKey(from, event.key);
  if (next) {
    event.preventDefault();
    setTabStop(next);
    next.focus();
  }
}

/** Mark the chosen day at once. Until its slots arrive, those of another day must not be chosen. @param {URL} url */
function choose(url) {
  byId("booking-times").inert = true;
  days().forEach((day) => (day.ariaCurrent = day.dataset.day === url.searchParams.get("from") ? "date" : null));
}

/** @param {Document} page */
function show(page) {
  const shownZone = /** @type {HTMLSelectElement | null} */ (page.getElementById("booking-zone"));
  if (!shownZone) {
    location.reload(); // The page asks for its password again, or has been closed.
    return;
  }
  const wasOnDay = days().some((day) => day.matches(":focus"));
  const wasInMonth = byId("booking-month").matches(":focus-within");
  ["booking-month", "booking-times"].forEach((id) => replacePart(byId(id), page));
  document.getElementById("problem")?.remove();
  zone().value = shownZone.value;
  prepareMonth();
  if (wasInMonth && !byId("booking-month").matches(":focus-within")) {
    byId("booking-month").querySelector("a")?.focus(); // The last month has no link to the next one.
  }
  if (wasOnDay) {
    byId("booking-times").querySelector("li")?.scrollIntoView({ block: "nearest" });
  }
}

export function enhanceMonth() {
  const navigation = new Navigation({
    /** @type {(url: URL, link?: Element) => boolean} */
    owns: (url, link) => (link ? link.matches("[data-shows-days]") : !url.searchParams.has("start")),
    choose,
    show,
  });
  zone().addEventListener("change", () => {
    const url = new URL(location.href);
    url.searchParams.delete("start");
    url.searchParams.set("zone", zone().value);
    if (zone().form?.elements.namedItem("choose")) {
      url.searchParams.set("choose", "1");
    }
    navigation.go(url.href, { replace: true });
  });
  document.addEventListener("keydown", moveFocus);
  prepareMonth();
}
