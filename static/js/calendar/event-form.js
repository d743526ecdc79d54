// Help in the form of an event: the end follows the start, repetitions name their days, and attendees' free times are shown.

import { request } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { parsePage } from "../core/navigation.js";
import { clockText, later, minutesBetween, weekdayOf } from "./dates.js";
import { editLinks } from "./event-links.js";

const WEEKDAYS = ["SU", "MO", "TU", "WE", "TH", "FR", "SA"];
const PAUSE_MS = 300;
const TIME_FIELDS = [
  ...["opened", "quick", "scope", "start_date", "start_time", "end_date", "end_time", "all_day", "zone"],
  ...["repeat", "interval", "days", "monthly", "ends", "until", "count"],
];

function timeOf(form, name) {
  return `${form.elements[`${name}_date`].value}T${form.elements[`${name}_time`].value || "00:00"}`;
}

function nameMonthlyDays(form, start) {
  const day = Number(start.slice(8, 10));
  const weekday = clockText(start, { weekday: "long" });
  const byWeek = [
    tr("on the first {weekday}", { weekday }),
    tr("on the second {weekday}", { weekday }),
    tr("on the third {weekday}", { weekday }),
    tr("on the fourth {weekday}", { weekday }),
    tr("on the last {weekday}", { weekday }),
  ];
  const texts = { day: tr("on day {number}", { number: day }), weekday: byWeek[Math.floor((day - 1) / 7)], last_weekday: byWeek.at(-1) };
  for (const option of form.elements.monthly?.options ?? []) {
    option.textContent = texts[option.value] ?? option.textContent;
  }
}

function followStart(form) {
  let start = timeOf(form, "start");
  nameMonthlyDays(form, Number.isNaN(weekdayOf(start)) ? "2000-01-01T00:00" : start);
  form.addEventListener("input", ({ target }) => {
    const now = timeOf(form, "start");
    // While a year is typed, it passes through 0002, 0020 and 0202.
    if (!target.name?.startsWith("start_") || !target.value || !(now >= "1000") || Number.isNaN(weekdayOf(now))) {
      return;
    }
    const minutes = minutesBetween(start, timeOf(form, "end"));
    if (minutes >= 0) {
      [form.elements.end_date.value, form.elements.end_time.value] = later(now, minutes).split("T");
    }
    const days = [...(form.elements.days ?? [])];
    if (days.every((box) => box.checked === (box.value === WEEKDAYS[weekdayOf(start)]))) {
      days.forEach((box) => (box.checked = box.value === WEEKDAYS[weekdayOf(now)]));
    }
    start = now;
    nameMonthlyDays(form, start);
  });
}

function showFreeTimes(form, place) {
  let timer = 0;
  let asked = "";
  async function ask() {
    const data = new FormData(form);
    const names = ["start_date", "start_time", "end_date", "end_time", "all_day", "zone", "attendees", "optional", "rooms", "uid"];
    const body = new URLSearchParams([...data].filter(([name]) => names.includes(name)));
    const question = String(body);
    if (question === asked) {
      return;
    }
    asked = question;
    let html = "";
    if (data.get("attendees") || data.get("optional") || data.getAll("rooms").some(Boolean)) {
      html = await request("/calendar/free-times", { method: "POST", body }).then((response) => response.text(), () => "");
    }
    if (question === asked) {
      // A button that is replaced would take the focus with it.
      if (place.contains(document.activeElement)) {
        place.focus({ preventScroll: true });
      }
      place.innerHTML = html;
      for (const mark of place.querySelectorAll("[data-hour]")) {
        mark.textContent = clockText(mark.dataset.hour, { hour: "numeric" });
      }
      for (const button of place.querySelectorAll("[data-start]")) {
        button.textContent = clockText(button.dataset.start, { weekday: "short", day: "numeric", month: "short", hour: "numeric", minute: "2-digit" });
      }
    }
  }
  form.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(ask, PAUSE_MS);
  });
  place.addEventListener("click", ({ target }) => {
    const times = target.closest("[data-start]")?.dataset;
    if (times) {
      [form.elements.start_date.value, form.elements.start_time.value] = times.start.split("T");
      form.elements.start_time.dispatchEvent(new Event("input", { bubbles: true }));
      [form.elements.end_date.value, form.elements.end_time.value] = times.end.split("T");
      ask();
    }
  });
  ask();
}

/** Show beside each room whether it is free for all events that the form would save. */
function showFreeRooms(form, list) {
  let timer = 0;
  let asked = "";
  function show(page) {
    const found = new Map([...page.querySelectorAll("[data-room]")].map((each) => [each.dataset.room, each.childNodes]));
    list.querySelectorAll("[data-room]").forEach((place) => place.replaceChildren(...(found.get(place.dataset.room) ?? [])));
  }
  async function ask() {
    const body = new URLSearchParams([...new FormData(form)].filter(([name]) => TIME_FIELDS.includes(name)));
    body.set("title", "");
    const question = String(body);
    if (!list.open || question === asked) {
      return;
    }
    asked = question;
    show(parsePage("")); // What is shown was for another time.
    try {
      const html = await (await request(list.dataset.freeRooms, { method: "POST", body })).text();
      if (question === asked) {
        show(parsePage(html));
      }
    } catch {
      if (question === asked) {
        asked = "";
        list.querySelectorAll("[data-room]").forEach((place) => (place.textContent = tr("Unknown")));
      }
    }
  }
  form.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(ask, PAUSE_MS);
  });
  list.addEventListener("toggle", ask);
  ask();
}

/** A single event has no repetition or calendar of its own. */
function widenScope(form) {
  form.addEventListener("input", ({ target }) => {
    const { scope } = form.elements;
    if (scope?.value === "this" && (target.closest(".if-repeats") || ["repeat", "calendar"].includes(target.name))) {
      scope.value = target.name === "calendar" ? "all" : "following";
    }
  });
}

export function assist(form, showProblem) {
  widenScope(form);
  if (form.elements.start_date) {
    followStart(form);
  }
  if (form.elements.attachments) {
    editLinks(form, showProblem);
  }
  const rooms = form.querySelector("[data-free-rooms]");
  if (rooms) {
    rooms.open ||= Boolean(rooms.querySelector(":checked")); // A restored draft can have some.
    showFreeRooms(form, rooms);
  }
  // A restored draft can have some.
  if (form.elements.optional?.value) {
    form.querySelector("details.optional").open = true;
  }
  const place = form.querySelector("[data-free-times]");
  if (place) {
    showFreeTimes(form, place);
  }
}
