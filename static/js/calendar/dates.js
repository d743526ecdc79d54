// Times on the clock of the reader, as the server and the fields of forms write them: 2027-01-31T09:30.

import { region } from "../core/i18n.js";

export const DAY_MINUTES = 24 * 60;

const digits = (number, length = 2) => String(number).padStart(length, "0");
// UTC has no summer time, so its arithmetic is that of a clock.
const asUtc = (clock) => new Date(`${clock}Z`);

/** Return what the browser's clock shows at a Date. The grid gives its times in this way. */
export function clockOf(date) {
  const day = `${digits(date.getFullYear(), 4)}-${digits(date.getMonth() + 1)}-${digits(date.getDate())}`;
  return `${day}T${digits(date.getHours())}:${digits(date.getMinutes())}`;
}

export function later(clock, minutes) {
  return new Date(asUtc(clock).getTime() + minutes * 60_000).toISOString().slice(0, 16);
}

/** NaN if one of the times is incomplete. */
export function minutesBetween(start, end) {
  return (asUtc(end) - asUtc(start)) / 60_000;
}

/** 0 is Sunday. */
export function weekdayOf(clock) {
  return asUtc(clock).getUTCDay();
}

export function clockText(clock, options) {
  return new Intl.DateTimeFormat(region, { timeZone: "UTC", ...options }).format(asUtc(clock));
}

/** Return the days and times of an event as the user's region writes them. */
export function spanText({ start, end, allDay }) {
  const time = allDay ? {} : { hour: "numeric", minute: "2-digit" };
  const format = new Intl.DateTimeFormat(region, { timeZone: "UTC", weekday: "short", day: "numeric", month: "short", ...time });
  return format.formatRange(asUtc(start), asUtc(allDay ? later(end, -DAY_MINUTES) : end));
}

/** Return the day on which weeks begin in the user's region, or else in the browser's. 0 is Sunday. */
export function firstWeekday() {
  const given = document.querySelector("[data-first-weekday]")?.dataset.firstWeekday;
  if (given) {
    return Number(given);
  }
  const locale = new Intl.Locale(new Intl.DateTimeFormat().resolvedOptions().locale);
  const week = locale.getWeekInfo?.() ?? locale.weekInfo;
  return week ? week.firstDay % 7 : Number(!["US", "CA", "BR", "JP"].includes(locale.maximize().region));
}

/** Days are written as 2027-01-31. */
export function addDays(day, count) {
  return later(`${day}T00:00`, count * DAY_MINUTES).slice(0, 10);
}

/** The result is the last day of its month if that is too short. */
export function addMonths(day, count) {
  const date = asUtc(`${day}T00:00`);
  date.setUTCMonth(date.getUTCMonth() + count + 1, 0);
  date.setUTCDate(Math.min(date.getUTCDate(), Number(day.slice(8))));
  return date.toISOString().slice(0, 10);
}

export function startOfWeek(day) {
  return addDays(day, -((weekdayOf(`${day}T00:00`) - firstWeekday() + 7) % 7));
}
