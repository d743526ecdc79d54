// Pages in jsdom with their real scripts, from a frontend that has its store in memory (frontend.py).
//
//   const ada = await signUp(t);
//   const tab = await ada.open("/chat");
//   await tab.write("Hello{Enter}«Saved»");
//   await tab.shows(".message-text", ["Hello"]);
//
// Methods that look for something wait until it is there. An uncaught error of a page fails the test.

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { after } from "node:test";
import { setImmediate as nextTurn, setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import vm from "node:vm";

// Each page needs its own instances of the modules, and Node.js makes these only with an option.
if (!vm.SourceTextModule) {
  const options = ["--experimental-vm-modules", "--no-warnings", ...process.execArgv, ...process.argv.slice(1)];
  process.exit(spawnSync(process.execPath, options, { stdio: "inherit" }).status ?? 1);
}

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const PASSWORD = "correct horse battery";
const PATIENCE_MS = 1000 * Number(process.env.PENNCLOUD_PATIENCE_S ?? 60);
const CONTROLS = "a[href], button, summary, [role=option], input[type=checkbox], input[type=radio]";
const FIELDS = "input:not([type=hidden]), textarea, select, [contenteditable=true]";
const KEY_CODES = { Backspace: 8, Tab: 9, Enter: 13, Escape: 27, End: 35, Home: 36, ArrowLeft: 37, ArrowUp: 38, ArrowRight: 39, ArrowDown: 40 };

/** Start a frontend. In a whole run, frontends.py forks it. */
function startFrontend() {
  if (process.env.PENNCLOUD_FRONTENDS) {
    const connection = connect(process.env.PENNCLOUD_FRONTENDS);
    return { output: connection, handles: [connection], end: () => connection.destroy() };
  }
  const child = spawn(`${ROOT}.venv/bin/python`, ["-m", "tests.static.frontend"], { cwd: ROOT, stdio: ["pipe", "pipe", "inherit"] });
  return { output: child.stdout, handles: [child, child.stdin, child.stdout], end: () => child.kill("SIGKILL") };
}

const frontend = startFrontend();
const started = Promise.race([once(frontend.output, "data"), once(frontend.output, "end")]);
const { CookieJar, JSDOM, VirtualConsole } = await import("jsdom");
const { bytesOf, completeWindow, implForWrapper, isShown, shareStorage } = await import("./jsdom-window.js");
export const origin = String((await started)[0]).trim();
assert.match(origin, /^http:/, "the frontend has not started");
frontend.handles.forEach((each) => each.unref());
// The connection of an aborted request would keep Node.js running for a minute.
after(frontend.end);

/** Call `check` until it throws no more, and return its result. */
export async function eventually(check) {
  const deadline = Date.now() + PATIENCE_MS;
  for (let pauseMs = 2; ; pauseMs = Math.min(2 * pauseMs, 100)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) {
        throw error;
      }
    }
    await pause(pauseMs);
  }
}

/** Return the text of an element without its hidden parts, with single spaces. */
export function textOf(element) {
  const isHidden = (node) => node.hidden || node.ariaHidden === "true";
  const text = (node) => (node.nodeType === 3 ? node.data : isHidden(node) ? "" : [...node.childNodes].map(text).join(""));
  return text(element).replace(/\s+/g, " ").trim();
}

function nameOf(element) {
  const label = element.closest("label") ?? (element.id && element.ownerDocument.querySelector(`label[for="${element.id}"]`));
  return element.ariaLabel || (label && textOf(label).replace(textOf(element), "").trim()) || textOf(element) || element.title;
}

const fits = (text, wanted) => (typeof wanted === "string" ? text === wanted : wanted.test(text));

