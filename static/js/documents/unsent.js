// Finds the user's unsent edits of documents and spreadsheets in the browser. They outlast an expired session, but not a logout.

import { UNSENT_EDITS } from "../app/privacy.js";
import { Drafts } from "../core/drafts.js";
import { userName } from "../core/http.js";
import { tr } from "../core/i18n.js";

const shared = new Drafts("", { isText: true });
const ofTab = new Drafts("", { isText: true, isPerTab: true });

/** The name of each file with unsent edits, by its `storageKey`. */
export const unsentNames = new Drafts("name:", { isText: true });

/** Return the user's keys, each with the file to which it belongs. @param {Drafts} storage */
function ownKeys(storage) {
  return storage.names().flatMap((key) => {
    const { user, file } = UNSENT_EDITS.exec(key)?.groups ?? {};
    return user === userName ? [{ key, file }] : [];
  });
}

/** Return the names of the files that have unsent edits. */
export function filesWithUnsentEdits() {
  const edits = ownKeys(shared).filter(({ key }) => !key.startsWith("name:"));
  const ids = new Set(edits.map(({ file }) => file));
  const documents = [...ids].map((id) => unsentNames.read(`document:${userName}:${id}`) ?? tr("Changes to a document or spreadsheet"));
  // The editor for plain text names a file by its folder and its name.
  return [...documents, ...ownKeys(ofTab).map(({ key }) => key.slice(key.lastIndexOf("/") + 1))];
}

export function deleteUnsentEdits() {
  for (const storage of [shared, ofTab]) {
    ownKeys(storage).forEach(({ key }) => storage.remove(key));
  }
}
