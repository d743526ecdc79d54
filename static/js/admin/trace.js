// The trace beside the cluster diagram: appends new events, and shows the messages of a write between the servers' boxes.

import { request } from "../core/http.js";
import { parsePage } from "../core/navigation.js";
import { repeat } from "./status.js";

const INTERVAL_MS = 700;
const TIMEOUT_MS = 5000;
// Of writes, and of other events, so that writes do not displace a failover.
const MAX_EVENTS = 300;
// The trace goes on while the administrator tries something in another tab.
const MAX_HIDDEN_MS = 5 * 60_000;
const FLIGHT_MS = 700;
const PHASES = ["PREP", "ACK", "COMMIT"];

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {HTMLElement} event */
const isWrite = (event) => "write" in event.dataset;

/** Return the events to drop, which are the oldest of their sort. @param {HTMLElement[]} events */
function surplus(events) {
  const sorts = [events.filter(isWrite), events.filter((each) => !isWrite(each))];
  return sorts.flatMap((sort) => sort.slice(0, -MAX_EVENTS));
}

/** Keep the end in view unless the reader has scrolled up, also when the log or its lines change their size. @param {HTMLElement} log */
function keepEndInView(log) {
  let isAtEnd = true;
  let lastTop = 0;
  log.addEventListener("scroll", () => {
    // The event can arrive after more lines were added, so only a move upwards leaves the end.
    isAtEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 40 || (isAtEnd && log.scrollTop >= lastTop);
    lastTop = log.scrollTop;
  });
  const follow = () => {
    if (isAtEnd) {
      log.scrollTop = log.scrollHeight;
      lastTop = log.scrollTop;
    }
  };
  new MutationObserver(follow).observe(log, { childList: true, subtree: true });
  new ResizeObserver(follow).observe(log);
}

/** @param {HTMLElement[]} events */
function append(events) {
  const list = /** @type {HTMLElement} */ (byId("trace").firstElementChild);
  list.append(...events);
  surplus(/** @type {HTMLElement[]} */ ([...list.children])).forEach((each) => each.remove());
}

/** Return the middle of the upper edge of a server's box, as a value of `translate`. @param {string | undefined} server */
function placeOf(server) {
  const box = document.getElementById(`server-${server}`)?.getBoundingClientRect();
  const origin = byId("messages").getBoundingClientRect();
  return box && `calc(${box.x + box.width / 2 - origin.x}px - 50%) calc(${box.y - origin.y}px - 50%)`;
}

/** Move a label from the server of an event to its peer. @param {HTMLElement} event */
function fly({ dataset: { kind = "", from, peer } }) {
  const start = placeOf(from);
  const end = placeOf(peer || from);
  if (!start || !end) {
    return;
  }
  const label = document.createElement("b");
  label.textContent = label.dataset.kind = kind;
  byId("messages").append(label);
  const frames = { translate: [start, start, end, end], opacity: [0, 1, 1, 0], offset: [0, 0.1, 0.85, 1] };
  label.animate(frames, { duration: FLIGHT_MS, delay: PHASES.indexOf(kind) * FLIGHT_MS }).onfinish = () => label.remove();
}

/** Replay the latest write in slow motion, unless one is being shown. @param {HTMLElement[]} events */
function replayWrite(events) {
  const write = events.findLast((each) => each.dataset.kind === "PREP")?.dataset.write;
  const isBusy = byId("messages").childElementCount > 0;
  if (write && !isBusy && !document.hidden && !matchMedia("(prefers-reduced-motion: reduce)").matches) {
    events.filter((each) => each.dataset.write === write).forEach(fly);
  }
}

export function followTrace() {
  const pause = byId("trace-pause");
  const writes = /** @type {HTMLInputElement} */ (byId("trace-writes"));
  /** @type {HTMLElement[]} */
  let waiting = [];
  let isPaused = false;
  let cursor = "";
  let visibleAt = Date.now();

  function show() {
    append(waiting);
    if (writes.checked) {
      replayWrite(waiting);
    }
    waiting = [];
  }

  async function poll() {
    if (!document.hidden) {
      visibleAt = Date.now();
    } else if (Date.now() - visibleAt > MAX_HIDDEN_MS) {
      return;
    }
    const response = await request(`/admin/servers/trace?${new URLSearchParams({ after: cursor })}`, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const list = /** @type {HTMLElement} */ (parsePage(await response.text()).querySelector("ol"));
    cursor = list.dataset.cursor ?? "";
    waiting.push(.../** @type {HTMLElement[]} */ ([...list.children]));
    const dropped = new Set(surplus(waiting));
    waiting = waiting.filter((each) => !dropped.has(each));
    if (!isPaused) {
      show();
    }
  }

  keepEndInView(byId("trace"));
  pause.addEventListener("click", () => {
    const label = pause.textContent ?? "";
    pause.textContent = pause.dataset.other ?? "";
    pause.dataset.other = label;
    isPaused = !isPaused;
    if (!isPaused) {
      show();
    }
  });
  writes.addEventListener("change", () => (byId("trace").scrollTop = byId("trace").scrollHeight));
  // The diagram's update reports failures, and the next poll gets what this one has missed.
  repeat(INTERVAL_MS, () => poll().catch(() => {}));
}
