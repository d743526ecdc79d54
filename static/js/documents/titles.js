// The title of a document is its name without the ending of Markdown, as in services/files/documents/access.py.

/** @param {string} name */
export const titleOf = (name) => name.replace(/(?<=\S\s*)\.(md|markdown)$/i, "");

/** Return the name that a file gets for a new title. An ending that is typed is not doubled. @param {string} name @param {string} title */
export function nameFor(name, title) {
  const ending = name.slice(titleOf(name).length);
  return ending ? titleOf(title.trim()) + ending : title.trim();
}
