// The grids of a month, a week and a day, which the library EventCalendar draws.

import { region, shortcutKey, tr, trn } from "../core/i18n.js";
import { beforeLeavingScrolled, restoreScroll, saveScroll } from "../core/navigation.js";
import { DAY_MINUTES, clockOf, clockText, firstWeekday, later, minutesBetween, spanText } from "./dates.js";

const VIEWS = { month: "dayGridMonth", week: "timeGridWeek", day: "timeGridDay" };
const STEP_MINUTES = 15;
const HOURS = "calendar-hours"; // the key of the scroll position
const narrow = matchMedia("(max-width: 44rem)");

function element(name, className, text) {
  return Object.assign(document.createElement(name), { className, textContent: text });
}

function eventContent({ event, timeText }) {
  const source = event.extendedProps;
  const title = element("span", "title", event.title);
  title.dir = "auto";
  const time = element("span", "time", event.allDay ? "" : timeText);
  time.ariaHidden = "true";
  time.dir = "auto";
  if (!source.id) {
    return { domNodes: [time] };
  }
  title.dataset.event = source.id;
  const place = element("span", "place", source.place);
  place.dir = "auto";
  const details = element("span", "visually-hidden", `, ${spanText(source)}, ${source.note}`);
  return { domNodes: [title, time, place, details] };
}

function dayHeader(date) {
  const clock = clockOf(date);
  const link = element("a", "", `${clockText(clock, { weekday: narrow.matches ? "narrow" : "short" })} `);
  link.href = `/calendar?view=day&date=${clock.slice(0, 10)}`;
  link.append(element("b", "", date.getDate()));
  return { domNodes: [link] };
}

function forLibrary(event) {
  const { id, title, start, end, allDay, canMove } = event;
  const minutes = minutesBetween(start, end);
  const shape = allDay ? "all-day" : minutes < 45 ? "short" : minutes < DAY_MINUTES ? "timed" : "long";
  return {
    id,
    title,
    start,
    end,
    allDay,
    startEditable: canMove || Boolean(event.canReschedule),
    durationEditable: canMove,
    classNames: [shape, ...event.state.split(" ")].filter(Boolean),
    styles: [`--color:${event.color}`],
    extendedProps: event,
  };
}

/** The library's rows and cells are in no table, and its margins are landmarks. Events name their own days. */
function correctRoles(root) {
  for (const part of root.querySelectorAll('[role^="row"], [role="cell"], [role="columnheader"], aside:not([role])')) {
    part.role = "none";
    ["aria-colindex", "aria-colspan", "aria-current"].forEach((name) => part.removeAttribute(name));
  }
  root.querySelectorAll(":is(time, span)[aria-label]").forEach((part) => part.removeAttribute("aria-label"));
  root.querySelectorAll('.ec:is([role="table"], [role="list"])').forEach((part) => part.removeAttribute("role"));
  // An <article> cannot be a button. Its listeners also get the clicks and keys of its body.
  for (const event of root.querySelectorAll('article.ec-event:not([role="none"])')) {
    event.role = "none";
    event.removeAttribute("tabindex");
  }
  // The library replaces a body when its event becomes draggable.
  for (const body of root.querySelectorAll(".ec-event:not(.unsaved, .ec-preview) > .ec-event-body:not([role])")) {
    Object.assign(body, { role: "button", tabIndex: 0 });
  }
  root.querySelector(".ec-time-grid .ec-main:not([tabindex])")?.setAttribute("tabindex", "0");
}

/** Return the times of an event after an arrow key, or null. With Alt, only its end moves. */
function afterKey(event, { key, altKey }, view) {
  const vertical = { ArrowUp: -1, ArrowDown: 1 }[key] ?? 0;
  const forward = document.dir === "rtl" ? -1 : 1;
  const horizontal = { ArrowLeft: -forward, ArrowRight: forward }[key] ?? 0;
  const row = view === "month" ? 7 * DAY_MINUTES : event.allDay ? 0 : STEP_MINUTES;
  const minutes = vertical * row + horizontal * DAY_MINUTES;
  const times = { start: altKey ? event.start : later(event.start, minutes), end: later(event.end, minutes) };
  return minutes && (!altKey || times.end > times.start) ? times : null;
}

export class Grid {
  #root;
  #actions;
  #library = null;
  #shown = {};
  #events = new Map();
  #drawnEvents = ""; // as JSON; empty if the user has moved one since
  #clicked = null; // the element of the event that was opened last
  #isScrolling = false;
  #isDragging = false;
  #hasOpened = false; // whether the latest touch has chosen a time for a new event
  #nudged = null; // the event that keys have moved, with its new times, until Shift is released
  #revealed = new Set(); // the ids of new events that were scrolled into view
  #focused = ""; // the id of the event that gets the focus when it is drawn again

