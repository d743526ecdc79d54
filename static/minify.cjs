// Minifies the scripts and styles of a directory into vendor/minified.json, from which servers put a page's bundles together.
//
//     node static/minify.cjs [DIRECTORY [PACKAGE-OF-ESBUILD]]
//
// A module becomes a function from its imports to its exports, which js/core/modules.js calls.

const { createHash } = require("node:crypto");
const fs = require("node:fs");
const { posix: path } = require("node:path");
const { Script } = require("node:vm");
const esbuild = require(process.argv[3] ?? "esbuild");

const ROOT = process.argv[2] ?? __dirname;
const OUTPUT = "vendor/minified.json";
const LOADER = "js/core/modules.js";
// These statements are matched in the output of esbuild, which has imports first and all exports last.
const IMPORT = /^import ?([^"(.]*?)(?: ?from)?"([^"]+)";/;
const EXPORT = /export\{([^{}]*)\};$/;

const read = (name) => fs.readFileSync(path.join(ROOT, name), "utf8");
const digest = (data) => createHash("sha256").update(data).digest("hex");
const resolve = (name, target) => (target.startsWith("/") ? target : path.join(path.dirname(name), target));

function filesBelow(folder) {
  const names = fs.readdirSync(path.join(ROOT, folder)).filter((name) => !name.startsWith("."));
  const paths = names.sort().map((name) => path.join(folder, name));
  return paths.flatMap((name) => (fs.statSync(path.join(ROOT, name)).isDirectory() ? filesBelow(name) : [name]));
}

const names = filesBelow("").filter((name) => name !== OUTPUT);
const sources = Object.fromEntries(names.map((name) => [name, digest(fs.readFileSync(path.join(ROOT, name)))]));

/** The files of a library find each other by relative paths, so they share one version. */
const libraries = {};
for (const name of names.filter((each) => /^vendor\/.+\//.test(each))) {
  const library = name.split("/")[1];
  libraries[library] = digest(`${libraries[library]} ${name} ${sources[name]}`).slice(0, 16);
}

function withLibraryAddresses(source) {
  return source.replace(/(?<=["`])(?:\.\.\/)+vendor\/([\w-]+)\//g, (_, library) => `/static/${libraries[library]}/vendor/${library}/`);
}

async function minify(name, source, options) {
  const { code } = await esbuild.transform(source, { minify: true, charset: "utf8", sourcefile: name, ...options });
  return code.trim();
}

/** Return a style sheet with the sheets and icons that it names. */
function completeStyle(name) {
  const icon = (target) => encodeURIComponent(read(resolve(name, target)).trim());
  return withLibraryAddresses(read(name))
    .replace(/url\("(\.[^"]+\.svg)"\)/g, (_, target) => `url("data:image/svg+xml,${icon(target)}")`)
    .replace(/@import url\("([^"]+)"\);/g, (_, target) => completeStyle(resolve(name, target)));
}

/** Such a style sheet of a library stays a file of its own, beside the files that it names. */
const hasRelativeUrls = (name) => name.startsWith("vendor/") && /url\(["']?[\w-]+\//.test(read(name));

function convertStyle(name) {
  const source = completeStyle(name);
  if (/@import|url\(["']?\./.test(source)) {
    throw new Error(`${name}: name only style sheets, SVG files and libraries, as url("...")`);
  }
  return name.startsWith("vendor/") ? source : minify(name, source, { loader: "css" });
}

/** Return the pattern that takes from a module's exports what an import clause names. */
function patternOf(clause) {
  if (clause.startsWith("*")) {
    return clause.replace("*as ", "");
  }
  const [, main, named = ""] = clause.match(/^([\w$]*),?(?:\{(.*)\})?$/);
  return `{${main && `default:${main},`}${named.replaceAll(" as ", ":")}}`;
}

/** Throws SyntaxError. */
const checkSyntax = (code, filename) => new Script(code.replaceAll("import.meta", "meta"), { filename });

function hasTopLevelAwait(code) {
  try {
    checkSyntax(`(class{static{${code}}})`); // `await` is forbidden there.
    return false;
  } catch {
    return true;
  }
}

async function convertModule(name) {
  const source = withLibraryAddresses(read(name));
  if (/^export (let|var) /m.test(source)) {
    throw new Error(`${name}: importers would not see changes of an exported variable`);
  }
  let code = await minify(name, source.replace(/(?<![\w.#])import\(/g, "$$import("), { format: "esm" });
  const imports = [];
  const patterns = [];
  for (let found; (found = code.match(IMPORT)); code = code.slice(found[0].length)) {
    patterns.push(patternOf(found[1]));
    imports.push(resolve(name, found[2]));
  }
  if (name !== LOADER && /\$import\((?!"|`\/static\/)/.test(code)) {
    throw new Error(`${name}: import() needs a constant path, or one in a library`);
  }
  const later = [];
  code = code.replace(/\$import\("([^"]+)"\)/g, (_, target) => {
    later.push(resolve(name, target));
    return `$import("${later.at(-1)}")`;
  });
  const exported = code.match(EXPORT)?.[1].replace(/([\w$]+) as ([\w$]+)/g, "$2:$1") ?? "";
  code = code.replace(EXPORT, "");
  code = `(${hasTopLevelAwait(code) ? "async " : ""}function(${["$import", ...patterns]}){${code}\nreturn{${exported}}})`;
  checkSyntax(code, name);
  return { code, imports, later };
}

function checkImports(modules) {
  const checked = new Set();
  const check = (name, importers) => {
    if (name.startsWith("/") || checked.has(name)) {
      return;
    }
    const chain = [...importers, name];
    if (!modules[name] || importers.includes(name)) {
      throw new Error(`${modules[name] ? "a circle of imports" : "a missing module"}: ${chain.join(" > ")}`);
    }
    modules[name].imports.forEach((each) => check(each, chain));
    checked.add(name);
  };
  Object.entries(modules).forEach(([name, { later }]) => [name, ...later].forEach((each) => check(each, [])));
}

async function main() {
  const earlier = fs.existsSync(path.join(ROOT, OUTPUT)) ? JSON.parse(read(OUTPUT)) : { sources: {} };
  const isUnchanged = (name) => earlier.sources[name] === sources[name];
  if ([...names, ...Object.keys(earlier.sources)].every(isUnchanged)) {
    return;
  }
  const keepsModules = isUnchanged("minify.cjs") && JSON.stringify(earlier.libraries) === JSON.stringify(libraries);
  const modules = {};
  const styles = {};
  for (const name of names) {
    if (/^js\/.*\.js$/.test(name)) {
      modules[name] = keepsModules && isUnchanged(name) ? earlier.modules[name] : await convertModule(name);
    } else if (name.endsWith(".css") && !hasRelativeUrls(name)) {
      styles[name] = await convertStyle(name);
    }
  }
  checkImports(modules);
  const unfinished = path.join(ROOT, `vendor/.minified-${process.pid}`);
  fs.writeFileSync(unfinished, JSON.stringify({ sources, libraries, modules, styles }));
  fs.renameSync(unfinished, path.join(ROOT, OUTPUT));
}

main();
