// Requests to the server, with CSRF token, JSON and error messages.
//
// A machine without power closes no connection. When the stream of events has gone silent, requests without progress are given
// up, and those that cannot take effect twice are repeated.

import { tr } from "./i18n.js";

const STALLED_MS = 4_000;
// A request that cannot be repeated gets more time.
const UNCONFIRMED_MS = 30_000;
// The browser may use further dead connections for so long after a silence.
const DOUBT_MS = 60_000;
const REPEAT_MS = 180_000;
const PAUSE_MS = 1_000;

/** What the stream of events knows about the connection to the server. */
export const link = { isConnected: true, silentAt: 0 };

function meta(name) {
  return document.querySelector(`meta[name="${name}"]`)?.content ?? "";
}

/** Required in all requests that change data. */
export const csrf = meta("csrf");
/** Name of the user, or "" without a login. */
export const userName = meta("user");
/** Identifies the session, without giving access to it. */
export const sessionName = meta("session");
/** The name that the organisation has given its cloud. */
export const cloudName = meta("application-name");
export const eventsWorkerUrl = meta("events-worker");

// A form in a frame shares this with the page around it.
const pageState = () => (globalThis.frameElement?.ownerDocument ?? document).documentElement.dataset;
/** Record that the server has said that the session is over, so that scripts can keep what is unsaved before the page reloads. */
export const noteSessionEnd = () => (pageState().sessionEnded = "");
export const hasSessionEnded = () => "sessionEnded" in pageState();

/** Response with an error status. `status` is 0 if there was no response. `conflict` is the HTML of a question. */
export class RequestFailed extends Error {
  constructor(status, message, conflict = "") {
    super(message);
    this.conflict = conflict;
    this.status = status;
  }

  /** Whether the request can be repeated later. */
  get retryable() {
    return this.status === 0 || this.status === 429 || this.status === 502 || this.status === 503 || this.status === 504;
  }
}

const isInDoubt = () => Date.now() - link.silentAt < DOUBT_MS;

/** Call `onStall` if a request seems to wait for a dead machine. Call `progress` and `end` of the result. */
export function watchStall(onStall, patienceMs = STALLED_MS) {
  let progressAt = Date.now();
  const timer = setInterval(() => {
    if (isInDoubt() && Date.now() - progressAt > patienceMs) {
      clearInterval(timer);
      onStall();
    }
  }, PAUSE_MS / 2);
  return { progress: () => { progressAt = Date.now(); }, end: () => clearInterval(timer) };
}

/** Return the result of `attempt()`. If no server confirms it, repeat it once, and further while the connection is lost. */
export async function repeating(attempt) {
  const deadline = Date.now() + REPEAT_MS;
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await attempt();
    } catch (error) {
      const isDue = (isFirst || !link.isConnected || isInDoubt()) && navigator.onLine && Date.now() < deadline;
      if (!error.retryable || error.status === 429 || !isDue) {
        throw error;
      }
    }
    await new Promise((resolve) => { setTimeout(resolve, PAUSE_MS); });
  }
}

const usedEvents = new WeakSet();

/**
 * Let the server compress one response for each click or key that has caused a request. See web/core/compression.py. The event is current
 * only while its listeners run, so a live update that merely happens at the same time does not count.
 */
function actionHeader(method = "GET") {
  const cause = globalThis.event;
  if (method !== "GET" || !["click", "keydown", "submit"].includes(cause?.type) || !cause.isTrusted || usedEvents.has(cause)) {
    return {};
  }
  usedEvents.add(cause);
  return { "x-user-action": "1" };
}

/** Call fetch(), but throw RequestFailed if there is no response. `isRepeatable`: a second attempt would do no harm. */
export async function fetchWatched(url, { signal, isRepeatable, ...options }) {
  const controller = new AbortController();
  const stall = watchStall(() => {
    const message = isRepeatable ? tr("The connection was lost.") : tr("The connection was lost. Please check whether the change was made.");
    controller.abort(new RequestFailed(0, message));
  }, isRepeatable ? STALLED_MS : UNCONFIRMED_MS);
  signal?.addEventListener("abort", () => controller.abort(signal.reason));
  try {
    signal?.throwIfAborted();
    const headers = { ...options.headers, ...actionHeader(options.method) };
    return await fetch(url, { ...options, headers, signal: controller.signal });
  } catch (error) {
    const cause = controller.signal.reason ?? error;
    throw cause instanceof RequestFailed || cause.name === "AbortError" ? cause : new RequestFailed(0, tr("The server cannot be reached."));
  } finally {
    stall.end();
  }
}

/**
 * Call fetch() and return a successful Response. `json` is sent as the body. Throws RequestFailed. Opens the login page if the
 * session has expired. A request that `isRepeatable` is repeated, unless the caller controls it with a `signal`. If an
 * edit conflicts with another one, the user is asked, and it is sent again.
 */
export async function request(url, { method = "GET", isRepeatable = method === "GET", ...options } = {}) {
  const attempt = () => requestOnce(url, { method, isRepeatable, ...options });
  for (;;) {
    try {
      return await (isRepeatable && !options.signal ? repeating(attempt) : attempt());
    } catch (error) {
      if (!error.conflict) {
        throw error;
      }
      const { resolveConflict } = await import("./conflicts.js");
      if (!(await resolveConflict(error.conflict, options))) {
        throw error;
      }
    }
  }
}

/** Like `request`, for a caller that repeats it. */
export async function requestOnce(url, { method, json, headers = {}, ...options }) {
  const sent = { accept: "application/json", ...headers };
  if (method !== "GET" && method !== "HEAD") {
    sent["x-csrf-token"] = csrf;
  }
  if (json !== undefined) {
    sent["content-type"] = "application/json";
    options.body = JSON.stringify(json);
  }
  const response = await fetchWatched(url, { method, headers: sent, credentials: "same-origin", ...options });
  // A request for a page is sent to the login, and any other is refused.
  if (response.status === 401 || (response.redirected && new URL(response.url).pathname === "/login")) {
    noteSessionEnd();
    location.reload();
    throw new RequestFailed(401, tr("Please log in."));
  }
  if (response.ok) {
    return response;
  }
  // The response of a proxy is not JSON.
  const answer = await response.json().catch(() => null);
  const message = answer?.error ?? tr("The server responded with status {status}.", { status: response.status });
  throw new RequestFailed(response.status, message, answer?.conflict);
}

/** Send a GET request and return the JSON response. */
export async function getJson(url) {
  return (await request(url)).json();
}

/** Send a POST request with `json`. Return the JSON response. */
export async function postJson(url, json, options = {}) {
  return (await request(url, { method: "POST", json, ...options })).json();
}

/** Send a POST request with FormData. Return the JSON response. */
export async function postForm(url, body) {
  return (await request(url, { method: "POST", body })).json();
}
