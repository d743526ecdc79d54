// The page of the calendar. Each view is a page of the server, whose parts replace those that are shown.

import { subscribe } from "../events.js";
import { postForm, request } from "../http.js";
import { hideNotice, showNotice } from "../notice.js";
import { localizeTimes } from "../times.js";
import { enhance, takeResult } from "./forms.js";
import { Grid } from "./grid.js";

const YEAR_S = 365 * 24 * 3600;
const panel = document.getElementById("panel");
const scopeDialog = document.getElementById("scope");
const heading = document.getElementById("period");
const state = () => JSON.parse(document.getElementById("state").dataset.state);

const sources = new Map(); // the HTML of each part as the server has sent it
const etags = new Map(); // for those in the grid, the ETags after the moves that it does not show yet
let steps = Promise.resolve();
let isRefreshDue = false;
let isMoving = false; // from the drop of an event until the server has answered

/** Run an action after the earlier ones, so that it works on their result. */
function inTurn(action) {
  steps = steps.then(action).catch((error) => showNotice(error.message));
}

async function fetchPage(url) {
  return new DOMParser().parseFromString(await (await request(url)).text(), "text/html");
}

function setTitle(text) {
  heading.textContent = text;
  document.title = `${text} · Calendar · PennCloud`;
}

function draw() {
  const shown = state();
  grid.show(shown);
  etags.clear();
  if (shown.view === "agenda") {
    setTitle("Agenda");
  }
  if (document.activeElement.id !== "date") {
    document.getElementById("date").value = shown.date;
  }
  for (const box of document.querySelectorAll("[data-color]")) {
    box.style.setProperty("--color", box.dataset.color);
  }
  document.cookie = `penncloud_calendar=${shown.view}; path=/calendar; max-age=${YEAR_S}; samesite=lax`;
}

async function load(url) {
  const page = await fetchPage(url);
  const focused = document.activeElement.id;
  for (const part of page.querySelectorAll("[data-part]")) {
    if (sources.get(part.id) !== part.outerHTML) {
      sources.set(part.id, part.outerHTML);
      localizeTimes(part);
      const old = document.getElementById(part.id);
      const top = url === location.href ? old.scrollTop : 0;
      old.replaceWith(part);
      part.scrollTop = top;
    }
  }
  if (focused && document.activeElement === document.body) {
    document.getElementById(focused)?.focus();
  }
}

/** Show the address that `urlOf` returns when it is its turn. */
function go(urlOf, record = "pushState") {
  inTurn(async () => {
    const url = urlOf();
    await load(url);
    history[record](null, "", url);
    draw();
  });
}

function refresh() {
  isRefreshDue = true;
  inTurn(async () => {
    const isFree = () => !grid.isBusy && !isMoving;
    if (isRefreshDue && isFree()) {
      isRefreshDue = false;
      await load(location.href);
      if (isFree()) {
        draw();
      } else {
        isRefreshDue = true;
      }
    }
  });
}

/** Tell what the server has done, and offer to take it back. */
function showResult({ message, undo }) {
  const takeBack = () => {
    inTurn(async () => showResult(await postForm("/calendar/undo", new URLSearchParams({ undo }))));
  };
  showNotice(message, undo ? takeBack : undefined);
  refresh();
}

async function openPanel(url) {
  try {
    const content = (await fetchPage(url)).querySelector("[data-panel]");
    if (!content) {
      location.assign(url);
      return;
    }
    hideNotice();
    panel.replaceChildren(content);
    if (!panel.open) {
      panel.showModal();
    }
    enhance(content, url, (result) => {
      panel.close();
      showResult(result);
    });
  } catch (error) {
    panel.close();
    showNotice(error.message);
    refresh();
  }
}

/** Ask which events of a series are meant. Return "" if the user cancels. */
function askScope() {
  scopeDialog.returnValue = "";
  scopeDialog.showModal();
  return new Promise((resolve) => scopeDialog.addEventListener("close", () => resolve(scopeDialog.returnValue), { once: true }));
}

function move(event, times) {
  isMoving = true;
  inTurn(async () => {
    try {
      const hasMoved = times.start !== event.start || times.end !== event.end;
      const scope = hasMoved && (event.repeats ? await askScope() : "all");
      if (scope) {
        const etag = etags.get(event.etag) ?? event.etag;
        const result = await postForm(event.moveUrl, new URLSearchParams({ ...times, scope, etag }));
        if (!event.repeats) {
          etags.set(event.etag, result.etag);
        }
        showResult(result);
      }
    } finally {
      isMoving = false;
      refresh();
    }
  });
}

const grid = new Grid(document.getElementById("grid"), {
  open: (event) => openPanel(event.url),
  create({ start, end = "", allDay }) {
    // On a phone, the days of a month are too small to show their events.
    if (!end && state().view === "month" && matchMedia("(max-width: 44rem)").matches) {
      go(() => `/calendar?view=day&date=${start.slice(0, 10)}`);
    } else {
      openPanel(`/calendar/new?${new URLSearchParams({ start, end, all_day: allDay ? "on" : "" })}`);
    }
  },
  move,
  announce: showNotice,
  titled: setTitle,
  rested: () => isRefreshDue && refresh(),
});

document.addEventListener("click", (event) => {
  const link = event.target.closest("a[data-go], a[data-open], #panel a[data-close]");
  if (event.target === panel && !panel.querySelector("[data-event-form]")) {
    panel.close();
  } else if (event.target.closest("[data-open-shortcuts]")) {
    document.getElementById("shortcuts").showModal();
  } else if (link && !event.ctrlKey && !event.metaKey && !event.shiftKey) {
    event.preventDefault();
    if ("go" in link.dataset) {
      go(() => (document.getElementById(link.id) ?? link).href);
    } else if ("open" in link.dataset) {
      document.querySelector("#calendars:popover-open")?.hidePopover();
      openPanel(link.href);
    } else {
      panel.close();
    }
  }
});

document.addEventListener("change", ({ target }) => {
  if (target.id === "date" && target.validity.valid && target.value) {
    go(() => `/calendar?view=${state().view}&date=${target.value}`);
  } else if (target.matches("[data-color]")) {
    const fields = new URLSearchParams({ is_shown: target.checked ? "on" : "" });
    sources.delete("calendar-list");
    inTurn(() => request(target.form.action, { method: "POST", body: fields }));
    refresh();
  }
});

const KEYS = { t: "today", j: "next", k: "previous", d: "view-day", w: "view-week", m: "view-month", a: "view-agenda", c: "new-event", "?": "keys" };

document.addEventListener("keydown", (event) => {
  const isTyping = event.target.closest?.("input:not([type='checkbox']), textarea, select") || document.querySelector("dialog[open]");
  if (!isTyping && !event.ctrlKey && !event.metaKey && !event.altKey && Object.hasOwn(KEYS, event.key)) {
    event.preventDefault();
    document.getElementById(KEYS[event.key]).click();
  }
});

panel.addEventListener("close", () => grid.restoreFocus());
document.addEventListener("visibilitychange", () => document.hidden || refresh());
addEventListener("popstate", () => go(() => location.href, "replaceState"));

draw();
const waiting = takeResult();
if (waiting) {
  showResult(waiting);
} else if (!document.querySelector('meta[name="time-zone"]').content && state().zone !== new Intl.DateTimeFormat().resolvedOptions().timeZone) {
  // The server learns the browser's zone only from the first page.
  refresh();
}
const catchUp = (version) => version !== state().version && refresh();
subscribe("calendars", { cursor: state().version, onEvent: ({ version }) => catchUp(version), onPosition: catchUp });
