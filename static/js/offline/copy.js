// Makes the copy in a cache equal to the server's listing. It can be interrupted anywhere, and goes on from there.

export const KEPT = "/offline/kept/";
export const MAX_BYTES = 200_000_000;
const INDEX = `${KEPT}index`;
const READER = `${KEPT}reader`;
const ITEMS_PER_SAVE = 10;

/** @typedef {{ address: string, url: string, version: string, places: string[] }} Listed */
/** `checkedMs` is when the item was last known to be current. @typedef {Listed & { bytes: number, checkedMs: number }} Item */
/** `missing` counts the listed items that are absent or outdated. @typedef {{ items: Record<string, Item>, missing: number }} Index */

/** @param {Cache} cache @returns {Promise<Index>} */
export const readIndex = async (cache) => (await cache.match(INDEX))?.json() ?? { items: {}, missing: 0 };
export const bytesOf = (/** @type {Index} */ { items }) => Object.values(items).reduce((sum, each) => sum + each.bytes, 0);

/** Return the item for an address, and whether it only stands for a place above it. @param {Index} index @param {URL | Location} url */
export function itemAt({ items }, { pathname, search }) {
  const at = (/** @type {string} */ place) => Object.values(items).find((each) => each.places.includes(place));
  const exact = at(pathname + search) ?? at(pathname);
  let item = exact;
  for (let path = pathname; path && !item; path = path.slice(0, path.lastIndexOf("/"))) {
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

/** Return the size of what was stored, or null. @param {Cache} cache @param {string} address @param {Response} response @param {number} freeBytes */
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

/** An error of the server may concern only one item, so the update goes on. @param {Error & { status?: number }} error */
function skipServerError(error) {
  if ((error.status ?? 0) < 500) {
    throw error;
  }
  return Response.error();
}

/**
 * Delete what is no longer listed, and then fetch what has changed. `load` throws if the server cannot be reached.
 * @param {Cache} cache @param {Listed[]} listing @param {(url: string) => Promise<Response>} load
 */
export async function updateCopy(cache, listing, load, { nowMs = Date.now(), maxBytes = MAX_BYTES, onProgress = () => {} } = {}) {
  const index = await readIndex(cache);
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
      const bytes = await put(cache, address, await load(listed.url).catch(skipServerError), freeBytes);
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
