// Converts between a document's file name and its title, which is the name without the Markdown extension, as in
// services/files/documents/access.py.

const EXTENSION = /(?<=\S\s*)\.[a-z][a-z\d]{0,9}$/i;
/** Files with these extensions would no longer open in their editor under another one. */
const FORMATS = /^\.(xlsx|docx|csv|tsv)$/i;

/** @param {string} name */
export const titleOf = (name) => name.replace(/(?<=\S\s*)\.(md|markdown)$/i, "");

/** Return the part of a file's title that a new title usually replaces. @param {string} name */
export const stemOf = (name) => name.replace(EXTENSION, "");

/**
 * Return the file name for a new title, keeping the extension of `name`. An extension typed in the title is not doubled. Only plain text can
 * get another one.
 * @param {string} name @param {string} typed
 */
export function nameFor(name, typed) {
  const title = typed.trim();
  const ending = name.slice(stemOf(name).length);
  if (!title) {
    return "";
  }
  if (titleOf(name) !== name) {
    return titleOf(title) + ending;
  }
  const hasExtension = FORMATS.test(ending) ? title.toLowerCase().endsWith(ending.toLowerCase()) : EXTENSION.test(title);
  return hasExtension ? title : title + ending;
}
