// Loads the packages of Univer on the server, where there is no browser. services/previews/javascript.py defines `sourceOf`.

const host = /** @type {any} */ (globalThis);
/** @type {Map<string, {exports: any}>} */
const loaded = new Map();

/** @param {string} name @returns {any} */
function require(name) {
  if (name === "rxjs/operators") {
    return require("rxjs").operators;
  }
  let module = loaded.get(name);
  if (!module) {
    module = { exports: {} };
    loaded.set(name, module);
    new Function("module", "exports", "require", host.sourceOf(name))(module, module.exports, require);
  }
  return module.exports;
}

/** @param {string} name */
export function library(name) {
  // The packages create these when they load, for work that has nothing to do with functions.
  host.self ??= host;
  host.TextEncoder ??= class {};
  host.TextDecoder ??= class {};
  return require(`@univerjs/${name}`);
}
