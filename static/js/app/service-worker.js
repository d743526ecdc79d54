// The service worker: the offline page, files that other apps share, and push messages.
//
// The server sends this script as /service-worker.js, after the constant SETTINGS. It is not a module, because older
// versions of Firefox load none here. It stores nothing of a user: pages keep the copy for reading offline, see offline/copy.js.

/* global SETTINGS, clients, registration, skipWaiting */

const OFFLINE_CACHE = `offline-${SETTINGS.version}`;
const SHARED_CACHE = "shared"; // read by shared-items.js
const COPY_CACHE = "device-copy";
const KEPT = "/offline/kept/";
// The worker has to know this before it can read any storage, so pages put it into the address.
const HAS_COPY = location.search.endsWith("&copy");
const PATIENCE_MS = 2_000;
const NO_SERVER = [502, 503, 504];
const IS_ON_THIS_DEVICE = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);
/** @type {Set<string>} */
const unanswered = new Set();

addEventListener("install", (event) => {
  skipWaiting();
  event.waitUntil(caches.open(OFFLINE_CACHE).then((cache) => cache.addAll(SETTINGS.offlineFiles)));
  event.waitUntil(addRoutes(event));
});

/** Tell browsers that can use it which requests need not wait for this worker. The first matching rule counts. */
async function addRoutes(event) {
  try {
    await event.addRoutes([
      { condition: { urlPattern: { pathname: "/static/*", search: "offline" } }, source: "fetch-event" },
      { condition: { urlPattern: { pathname: `${KEPT}*` } }, source: "fetch-event" },
      { condition: { urlPattern: { pathname: "/share" }, requestMethod: "POST" }, source: "fetch-event" },
      // A race with the network would be faster, but a reload does not cancel its request. See `fetchPage`.
      { condition: { requestMode: "navigate", requestMethod: "GET" }, source: "fetch-event" },
      { condition: { urlPattern: { pathname: "/*" } }, source: "network" },
    ]);
  } catch {
    // The listener for `fetch` leaves the same requests to the browser.
  }
}

addEventListener("activate", (event) => {
  const deleteOld = async () => {
    const old = (await caches.keys()).filter((name) => name.startsWith("offline-") && name !== OFFLINE_CACHE);
    await Promise.all(old.map((name) => caches.delete(name)));
  };
  event.waitUntil(Promise.all([deleteOld(), clients.claim()]));
});

addEventListener("fetch", (event) => {
  const { request } = event;
  const { origin, pathname, search } = new URL(request.url);
  if (origin !== location.origin) {
    return;
  }
  if (request.method === "POST" && pathname === "/share") {
    event.respondWith(receiveShare(request));
  } else if (SETTINGS.offlineFiles.includes(pathname + search)) {
    event.respondWith(caches.match(request, { ignoreVary: true }).then((cached) => cached ?? fetch(request)));
  } else if (pathname.startsWith(KEPT)) {
    event.respondWith(fromCopy(request.url).then((kept) => kept ?? new Response(null, { status: 404 })));
  } else if (request.mode === "navigate" && request.method === "GET") {
    const mayShowCopy = HAS_COPY && request.destination === "document" && pathname !== "/share";
    // Here the server has to know whether another site has the link. Firefox hides that in a request of the worker.
    const startsChat = pathname.startsWith("/chat/with/");
    const isPage = SETTINGS.startPages.includes(pathname.replace(/(.)\/$/, "$1")) || (mayShowCopy && !startsChat && !mayBeDownload(pathname, search));
    // Downloads must not depend on a worker that the browser may stop.
    if (isPage || (!navigator.onLine && !IS_ON_THIS_DEVICE)) {
      const page = mayShowCopy ? fetchPageOrCopy(request) : fetchPage(request);
      event.respondWith(page.catch(() => new Response(SETTINGS.offlinePage, { headers: SETTINGS.pageHeaders })));
    }
  }
});

const fromCopy = (address) => caches.match(address, { cacheName: COPY_CACHE }).catch(() => undefined);

function mayBeDownload(pathname, search) {
  if (pathname.startsWith("/files/")) {
    const isPage = pathname.endsWith("/") || /[?&](id|preview|open)=/.test(search);
    return /[?&]download=/.test(search) || !isPage;
  }
  const isOfCopy = /^\/(mail|chat|calendar|contacts|tasks|f|offline|search|notifications)(\/|$)|^\/(account|file\/edit)$/.test(pathname);
  return !isOfCopy || /\/(attachments|raw|files|download|export)\b/.test(pathname);
}

/** Return a page, or the reader of the copy if no server answers. A page that is only slow gets its time. */
async function fetchPageOrCopy(request) {
  const page = fetchPage(request);
  let hasEnded = false;
  const isAnswered = page.then(({ status }) => !NO_SERVER.includes(status), () => false).finally(() => (hasEnded = true));
  const pause = () => new Promise((resolve) => { setTimeout(resolve, PATIENCE_MS, false); });
  function isReachable() {
    const probe = new AbortController();
    const isHealthy = fetch("/healthz", { cache: "no-store", signal: probe.signal }).then(({ ok }) => ok, () => false);
    return Promise.race([isHealthy, pause()]).finally(() => probe.abort());
  }
  async function untilSilent() {
    do {
      await pause();
    } while (!hasEnded && (await isReachable()));
    return false;
  }
  if (await Promise.race([isAnswered, untilSilent()])) {
    return page;
  }
  return (await fromCopy(`${KEPT}reader`)) ?? page;
}

