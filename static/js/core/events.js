// Live updates: `subscribe("chat", { onEvent })`, or with a parameter `subscribe("share:ID", { onEvent })`.
//
// A browser opens at most six connections to a host, so all its tabs share one stream of server-sent events, which a
// SharedWorker holds (events-worker.js). Where there is no SharedWorker, each tab has its own stream.

import { EventStream } from "./event-stream.js";
import { eventsWorkerUrl, link, noteSessionEnd, sessionName } from "./http.js";

// A change of the password ends the session before its response brings a new one. An earlier reload would cancel that request.
const RELOAD_AFTER_LOGOUT_MS = 3000;

const subscribers = new Map(); // topic -> [{ onEvent, onPosition, onDenied, cursor }]
const connectionListeners = new Set();
let send = null; // sends a message to the stream

/**
 * Call `onEvent(data)` for every event of `topic` after `cursor`. "" means from now on.
 *
 * If another tab has already subscribed to the topic, `onPosition(cursor)` tells how far its stream is. A page whose own
 * cursor is lower has to fetch the events in between.
 *
 * `onDenied()` is called if the user may not see the topic, or no longer. Return a function that ends the subscription.
 * `signal` ends it, too.
 */
export function subscribe(topic, { cursor = "", onEvent, onPosition = () => {}, onDenied = () => {}, signal }) {
  if (!sessionName) {
    return () => {};
  }
  const subscriber = { onEvent, onPosition, onDenied, cursor };
  subscribers.set(topic, [...(subscribers.get(topic) ?? []), subscriber]);
  start();
  send({ kind: "subscribe", topic, cursor });
  const end = () => {
    const others = (subscribers.get(topic) ?? []).filter((each) => each !== subscriber);
    if (others.length > 0) {
      subscribers.set(topic, others);
    } else if (subscribers.delete(topic)) {
      send({ kind: "unsubscribe", topic });
    }
  };
  signal?.addEventListener("abort", end);
  return end;
}

/** Call `callback(connected)` whenever the connection to the server is lost or restored, until `signal` aborts. */
export function onConnection(callback, signal) {
  connectionListeners.add(callback);
  signal?.addEventListener("abort", () => connectionListeners.delete(callback));
}

/** Tell a lost stream that the page has heard from a server in another way. */
export function reportReachable() {
  if (!link.isConnected) {
    send?.({ kind: "reachable" });
  }
}

function start() {
  if (send !== null) {
    return;
  }
  if (typeof SharedWorker !== "function") {
    startInPage();
    return;
  }
  const worker = new SharedWorker(eventsWorkerUrl, { type: "module", name: `events-${sessionName}` });
  worker.port.onmessage = (event) => receive(event.data);
  worker.port.start();
  worker.onerror = () => startInPage();
  send = (message) => worker.port.postMessage(message);
  addEventListener("pagehide", () => worker.port.postMessage({ kind: "close" }));
  // The browser's back button restores a page that has closed its port.
  addEventListener("pageshow", (event) => {
    if (event.persisted) {
      location.reload();
    }
  });
}

function startInPage() {
  const stream = new EventStream(receive);
  send = ({ kind, topic, cursor }) => {
    if (kind === "reachable") {
      stream.retryEarly();
    } else if (kind === "subscribe") {
      stream.subscribe(topic, cursor);
    } else {
      stream.unsubscribe(topic);
    }
  };
  for (const [topic, [{ cursor }]] of subscribers) {
    stream.subscribe(topic, cursor);
  }
}

function receive(message) {
  if (message.kind === "event") {
    for (const { onEvent } of subscribers.get(message.topic) ?? []) {
      onEvent(message.data);
    }
  } else if (message.kind === "position") {
    for (const { onPosition } of subscribers.get(message.topic) ?? []) {
      onPosition(message.cursor);
    }
  } else if (message.kind === "denied") {
    const denied = subscribers.get(message.topic) ?? [];
    subscribers.delete(message.topic);
    send({ kind: "unsubscribe", topic: message.topic });
    for (const { onDenied } of denied) {
      onDenied();
    }
  } else if (message.kind === "connection") {
    setConnected(message.connected);
  } else if (message.kind === "silence") {
    link.silentAt = Date.now();
  } else if (message.kind === "logout") {
    noteSessionEnd();
    setTimeout(() => location.reload(), RELOAD_AFTER_LOGOUT_MS);
  }
}

function setConnected(isConnected) {
  if (link.isConnected !== isConnected) {
    link.isConnected = isConnected;
    for (const callback of connectionListeners) {
      callback(isConnected);
    }
  }
}