/** Return the path and the source of a file in static/, for its URL. */
function scriptAt(url) {
  const path = new URL(url).pathname.replace(/^\/static\/\w+\//, `${ROOT}static/`);
  return { path, source: readFileSync(path, "utf8") };
}

/** Return a function that imports a module into a window. */
function importerOf(context) {
  // In a context of `vm`, each use of a global property calls into Node.js. Constants are many times faster.
  vm.runInContext("const { Array, Boolean, Map, Math, Number, Object, RegExp, Set, String, Symbol, Uint8Array } = globalThis;", context);
  const modules = new Map();
  let linking = Promise.resolve();
  function moduleAt(url) {
    if (!modules.has(url)) {
      const { path, source } = scriptAt(url);
      const initializeImportMeta = (meta) => (meta.url = url);
      const importModuleDynamically = (name) => load(new URL(name, url).href);
      modules.set(url, Object.assign(new vm.SourceTextModule(source, { context, identifier: path, initializeImportMeta, importModuleDynamically }), { url }));
    }
    return modules.get(url);
  }
  async function load(url) {
    const module = moduleAt(url);
    await (linking = linking.then(() => module.status === "unlinked" && module.link((name, parent) => moduleAt(new URL(name, parent.url).href))));
    await module.evaluate();
    return module;
  }
  return load;
}

/** Return the body of a request of a page as one that Node.js can send. */
function toNode(body, window) {
  if (body instanceof window.FormData) {
    const form = new FormData();
    body.forEach((value, name) => (value.name === undefined ? form.append(name, value) : form.append(name, toNode(value, window), value.name)));
    return form;
  }
  if (body instanceof window.Blob) {
    return new Blob([bytesOf(body)], { type: body.type });
  }
  return body instanceof window.URLSearchParams ? new URLSearchParams(String(body)) : body;
}

/** A person with a browser, which has its own cookies and storage. */
export class User {
  cookieJar = new CookieJar();
  storage = new Map();
  tabs = new Set();
  problems = [];
  isOnline = true;

  /** The browser is closed at the end of the test `t`. */
  constructor(t, name = "") {
    this.name = name;
    t.after(() => {
      this.tabs.forEach((tab) => tab.close());
      assert.deepEqual(this.problems, []);
    });
  }

  /** Like fetch(), with the user's cookies. */
  async fetch(path, { headers, ...options } = {}, redirected = false) {
    const url = new URL(path, origin).href;
    assert.ok(url.startsWith(`${origin}/`), url);
    const cookie = this.cookieJar.getCookieStringSync(url);
    const response = await fetch(url, { ...options, headers: { cookie, ...headers }, redirect: "manual", keepalive: false });
    response.headers.getSetCookie().forEach((line) => this.cookieJar.setCookieSync(line, url));
    if (response.status > 300 && response.status < 304) {
      return this.fetch(new URL(response.headers.get("location"), url), { headers: { accept: headers?.accept ?? "*/*" }, signal: options.signal }, true);
    }
    return Object.defineProperty(response, "redirected", { value: redirected });
  }

  /** Return the body of the answer to a request that has to succeed. */
  async request(path, options) {
    const response = await this.fetch(path, options);
    const text = await response.text();
    assert.ok(response.ok, `${path}: ${response.status} ${text.slice(0, 300)}`);
    return text;
  }

  /** Post a form. Its CSRF token is that of the page `from`. */
  async post(path, fields, from = "/account") {
    const [, csrf] = /name="csrf" content="(.*?)"/.exec(await this.request(from));
    return this.request(path, { method: "POST", body: new URLSearchParams({ csrf, ...fields }) });
  }

  /** Send a request with the password, as a program does. */
  call(method, path, body, headers = {}) {
    return this.request(path, { method, body, headers: { cookie: "", authorization: `Basic ${btoa(`${this.name}:${PASSWORD}`)}`, ...headers } });
  }

  async api(method, path, json) {
    return JSON.parse((await this.call(method, `/api/v1/${path}`, JSON.stringify(json), { "content-type": "application/json" })) || "null");
  }

  /** Return a new tab whose scripts have run. */
  async open(path) {
    const tab = new Tab(this);
    this.tabs.add(tab);
    await tab.goto(path);
    return tab;
  }

  /** Cut the network off, or restore it. */
  setOnline(isOnline) {
    this.isOnline = isOnline;
    this.tabs.forEach(({ window }) => window.dispatchEvent(new window.Event(isOnline ? "online" : "offline")));
  }
}

let userCount = 0;

/** Return a user with a new account. The tests of a file share the frontend, so each needs another `name`. */
export async function signUp(t, name = `user${++userCount}x`) {
  const user = new User(t, name);
  await user.post("/signup", { name, password: PASSWORD, again: PASSWORD }, "/signup");
  return user;
}

export async function administrator(t) {
  const user = new User(t, "admin");
  await user.post("/login", { name: user.name, password: PASSWORD }, "/login");
  return user;
}

class Tab {
  /** The URLs that the pages have requested. */
  requests = [];
  /** The URLs of the links with `download` that were clicked. */
  downloads = [];
  /** How many pages the tab has loaded. */
  loadCount = 0;
  #storage = new Map();
  #routes = new Set();
  #timers = new Map(); // by id: { action, delayMs }
  #unloading = new AbortController();
  #loading = null;
  #import;
  #clipboard = {};

  constructor(user) {
    this.user = user;
  }

  get document() {
    return this.window.document;
  }

  get focused() {
    return this.document.activeElement;
  }

  get path() {
    return this.window.location.href.slice(origin.length);
  }

  // -- pages

  goto(path, options = {}) {
    this.#loading = this.#load(new URL(path, origin), options);
    return this.#loading;
  }

  reload() {
    return this.goto(this.path);
  }

  /** Go back or forward. The history has only the addresses of the present page. */
  async go(steps) {
    // jsdom's history.go() is asynchronous, and does nothing if the page calls replaceState() meanwhile.
    const history = this.window._sessionHistory;
    history.traverseHistory(history._entries[history._currentIndex + steps]);
    await this.#settle();
  }

  close() {
    this.#unload();
    this.user.tabs.delete(this);
  }

  /** Return the exports of a file of static/, such as "js/core/http.js", as the page has them. */
  async import(name) {
    return (await this.#import(new URL(`../../${name}`, this.document.querySelector("script[src$='/page.js']").src).href)).namespace;
  }

  /** Run the page's timeouts of `delayMs` now. Wait for one, if there is none yet. */
  skip(delayMs) {
    return eventually(() => {
      const due = [...this.#timers].filter(([, timer]) => timer.delayMs === delayMs);
      assert.ok(due.length, `no timeout of ${delayMs} ms`);
      for (const [id, { action }] of due) {
        this.window.clearTimeout(id);
        action();
      }
    });
  }

  /** Return whether the page waits for a timeout of `delayMs`. */
  isWaiting(delayMs) {
    return [...this.#timers.values()].some((timer) => timer.delayMs === delayMs);
  }

  /** Let timeouts of `delayMs` end only by `skip`. */
  freeze(delayMs) {
    this.frozenMs = delayMs;
  }

  #unload() {
    if (this.window && !this.#unloading.signal.aborted) {
      ["beforeunload", "pagehide"].forEach((type) => this.window.dispatchEvent(new this.window.Event(type)));
      this.#unloading.abort();
      this.#timers.clear();
      this.window.close();
    }
  }

  async #load(url, options) {
    const response = await this.#send(url, { ...options, headers: { accept: "text/html" } });
    const html = await response.text();
    if (response.status === 204 || !this.user.tabs.has(this)) {
      return;
    }
    this.#unload();
    const { signal } = (this.#unloading = new AbortController());
    const report = (problem) => {
      if (!signal.aborted) {
        this.user.problems.push(`${url.pathname}: ${problem.cause?.stack ?? problem.stack ?? problem}`);
        console.error(this.user.problems.at(-1));
      }
    };
    const virtualConsole = new VirtualConsole().on("jsdomError", report).on("error", report);
    const { cookieJar } = this.user;
    const dom = new JSDOM(html, { url: response.url + url.hash, cookieJar, virtualConsole, runScripts: "outside-only", pretendToBeVisual: true });
    const { window } = dom;
    this.window = window;
    this.loadCount += 1;
    completeWindow(window);
    shareStorage(window, this.user.storage, this.#storage, () => [...this.user.tabs].map((tab) => tab.window).filter((each) => each && each !== window));
    this.#connectNetwork(window, signal);
    this.#connectNavigation(window);
    this.#watchTimers(window);
    window.confirm = () => true;
    window.document.querySelectorAll("noscript").forEach((each) => (each.textContent = each.innerHTML));
    [...window.document.querySelectorAll("[autofocus]")].find(isShown)?.focus();
    this.#import = importerOf(dom.getInternalVMContext());
    for (const { src, type } of window.document.querySelectorAll("script[src]")) {
      // A module that awaits something does not delay the page.
      await (type === "module" ? Promise.race([this.#import(src).catch(report), nextTurn()]) : window.eval(scriptAt(src).source));
    }
    // Mail drops keys that have waited for some seconds, as they can on a busy machine.
    if (window.document.querySelector("#mail-list")) {
      (await this.import("js/mail/choice.js")).turns.now = () => 0;
    }
    window.document.dispatchEvent(new window.Event("DOMContentLoaded", { bubbles: true }));
  }

  #watchTimers(window) {
    const { setTimeout, clearTimeout } = window;
    window.setTimeout = (action, delayMs) => {
      const id = setTimeout(() => this.#timers.delete(id) && action(), delayMs && delayMs === this.frozenMs ? 2 ** 30 : delayMs);
      this.#timers.set(id, { action, delayMs });
      return id;
    };
    window.clearTimeout = (id) => this.#timers.delete(id) && clearTimeout(id);
  }

  #connectNavigation(window) {
    const leave = (url, options) => this.goto(url, options).catch((error) => this.user.problems.push(error.stack));
    const location = implForWrapper(window.location);
    const { downloads } = this;
    window.HTMLAnchorElement.prototype.click = function () {
      return this.hasAttribute("download") ? downloads.push(this.href) : window.HTMLElement.prototype.click.call(this);
    };
    location.reload = () => leave(this.path);
    location._locationObjectNavigate = ({ path, query }) => leave(`/${path.join("/")}${query ? `?${query}` : ""}`);
    // What a browser does if no listener prevents it.
    const actions = {
      click: (event) => {
        const [link, button] = [event.target.closest("a[href]:not([href^='#'])"), event.target.closest("[popovertarget]")];
        button?.popoverTargetElement.togglePopover();
        const submitter = event.target.closest("[formnovalidate]"); // jsdom would validate its form.
        if (link) {
          event.preventDefault();
          leave(link.href);
        } else if (submitter) {
          event.preventDefault();
          this.fire(submitter.form, "submit", { submitter }, "SubmitEvent");
        }
      },
      submit: (event) => {
        const { target: form, submitter } = event;
        const attribute = (name) => submitter?.getAttribute(`form${name}`) ?? form.getAttribute(name);
        const [url, fields] = [new URL(attribute("action") ?? "", window.location.href), new URLSearchParams(new window.FormData(form, submitter))];
        event.preventDefault();
        if (attribute("method") === "dialog") {
          form.closest("dialog").close(submitter?.value);
        } else if (attribute("method") === "post") {
          leave(url, { method: "POST", body: fields });
        } else {
          leave(`${url.pathname}?${fields}`);
        }
      },
    };
    const last = (event) => event.defaultPrevented || actions[event.type](event);
    for (const type of Object.keys(actions)) {
      // Adding the listener again puts it after those of the page.
      window.addEventListener(type, () => (window.removeEventListener(type, last), window.addEventListener(type, last)), true);
    }
  }

  // -- the network

  /** Let `handler(request, send)` answer the requests whose URL matches. Return a function that ends this. */
  route(pattern, handler) {
    const route = { pattern, handler };
    this.#routes.add(route);
    return () => this.#routes.delete(route);
  }

  /** Keep matching requests back. The result has their `count`, and `release()`. */
  hold(pattern) {
    const held = { count: 0 };
    const released = new Promise((resolve) => (held.release = () => (end(), resolve())));
    const end = this.route(pattern, async (_, send) => ((held.count += 1), await released, send()));
    return held;
  }

  async #send(url, options, send = () => this.user.fetch(url, options)) {
    this.requests.push(url.href);
    if (!this.user.isOnline) {
      throw new TypeError("Failed to fetch");
    }
    const route = [...this.#routes].findLast(({ pattern }) => pattern.test(url.href));
    return route ? route.handler({ url, ...options }, send) : send();
  }

  #connectNetwork(window, unloaded) {
    const never = new Promise(() => {}); // A page that is gone gets no answer.
    const whileLoaded = (promise) => promise.finally(() => unloaded.aborted && never);
    window.fetch = async (path, { signal, body, method, headers, keepalive } = {}) => {
      const running = new AbortController();
      const aborted = new Promise((_, reject) => signal?.addEventListener("abort", () => (running.abort(), reject(signal.reason))));
      signal?.throwIfAborted();
      if (!keepalive) {
        unloaded.addEventListener("abort", () => running.abort());
      }
      const sent = this.#send(new URL(path, window.location.href), { method, headers, body: toNode(body, window), signal: running.signal });
      const response = await whileLoaded(Promise.race([sent, aborted]));
      const read = response.text.bind(response);
      return Object.assign(response, { text: () => whileLoaded(read()), json: async () => window.JSON.parse(await response.text()) });
    };
    const { WebSocket, XMLHttpRequest } = window;
    const tab = this;
    window.XMLHttpRequest = class extends XMLHttpRequest {
      open(method, path) {
        this.url = new URL(path, window.location.href);
        super.open(method, path);
      }

      send(body) {
        tab.#send(this.url, { body }, () => super.send(body)).catch(() => this.dispatchEvent(new window.ProgressEvent("error")));
      }
    };
    window.WebSocket = class extends WebSocket {
      constructor(url) {
        super(url);
        if (!tab.user.isOnline) {
          this.close();
        }
      }
    };
    Object.defineProperty(window.navigator, "onLine", { get: () => this.user.isOnline });
  }

  // -- looking

  /** Return the elements on the screen that match a selector. */
  all(selector, within = this.document) {
    return [...within.querySelectorAll(selector)].filter(isShown);
  }

  /** Return the first element on the screen that matches a selector, and contains a text. */
  find(selector, text = "") {
    return eventually(() => this.all(selector).find((each) => textOf(each).includes(text)) ?? assert.fail(`no ${selector} with "${text}"`));
  }

  /** Return the enabled button, link, option or checkbox with a name, which is a text or a pattern. `within` is a selector. */
  control(name, within = "body", kinds = CONTROLS) {
    return eventually(() => {
      const places = this.all(within === "body" && this.all("dialog[data-top-layer]").length ? "dialog[data-top-layer]" : within);
      const enabled = places.flatMap((place) => this.all(kinds, place)).filter((each) => !each.disabled);
      return enabled.find((each) => fits(nameOf(each), name)) ?? assert.fail(`no ${name} in ${within}, only: ${enabled.map(nameOf).join(" | ")}`);
    });
  }

  field(label, within = "body") {
    return this.control(label, within, FIELDS);
  }

  /** Wait until the elements of a selector have these texts, or match these patterns. */
  shows(selector, texts) {
    return eventually(() => {
      const found = this.all(selector).map(textOf);
      assert.deepEqual(found.map((text, index) => (fits(text, texts[index] ?? "") ? texts[index] : text)), texts, `${selector} shows ${JSON.stringify(found)}`);
    });
  }

  /** Wait until a text is on the screen. */
  says(text) {
    return eventually(() => {
      const hasText = (element) => element.textContent.replace(/\s+/g, " ").includes(text);
      const isSaid = (element) => isShown(element) && ([...element.children].some(hasText) ? [...element.children].filter(hasText).some(isSaid) : hasText(element));
      assert.ok(isSaid(this.document.body), `the page does not say "${text}"`);
    });
  }

  /** Wait until a field has a value. `field` is a selector. */
  hasValue(field, value) {
    return eventually(() => assert.ok(fits(this.all(field)[0].value, value), `${field} has "${this.all(field)[0].value}", not "${value}"`));
  }

  hasFocus(selector) {
    return eventually(() => assert.ok(this.focused.matches(selector), `the focus is not on ${selector}, but on ${this.focused.cloneNode().outerHTML}`));
  }

  // -- acting

  /** Dispatch an event with further `properties`. Return false if a listener has prevented its default. */
  fire(target, type, properties = {}, kind = "Event") {
    const event = new this.window[kind](type, { bubbles: true, cancelable: true, ...properties });
    Object.entries(properties).forEach(([name, value]) => name in event || (event[name] = value));
    return target.dispatchEvent(event);
  }

  hover(element) {
    ["pointerover", "mouseover", "pointermove", "mousemove"].forEach((type) => this.fire(element, type, { pointerType: "mouse" }, "MouseEvent"));
  }

  /** Click on an element, or on the `control` with a name. */
  async click(target, within) {
    const element = target.nodeType ? target : await this.control(target, within);
    const mouse = (type) => this.fire(element, type, { detail: 1, pointerType: "mouse" }, "MouseEvent");
    this.hover(element);
    mouse("pointerdown");
    const invoked = element.closest("[popovertarget]")?.popoverTargetElement;
    this.all("[popover]:not([popover=manual])").forEach((each) => each.contains(element) || each === invoked || each.hidePopover());
    if (mouse("mousedown")) {
      const focusable = element.closest(`a[href], button, summary, [tabindex], ${FIELDS}`);
      focusable ? focusable.focus() : this.focused.blur();
    }
    ["pointerup", "mouseup", "click"].forEach(mouse);
    await this.#settle();
  }

  /** Replace the value of a field, which is an element or a label. For a list, `value` is the text of an option. */
  async fill(target, value, within) {
    const field = target.nodeType ? target : await this.field(target, within);
    field.focus();
    field.value = field.options ? [...field.options].find((each) => each.value === value || textOf(each) === value).value : value;
    this.fire(field, "input", { inputType: "insertText", data: value }, "InputEvent");
    if (field.options) {
      this.fire(field, "change");
    }
    await this.#settle();
  }

  /** Paste into the focused element. `texts` are by subtype, such as `plain`. Return false if a script has handled it. */
  paste(texts, files = [], type = "paste") {
    const data = { files, types: Object.keys(texts).map((name) => `text/${name}`), getData: (name) => texts[name.slice(5)] ?? "" };
    return this.fire(this.focused, type, { clipboardData: data, dataTransfer: data });
  }

  /** Copy or cut into the tab's clipboard, which Control+v pastes. */
  #copy(target, type) {
    const texts = (this.#clipboard = {});
    this.fire(target, type, { clipboardData: { clearData() {}, setData: (name, text) => (texts[name.slice(5)] = text) } });
  }

  /** Choose files in a field. */
  chooseFiles(field, ...files) {
    Object.defineProperty(field, "files", { value: files, configurable: true });
    this.fire(field, "change");
  }

  /** Type text, press the keys in braces, and click the controls in guillemets. */
  async write(keys) {
    for (const [, key, name, character] of keys.matchAll(/\{(.+?)\}|«(.+?)»|(.)/gsu)) {
      await (name ? this.click(name) : this.press(key ?? character.replace("\n", "Enter")));
    }
  }

  /** Press a key, such as "a" or "Control+Enter". */
  async press(keys) {
    const [, modifiers, key] = /^((?:\w+\+)*)(.+)$/su.exec(keys);
    const [ctrlKey, shiftKey, altKey] = ["Control", "Shift", "Alt"].map((name) => modifiers.includes(name));
    const keyCode = KEY_CODES[key] ?? (/^[a-z\d]$/i.test(key) ? key.toUpperCase().charCodeAt(0) : 0);
    const state = { key, keyCode, ctrlKey, altKey, shiftKey: shiftKey || /^[A-Z]$/.test(key) };
    if (this.fire(this.focused, "keydown", state, "KeyboardEvent")) {
      this.#actOnKey(this.focused, keys, [...key].length === 1 && !ctrlKey && !altKey);
    }
    this.fire(this.focused, "keyup", state, "KeyboardEvent");
    await this.#settle();
  }

  /** Do what a browser does for a key that no script has taken. */
  #actOnKey(target, key, isCharacter) {
    const isText = target.matches("textarea, input:not([type=checkbox], [type=radio])");
    if (isText && (isCharacter || (target.localName === "textarea" && /^(Shift\+)?Enter$/.test(key)))) {
      this.#edit(target, "insertText", isCharacter ? key : "\n");
    } else if (isText && key === "Backspace") {
      target.selectionStart = Math.max(0, Math.min(target.selectionStart, target.selectionEnd - 1));
      this.#edit(target, "deleteContentBackward", "");
    } else if (isText && key === "Control+a") {
      target.select();
    } else if (isText && key.endsWith("End")) {
      target.selectionStart = target.value.length;
    } else if (target.isContentEditable && isCharacter) {
      this.fire(target, "beforeinput", { inputType: "insertText", data: key }, "InputEvent");
    } else if (isText && key === "Enter") {
      target.form?.requestSubmit([...target.form.elements].find((each) => each.type === "submit"));
    } else if (key === "Enter" ? target.matches("a, button, summary") : key === " " && target.matches("button, input")) {
      target.click();
    } else if (key === "Control+c" || key === "Control+x") {
      this.#copy(target, key === "Control+c" ? "copy" : "cut");
    } else if (key === "Control+v") {
      this.paste(this.#clipboard);
    } else if (key === "Escape") {
      const top = this.all("[data-top-layer]").at(-1);
      top?.popover === null ? this.fire(top, "cancel", { bubbles: false }) && top.close() : top?.hidePopover();
    } else if (key.endsWith("Tab")) {
      const stops = this.all(`a[href], button, summary, [tabindex], ${FIELDS}`).filter((each) => each === target || (each.tabIndex >= 0 && !each.disabled));
      stops[stops.indexOf(target) + (key === "Tab" ? 1 : -1)]?.focus();
    }
  }

  #edit(field, inputType, data) {
    if (!field.readOnly && this.fire(field, "beforeinput", { inputType, data }, "InputEvent")) {
      field.setRangeText(data, field.selectionStart, field.selectionEnd, "end");
      this.fire(field, "input", { inputType, data }, "InputEvent");
    }
  }

  /** Let the page's promises run, and wait for a page that an action has begun to load. */
  async #settle() {
    await nextTurn();
    await this.#loading;
  }
}
