// Times in the local time zone and language.

const YEAR_S = 365 * 24 * 3600;

const short = new Intl.DateTimeFormat(undefined, { hour: "numeric", minute: "2-digit" });
const day = new Intl.DateTimeFormat(undefined, {
  day: "numeric", month: "short", hour: "numeric", minute: "2-digit",
});
const dayOnly = new Intl.DateTimeFormat(undefined, { day: "numeric", month: "short" });
const dateOnly = new Intl.DateTimeFormat(undefined, { dateStyle: "medium" });
const full = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });
const withYear = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });

// By `data-style`
const styles = {
  clock: short,
  event: new Intl.DateTimeFormat(undefined, {
    weekday: "short", day: "numeric", month: "short", year: "numeric", hour: "numeric", minute: "2-digit",
  }),
};

/** Return the time of today, or the date, with its time unless `isShort`. */
function timeText(date, isShort) {
  const now = new Date();
  if (date.toDateString() === now.toDateString()) {
    return short.format(date);
  }
  if (isShort) {
    return (date.getFullYear() === now.getFullYear() ? dayOnly : dateOnly).format(date);
  }
  return date.getFullYear() === now.getFullYear() ? day.format(date) : withYear.format(date);
}

/** Show a Date in a <time> element. `data-short`: without the time, unless it is today. `data-style`: see `styles`. */
export function showTime(element, date) {
  element.dateTime = date.toISOString();
  const style = styles[element.dataset.style];
  element.textContent = style ? style.format(date) : timeText(date, "short" in element.dataset);
  element.title = full.format(date);
}

/** Show all <time datetime> elements in `root` in local time. */
export function localizeTimes(root = document) {
  for (const element of root.querySelectorAll("time[datetime]")) {
    const date = new Date(element.dateTime);
    if (!Number.isNaN(date.getTime())) {
      showTime(element, date);
    }
  }
}

/** Tell the server the time zone, for times in text that it writes for the user. */
export function reportTimeZone() {
  const { timeZone } = short.resolvedOptions();
  document.cookie = `penncloud_zone=${timeZone}; path=/; max-age=${YEAR_S}; samesite=lax`;
}
