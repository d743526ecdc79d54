// Files and texts from other apps, which the service worker has put into a cache. They wait there until they are saved or
// discarded.

const CACHE = "shared";
/** In sessionStorage: the id of the channel whose page takes the items. Not in its address, because any site can link there. */
export const CHOSEN_CHANNEL = "share-to";

/** Return the waiting items, the oldest first: { key, id, time, name, modified } for a file, { key, id, time, title } for a text. */
export async function waitingItems() {
  if (!(await globalThis.caches?.has(CACHE))) {
    return [];
  }
  return (await (await caches.open(CACHE)).keys()).map(({ url }) => {
    const { pathname, searchParams } = new URL(url);
    const facts = Object.fromEntries(searchParams);
    return { ...facts, key: url, id: pathname.split("/").at(-1).replaceAll("-", ""), time: Number(facts.time) };
  });
}

/** Return the content of an item as a File, or null if another tab has removed it. */
export async function fileOf(item) {
  const blob = await (await caches.match(item.key, { cacheName: CACHE }))?.blob();
  const options = { type: blob?.type, lastModified: Number(item.modified ?? item.time) };
  return blob ? new File([blob], item.name ?? "", options) : null;
}

export async function removeItems(items) {
  for (const { key } of items) {
    await (await caches.open(CACHE)).delete(key);
  }
}
