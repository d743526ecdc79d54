// The check of types, `npm run types`.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const SCRIPTS = {
  "right.js": `
    import { EditorView } from "../vendor/editor/libraries.mjs";
    import { request } from "./core/http.js";
    import { tr } from "./core/i18n.js";
    import { act, showNotice } from "./core/notice.js";
    /** @param {string} text */
    export const send = (text) => request("/", { method: "POST", body: text, isRepeatable: EditorView });
    act({ apply() {}, revert() {}, send: () => send(tr("Text")) });
    showNotice("Text");`,
  "untyped.js": "export const twice = (number) => 2 * number;",
  "chat/wrong.js": 'import { send } from "../right.js";\nsend(1);',
};

test("new scripts need right types, and can import the exempt ones and the libraries", (t) => {
  const root = mkdtempSync(join(tmpdir(), "penncloud-scripts-"));
  t.after(() => rmSync(root, { recursive: true }));
  for (const name of ["http.js", "i18n.js", "notice.js"]) {
    cpSync(join(ROOT, "static/js/core", name), join(root, "static/js/core", name));
  }
  mkdirSync(join(root, "static/js/chat"));
  for (const [name, text] of Object.entries(SCRIPTS)) {
    writeFileSync(join(root, "static/js", name), text);
  }
  const { status, stdout } = spawnSync(process.execPath, [join(ROOT, "scripts/check-types.js"), root], { encoding: "utf8" });
  assert.deepEqual(stdout.match(/^\S+(?=\(\d)/gm), ["static/js/chat/wrong.js", "static/js/untyped.js"], stdout);
  assert.notEqual(status, 0);
});