/**
 * Return a page. A request to a dead machine stays open for minutes, also after a reload. Meanwhile,
 * Chromium's cache delays each request for the same address by 20 seconds, so these bypass it.
 * @param {Request} request
 * @returns {Promise<Response>}
 */
function fetchPage(request) {
  const [address] = request.url.split("#");
  if (unanswered.has(address)) {
    return fetch(request, { cache: "no-store" });
  }
  unanswered.add(address);
  return fetch(request).finally(() => unanswered.delete(address));
}

// Sharing. The items wait in the browser until the user, who may have to log in first, chooses a place for them.

async function receiveShare(request) {
  let problem = "";
  try {
    await keepShared(await request.formData());
  } catch (error) {
    problem = error.name === "QuotaExceededError" ? "?problem=full" : "?problem=lost";
  }
  return Response.redirect(`/share${problem}`, 303);
}

async function keepShared(form) {
  const files = form.getAll("files").filter((file) => file instanceof File && (file.name || file.size));
  const items = files.map((file) => [{ name: file.name || SETTINGS.unnamedFile, modified: file.lastModified }, file]);
  // Apps often repeat the title or the link in the text.
  const [title, text, url] = ["title", "text", "url"].map((name) => String(form.get(name) ?? "").trim());
  const isTitleNew = !text.includes(title) && !files.some((file) => file.name === title);
  const lines = [isTitleNew && title, text, !text.includes(url) && url].filter(Boolean);
  if (lines.length) {
    items.push([{ title: title.slice(0, 80) }, lines.join("\n")]);
  }
  if (!items.length) {
    throw new Error("Nothing was shared."); // not translated
  }
  const cache = await caches.open(SHARED_CACHE);
  if ((await cache.keys()).length + items.length > SETTINGS.maxSharedItems) {
    throw new DOMException("Too many items are waiting.", "QuotaExceededError"); // not translated
  }
  const keys = items.map(([facts]) => `/share/${crypto.randomUUID()}?${new URLSearchParams({ ...facts, time: Date.now() })}`);
  try {
    for (const [index, [, content]] of items.entries()) {
      await cache.put(keys[index], new Response(content));
    }
  } catch (error) {
    await Promise.all(keys.map((key) => cache.delete(key)));
    throw error;
  }
}

// Uploads. A page that is left puts its files here, and the tab's next page takes them. See moving-uploads.js.

const HOLD_MS = 60_000;
const heldUploads = new Map();

addEventListener("message", (event) => {
  const { kind, key, uploads } = event.data;
  if (kind === "hold") {
    heldUploads.set(key, uploads);
    const expired = new Promise((resolve) => { setTimeout(resolve, HOLD_MS); });
    event.waitUntil(expired.then(() => heldUploads.get(key) === uploads && heldUploads.delete(key)));
  } else if (kind === "take") {
    event.ports[0].postMessage(heldUploads.get(key));
  }
});

// Push messages. Browsers end a subscription whose messages show nothing, so each one shows a notification.

addEventListener("push", (event) => event.waitUntil(showPushed(event.data.json())));

/** `unread` has the first 32 bits of the SHA-256 of each key that is still new. A long message lacks it. */
async function showPushed({ key, title, text, url, time, total, unread }) {
  const options = { body: text, tag: key, data: { url }, timestamp: time * 1000, icon: "/icons/192.png", badge: "/icons/badge.png" };
  await registration.showNotification(title, options);
  if (unread) {
    for (const shown of await registration.getNotifications()) {
      if (shown.tag !== key && !unread.includes(await digestOf(shown.tag))) {
        shown.close();
      }
    }
  }
  if (total !== undefined) {
    await navigator.setAppBadge?.(total).catch(() => {});
  }
}

async function digestOf(key) {
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(key));
  return new DataView(digest).getUint32(0);
}

addEventListener("notificationclick", (event) => {
  event.notification.close();
  event.waitUntil(openPage(new URL(event.notification.data.url, location.origin).href));
  event.waitUntil(markRead(event.notification.tag).catch(() => {}));
});

/** @param {string} key of a notification */
async function markRead(key) {
  const headers = { accept: "application/json" };
  const { csrf } = await (await fetch("/offline/session", { headers })).json();
  await fetch("/notifications/read", { method: "POST", headers, body: new URLSearchParams({ csrf, keys: key }) });
}

/** Show a page. Other open pages stay as they are, because the user may be writing or uploading there. */
async function openPage(url) {
  const windows = await clients.matchAll({ type: "window" });
  await (windows.find((each) => each.url === url)?.focus() ?? clients.openWindow(url));
}
