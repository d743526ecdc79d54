// Runs the modules of bundles as a browser runs their sources: each once, after its imports, and only if it is asked for.
// Libraries are ordinary modules, and their names are their addresses. See penncloud/web/core/bundles.py.

/** @typedef {[imports: string[], run: (load: Function, ...imported: object[]) => object]} Definition */

/** @type {Record<string, Definition>} */
const definitions = {};
/** The exports of each module that has started. A promise stands for one that waits, or has failed. @type {Record<string, object>} */
const results = {};

/** @param {string} url */
async function importLibrary(url) {
  try {
    return await import(url);
  } catch (error) {
    dispatchEvent(new Event("library-missing"));
    throw error;
  }
}

/** @param {string} name @returns {object} */
function run(name) {
  if (name.startsWith("/")) {
    return importLibrary(name);
  }
  const [imports, body] = definitions[name];
  const imported = imports.map(resultOf);
  if (imported.some((each) => each instanceof Promise)) {
    return Promise.all(imported).then((all) => body(load, ...all));
  }
  try {
    return body(load, ...imported);
  } catch (error) {
    return Promise.reject(error);
  }
}

const resultOf = (/** @type {string} */ name) => (results[name] ??= run(name));

/** Stands for `import()`, and like it lets the calling module end first. @param {string} name */
export const load = (name) => Promise.resolve(name).then(resultOf);

/** @param {Record<string, Definition>} modules @param {Record<string, object>} libraries @param {string[]} entries are run */
export function add(modules, libraries, entries) {
  Object.assign(definitions, modules);
  Object.assign(results, libraries);
  entries.forEach(resultOf);
}
