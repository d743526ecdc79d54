// Finds or creates the folders of a folder upload.

import { getJson, postJson } from "../core/http.js";
import { showWarningOf } from "./name-warning.js";
import { keysOf, whenAnswered } from "./unanswered.js";

/**
 * Return the id of a folder, which is created if it does not exist.
 * @param {string} parent @param {string} name
 * @returns {Promise<string>}
 */
async function ensureFolder(parent, name) {
  await whenAnswered([parent, ...keysOf(parent, [{ name }])]);
  const { entry } = await getJson(`/file/entry?${new URLSearchParams({ folder: parent, name })}`);
  if (entry?.kind === "folder") {
    return entry.id;
  }
  return showWarningOf(await postJson("/file/folder", { folder: parent, name })).entry.id;
}

/** The folders of files that were chosen together. Each is requested once, and again after a failure. */
export class UploadFolders {
  /** @type {Map<string, Promise<string>>} */
  #ids = new Map();

  /**
   * Return the id of the folder at `path` below the folder `top`.
   * @param {string} top @param {string[]} path
   */
  async idOf(top, path) {
    let id = top;
    for (const name of path) {
      const key = `${id}/${name}`;
      const request = this.#ids.get(key) ?? ensureFolder(id, name);
      this.#ids.set(key, request);
      request.catch(() => this.#ids.delete(key));
      id = await request;
    }
    return id;
  }
}
