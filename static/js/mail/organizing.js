// The rules for the tree of folders and for the menu of labels, without the page.

/** @typedef {{ id: string, path: string, name: string }} Folder `path` is the stored name, and `name` the translated one. */
/** @typedef {{ keyword: string, name: string, colour: string }} Label */

/** @type {(inner: Folder, outer: { path: string }) => boolean} */
export const isWithin = (inner, outer) => `${inner.path}/`.startsWith(`${outer.path}/`);
/** @param {Folder} folder */
export const isDeleted = (folder) => isWithin(folder, { path: "Trash" });

/** Return the fields that give a folder its present name and place. @param {Folder} folder @param {Folder[]} folders */
export function placeOf(folder, folders) {
  const parent = folders.find(({ path }) => path === folder.path.split("/").slice(0, -1).join("/"));
  return { parent: parent?.id ?? "", name: folder.path.slice(parent ? parent.path.length + 1 : 0) };
}

/** Return the folders into which one can be put. @param {Folder[]} folders @param {Folder} [moved] */
export const parentsFor = (folders, moved) =>
  folders.filter((each) => !(moved && isWithin(each, moved)) && (!isDeleted(each) || (moved && isWithin(moved, each))));

/** @param {string} text */
const folded = (text) => text.normalize().trim().replace(/\s+/g, " ").toLowerCase();

/** Return the labels that a typed text finds, the exact one first, and whether it is a new name. @param {Label[]} labels @param {string} typed */
export function matchLabels(labels, typed) {
  const exact = labels.filter(({ name }) => folded(name) === folded(typed));
  const others = labels.filter((each) => !exact.includes(each) && folded(each.name).includes(folded(typed)));
  return { found: [...exact, ...others], isNew: Boolean(folded(typed)) && !exact.length };
}

/** Return `aria-checked` for a label that some messages have. @param {boolean[]} have */
export const checkedState = (have) => (have.includes(true) && have.includes(false) ? "mixed" : String(have.includes(true)));
