// Maintains the offline copy: a Cache with the pages and files that the server lists for offline use, and an index of them.
// An update can be interrupted at any point, and the next one resumes it.
//
// An item is fetched from its `url` and cached under its `address`. Its `places` are the URLs of the online pages that it stands for.

import { cursorOf, mergeRows } from "./rows.js";

export const KEPT = "/offline/kept/";
export const MAX_BYTES = 200_000_000;
const INDEX = `${KEPT}index`;
const READER = `${KEPT}reader`;
const ITEMS_PER_SAVE = 10;

/** @typedef {{ address: string, url: string, version: string, places: string[], layout?: string }} Listed */
/**
 * A cached page or file. `checkedMs` is when it was last known to be current.
 * @typedef {Listed & { bytes: number, checkedMs: number }} Item
 */
/**
 * The cached items by `address`. `missing` counts the listed items that are absent or outdated.
 * @typedef {{ items: Record<string, Item>, missing: number, manifest?: import("./manifest.js").Manifest }} Index
 */

/** @param {Cache} cache @returns {Promise<Index>} */
export const readIndex = async (cache) => (await cache.match(INDEX))?.json() ?? { items: {}, missing: 0 };
export const bytesOf = (/** @type {Index} */ { items }) => Object.values(items).reduce((sum, each) => sum + each.bytes, 0);

/** Return a URL without the differences that do not change its page: escapes, and a slash at the end of the path. @param {string} url */
export function plainUrl(url) {
  const unescaped = url.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
  return unescaped.replace(/^([^?]+)\/(?=\?|$)/, "$1");
}

/** Return the permalink of the file that a page of Files shows, or "". @param {URL | Location} url */
function permalinkOf({ pathname, search }) {
  const id = /^\/files?\//.test(pathname) && new URLSearchParams(search).get("id");
  return id ? `/f/${id}` : "";
}

/**
 * Return the cached item for a page URL, falling back to its parent paths. `isAbove` is true if there is no exact match.
 * @param {Index} index @param {URL | Location} url
 */
export function itemAt({ items }, url) {
  const { pathname, search } = url;
  /** @param {string} place */
  function at(place) {
    const wanted = plainUrl(place);
    return Object.values(items).find((each) => each.places.some((own) => plainUrl(own) === wanted));
  }
  const permalink = permalinkOf(url);
  const exact = at(pathname + search) ?? at(permalink || pathname);
  let item = exact;
  for (let path = permalink ? "/files" : pathname; path && !item; path = path.slice(0, path.lastIndexOf("/"))) {
    item = at(path);
  }
  return { item, isAbove: !exact };
}

/** @param {Cache} cache @param {Index} index @param {(address: string) => boolean} isWanted */
async function keepOnly(cache, index, isWanted) {
  const present = new Set();
  for (const { url } of await cache.keys()) {
    const address = url.slice(url.indexOf(KEPT));
    if (address === INDEX || isWanted(address)) {
      present.add(address);
    } else {
      await cache.delete(address);
    }
  }
  index.items = Object.fromEntries(Object.entries(index.items).filter(([address]) => present.has(address)));
}

/**
 * Cache a response and return its size in bytes. Return null if it is an error, is larger than `freeBytes`, or cannot be stored.
 * @param {Cache} cache @param {string} address @param {Response} response @param {number} freeBytes
 */
async function put(cache, address, response, freeBytes) {
  if (!response.ok || Number(response.headers.get("content-length")) > freeBytes) {
    await response.body?.cancel();
    return null;
  }
  const content = await response.blob();
  const headers = [...response.headers].filter(([name]) => !["vary", "content-encoding", "content-length"].includes(name));
  if (content.size > freeBytes) {
    return null;
  }
  return cache.put(address, new Response(content, { headers })).then(() => content.size, () => null);
}

/**
 * Turn a 5xx error into an error response, and rethrow any other. A 5xx may affect only one item, so the update continues.
 * @param {Error & { status?: number }} error
 */
function skipServerError(error) {
  if ((error.status ?? 0) < 500) {
    throw error;
  }
  return Response.error();
}

/**
 * Fetch an item. Of a list that the copy has already, fetch only the changed rows.
 * @param {Cache} cache @param {Listed} listed @param {Item | undefined} old @param {(url: string) => Promise<Response>} load
 */
async function loadItem(cache, { address, url, layout }, old, load) {
  const html = layout && old?.layout === layout && (await (await cache.match(address))?.text());
  const cursor = html && cursorOf(html);
  if (!html || !cursor) {
    return load(url);
  }
  const response = await load(`${url}&${new URLSearchParams({ since: cursor })}`);
  return response.ok ? new Response(mergeRows(html, await response.text()), { headers: response.headers }) : response;
}

/**
 * Update the offline copy: delete items that are no longer listed, then fetch those that have changed. `load` throws if the server is
 * unreachable. The `manifest` of the listing is stored with it.
 * @param {Cache} cache @param {Listed[]} listing @param {(url: string) => Promise<Response>} load
 */
export async function updateCopy(cache, listing, load, { nowMs = Date.now(), maxBytes = MAX_BYTES, onProgress = () => {}, manifest = {} } = {}) {
  const index = { ...(await readIndex(cache)), manifest };
  const save = () => cache.put(INDEX, new Response(JSON.stringify(index))).then(onProgress);
  const addresses = new Set(listing.map((each) => each.address));
  const isCurrent = (/** @type {Listed} */ { address, version }) => index.items[address]?.version === version;
  // After an upgrade, the old reader and its files stay until the new one has all of its own.
  const ofReader = listing.slice(0, listing.findIndex((each) => each.address === READER) + 1);
  const isWanted = (/** @type {string} */ address) => addresses.has(address) || (address.startsWith(`${KEPT}static/`) && !ofReader.every(isCurrent));

  await keepOnly(cache, index, isWanted);
  listing.filter(isCurrent).forEach((each) => Object.assign(index.items[each.address], each, { checkedMs: nowMs }));
  const due = listing.filter((each) => !isCurrent(each));
  index.missing = due.length;
  try {
    for (const [number, listed] of due.entries()) {
      const { address } = listed;
      if (number % ITEMS_PER_SAVE === 0) {
        await save();
      }
      if (address === READER && !ofReader.slice(0, -1).every(isCurrent)) {
        continue;
      }
      const freeBytes = maxBytes - bytesOf(index) + (index.items[address]?.bytes ?? 0);
      const bytes = await put(cache, address, await loadItem(cache, listed, index.items[address], load).catch(skipServerError), freeBytes);
      if (bytes !== null) {
        index.items[address] = { ...listed, bytes, checkedMs: nowMs };
        index.missing -= 1;
      } else if (address !== READER) {
        // The old version can show something that the user may no longer see.
        delete index.items[address];
        await cache.delete(address);
      }
    }
    await keepOnly(cache, index, isWanted);
  } finally {
    await save();
  }
}