  /** `actions`: open, edit and remove(event), create(times), move(event, times), showMenu(element), announce and titled(text), rested(), drawn(). */
  constructor(root, actions) {
    this.#root = root;
    this.#actions = actions;
    new MutationObserver(() => this.#drawn()).observe(root, { childList: true, subtree: true });
    root.addEventListener("keydown", (event) => this.#pressed(event));
    // No click follows a long press. The touched element has been replaced by then, so its events do not bubble.
    // After a tap on a free time, the click would take the focus from the form that has just opened, or hit one of its buttons.
    const preventClick = (end) => (this.#isDragging || this.#hasOpened) && end.cancelable && end.preventDefault();
    root.addEventListener("touchstart", ({ target }) => {
      this.#hasOpened = false;
      target.addEventListener("touchend", preventClick);
    }, { passive: true });
    addEventListener("keyup", ({ key }) => key === "Shift" && this.#drop());
    beforeLeavingScrolled(() => this.#saveHours());
    addEventListener("blur", () => this.#drop());
    addEventListener("pointerdown", ({ target }) => target.closest?.("dialog") || (this.#focused = ""));
    addEventListener("pointercancel", () => this.#rest());
    addEventListener("focusin", ({ target }) => {
      if (!target.closest?.("dialog, .menu")) {
        this.#focused = target.closest?.(".ec-event")?.querySelector("[data-event]")?.dataset.event ?? "";
      }
    });
  }

  /** Whether the user is moving an event, which new data would take away. */
  get isBusy() {
    return this.#isDragging || this.#nudged !== null;
  }

  /** Whether a pointer is moving an event or selecting a time. */
  get isHeld() {
    return this.#isDragging || Boolean(this.#root.querySelector(".ec-preview"));
  }

  /** `offset` is that of the reader's zone from UTC now, such as +01:00. Without a grid for `view`, nothing is shown. */
  show({ view, date, offset, events }) {
    const isSamePlace = view === this.#shown.view && date === this.#shown.date;
    this.#saveHours();
    this.#root.hidden = !(view in VIEWS);
    // The library shifts its events and its date when the zone changes.
    if (this.#library && (this.#root.hidden || offset !== this.#shown.offset)) {
      globalThis.EventCalendar.destroy(this.#library);
      this.#library = null;
    }
    if (this.#root.hidden) {
      return;
    }
    this.#events = new Map(events.map((each) => [each.id, each]));
    const options = { view: VIEWS[view], date, events: events.map(forLibrary) };
    if (!this.#library) {
      this.#library = globalThis.EventCalendar.create(this.#root, { ...this.#options(), ...options, timeZone: offset });
      this.#restoreHours();
    } else if (!isSamePlace) {
      Object.entries(options).forEach(([name, value]) => this.#library.setOption(name, value));
      this.#restoreHours();
    } else if (JSON.stringify(events) !== this.#drawnEvents) {
      this.#library.setOption("events", options.events);
    }
    this.#shown = { view, date, offset };
    this.#drawnEvents = JSON.stringify(events);
  }

  /** The library would take a swipe for a click, and a slow one for a long press. It has no method for this. */
  cancelPress() {
    dispatchEvent(new PointerEvent("pointercancel", { pointerId: -1 }));
  }

  /** Return the element of an event. An event of several days has one for each; the clicked one is preferred. */
  elementOf(id) {
    const parts = [...this.#root.querySelectorAll(`[data-event="${id}"]`)].map((title) => title.closest(".ec-event"));
    return parts.find((part) => part === this.#clicked) ?? parts[0];
  }

  /** Give the focus back to the event that had it. */
  restoreFocus() {
    // A dialog that has just been closed can still have the focus.
    if (this.#focused && document.activeElement.matches("body, dialog:not([open]) *")) {
      this.#root.querySelector(`[data-event="${this.#focused}"]`)?.closest(".ec-event-body").focus();
    }
  }

  #saveHours() {
    const hours = this.#root.querySelector(".ec-time-grid .ec-main");
    if (hours && !this.#isScrolling) {
      saveScroll(HOURS, hours);
    }
  }

  /** The library scrolls to the morning whenever its days change. That position stays only if none is stored. */
  #restoreHours() {
    this.#isScrolling = true;
    requestAnimationFrame(() => {
      const hours = this.#root.querySelector(".ec-time-grid .ec-main");
      this.#isScrolling = false;
      if (hours) {
        const morning = hours.scrollTop;
        restoreScroll(HOURS, hours);
        hours.scrollTop ||= morning;
      }
    });
  }

  #options() {
    const moved = ({ event, delta, jsEvent }) => {
      // A long press picks an event up, so its menu waits until the finger leaves it at the same place.
      if (jsEvent.pointerType === "touch" && delta && !delta.days && !delta.seconds) {
        setTimeout(() => this.#actions.showMenu(this.#root.querySelector(`[data-event="${event.id}"]`).parentElement));
      }
      this.#drawnEvents = "";
      this.#actions.move(event.extendedProps, { start: clockOf(event.start), end: clockOf(event.end) });
    };
    const begin = () => (this.#isDragging = true);
    const end = () => setTimeout(() => this.#rest());
    const columns = { dayHeaderFormat: dayHeader, slotLabelFormat: { hour: "numeric" } };
    return {
      headerToolbar: { start: "", center: "", end: "" },
      height: "100%",
      locale: region,
      buttonText: (texts) => ({ ...texts, close: tr("Close") }),
      firstDay: firstWeekday(),
      allDayContent: tr("all day"),
      dayMaxEvents: true,
      nowIndicator: true,
      scrollTime: "07:30",
      slotEventOverlap: false,
      snapDuration: { minutes: STEP_MINUTES },
      longPressDelay: 400,
      selectable: true,
      views: {
        dayGridMonth: { displayEventEnd: false, dayHeaderFormat: { weekday: "short" }, titleFormat: { year: "numeric", month: "long" } },
        timeGridWeek: { ...columns, titleFormat: { year: "numeric", month: "short", ...(!narrow.matches && { day: "numeric" }) } },
        timeGridDay: { ...columns, titleFormat: { year: "numeric", month: narrow.matches ? "short" : "long", day: "numeric" } },
      },
      moreLinkContent: ({ num }) => (narrow.matches ? `+${num}` : trn("{count} more", "{count} more", num)),
      eventContent,
      datesSet: ({ view }) => this.#actions.titled(view.title),
      eventClick: ({ event, el }) => {
        this.#clicked = el;
        el.querySelector(".ec-event-body").focus({ preventScroll: true });
        this.#actions.open(event.extendedProps);
      },
      dateClick: ({ date, allDay }) => {
        this.#hasOpened = true;
        this.#actions.create({ start: clockOf(date), allDay });
      },
      select: ({ start, end, allDay }) => {
        this.#hasOpened = true;
        this.#library.unselect();
        this.#actions.create({ start: clockOf(start), end: clockOf(end), allDay });
      },
      eventDragStart: begin,
      eventResizeStart: begin,
      eventDragStop: end,
      eventResizeStop: end,
      eventDrop: moved,
      eventResize: moved,
    };
  }

  #drawn() {
    correctRoles(this.#root);
    this.restoreFocus();
    this.#actions.drawn();
    // A new event can be at an hour that is out of view.
    const added = [...this.#root.querySelectorAll(".unsaved [data-event]")].find((title) => !this.#revealed.has(title.dataset.event));
    if (added) {
      this.#revealed.add(added.dataset.event);
      added.scrollIntoView({ block: "nearest", inline: "nearest" });
    }
  }

  #rest() {
    this.#isDragging = false;
    this.#actions.rested();
  }

  #pressed(press) {
    const event = this.#events.get(this.#focused);
    if (press.key === "Escape" && this.#nudged) {
      this.#library.updateEvent(forLibrary(this.#events.get(this.#nudged.id)));
      this.#nudged = null;
      this.#actions.announce(tr("Not moved"));
      this.#actions.rested();
    } else if (event?.canMove && !this.#nudged && !press.ctrlKey && !press.metaKey && ["e", "Delete", "Backspace"].includes(shortcutKey(press))) {
      press.preventDefault();
      this.#actions[shortcutKey(press) === "e" ? "edit" : "remove"](event);
    } else if ((event?.canMove || (event?.canReschedule && !press.altKey)) && press.shiftKey && press.key.startsWith("Arrow")) {
      press.preventDefault();
      const times = afterKey(this.#nudged ?? event, press, this.#shown.view);
      if (times) {
        this.#nudged = { ...event, ...times };
        this.#drawnEvents = "";
        this.#library.updateEvent(forLibrary(this.#nudged));
        this.#actions.announce(spanText(this.#nudged));
      }
    }
  }

  #drop() {
    if (this.#nudged) {
      const { id, start, end } = this.#nudged;
      this.#nudged = null;
      this.#actions.move(this.#events.get(id), { start, end });
    }
  }
}
