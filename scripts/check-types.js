// Checks the JSDoc types of the scripts in static/js with tsc: `npm run types`. An argument names another checkout.
//
// The types that tsc infers for the exempt scripts are often wrong, for example for optional arguments. So it gets a copy of the
// folder in which these only declare their exports, with the type `any`.

import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const TSC = fileURLToPath(new URL("bin/tsc", import.meta.resolve("typescript/package.json")));
const OPTIONS = "--allowJs --checkJs --strict --noEmit --skipLibCheck --target esnext --module preserve --moduleDetection force";
// The libraries in static/vendor are minified, so all that they export has the type `any`.
const VENDOR = 'declare module "*.mjs";\ndeclare module "*.min.js";\n';
const EXPORT = /^export (?:async function|function|const|let|class) (\w+)|^export \{(.*?)\}/gm;

function declarations(script) {
  const names = [...script.matchAll(EXPORT)].flatMap(([, name, list]) => name ?? list.match(/\w+(?=\s*(,|$))/g));
  return ["export {};", ...names.map((name) => `export const ${name}: any; export type ${name} = any;`)].join("\n");
}

const exempt = new Set(readFileSync(new URL("untyped-scripts.txt", import.meta.url), "utf8").split("\n"));
const source = join(process.argv[2] ?? fileURLToPath(new URL("..", import.meta.url)), "static/js");
const names = readdirSync(source, { recursive: true, encoding: "utf8" }).filter((name) => /\.m?js$/.test(name));
const copy = mkdtempSync(join(tmpdir(), "penncloud-types-"));
try {
  for (const name of names) {
    const [path, script] = [join(copy, "static/js", name), readFileSync(join(source, name), "utf8")];
    mkdirSync(dirname(path), { recursive: true });
    if (exempt.has(name)) {
      writeFileSync(path.replace(/js$/, "d.ts"), declarations(script));
    } else {
      writeFileSync(path, script);
    }
  }
  writeFileSync(join(copy, "vendor.d.ts"), VENDOR);
  const checked = names.filter((name) => !exempt.has(name)).map((name) => join("static/js", name));
  const tsc = spawnSync(process.execPath, [TSC, ...OPTIONS.split(" "), "vendor.d.ts", ...checked], { cwd: copy, stdio: "inherit" });
  process.exitCode = tsc.status ?? 1;
} finally {
  rmSync(copy, { recursive: true });
}
