// Adds to a window of jsdom what our scripts use and it lacks. Nothing has a size, no style sheet applies, and frames stay empty.

import { createRequire } from "node:module";

export const { implForWrapper } = createRequire(import.meta.url)("jsdom/lib/generated/idl/webidl2js-api.js");

/** Return whether an element is on the screen, as far as attributes tell. */
export function isShown(element) {
  for (let each = element; each; each = each.parentElement) {
    const isFolded = each.parentElement?.localName === "details" && !each.parentElement.open && each.localName !== "summary";
    const isClosed = each.localName === "dialog" ? !each.open : each.hasAttribute("popover") && each.id !== "drawer";
    if (each.hidden || isFolded || (isClosed && !each.hasAttribute("data-top-layer")) || each.localName === "noscript") {
      return false;
    }
  }
  return element.isConnected;
}

/** Return the bytes of a Blob of jsdom. */
export const bytesOf = (blob) => Buffer.from(implForWrapper(blob)._bytes);

const define = (prototype, name, get, set) => Object.defineProperty(prototype, name, { get, set, configurable: true });

function addLayout(window) {
  const { Element, HTMLElement, Range, document } = window;
  window.ResizeObserver = window.IntersectionObserver = class {
    observe() {}
    unobserve() {}
    disconnect() {}
  };
  document.scrollingElement = document.documentElement;
  window.visualViewport = new window.EventTarget();
  window.matchMedia = (query) => Object.assign(new window.EventTarget(), { matches: /min-width|pointer: fine|hover: hover/.test(query) });
  for (const name of ["scrollIntoView", "scrollTo", "scrollBy"]) {
    window[name] = Element.prototype[name] = () => {};
  }
  document.head.append = (element) => {
    Element.prototype.append.call(document.head, element);
    element.dispatchEvent(new window.Event("load")); // A script may wait for a style sheet.
  };
  Range.prototype.getClientRects = () => [];
  Range.prototype.getBoundingClientRect = () => document.body.getBoundingClientRect();
  define(HTMLElement.prototype, "offsetParent", function () {
    return isShown(this) ? document.body : null;
  });
  // jsdom would search its own style sheet for each element, which takes most of the time of a test.
  window.getComputedStyle = (element) => ({
    ...{ direction: "ltr", visibility: "visible", whiteSpace: "pre-wrap", display: isShown(element) ? "block" : "none" },
    getPropertyValue: () => "",
  });
}

/** Modal dialogs and popovers. While one is open, it has the attribute `data-top-layer`. */
function addTopLayer(window) {
  const { Document, Element, Event, HTMLDialogElement, HTMLElement, document } = window;
  // jsdom takes every popover to be hidden, and would not let its content have the focus.
  const style = new window.CSSStyleSheet();
  style.replaceSync("[popover][data-top-layer], #drawer { display: block }");
  document.adoptedStyleSheets = [style];
  const focusedBefore = new WeakMap();
  const enter = (element, focused) => {
    focusedBefore.set(element, document.activeElement);
    element.toggleAttribute("data-top-layer", true);
    (element.querySelector("[autofocus]") ?? focused?.())?.focus();
  };
  const leave = (element) => {
    element.removeAttribute("data-top-layer");
    if (element.contains(document.activeElement)) {
      document.activeElement.blur();
      focusedBefore.get(element)?.focus();
    }
  };
  Object.assign(HTMLDialogElement.prototype, {
    returnValue: "",
    showModal() {
      this.open = true;
      enter(this, () => [...this.querySelectorAll("a[href], button, input:not([type=hidden]), select, textarea")].find(isShown));
    },
    close(value = this.returnValue) {
      if (this.open) {
        Object.assign(this, { open: false, returnValue: value });
        leave(this);
        window.setTimeout(() => this.dispatchEvent(new Event("close")));
      }
    },
  });
  Object.assign(HTMLElement.prototype, {
    togglePopover(isOpen = !this.hasAttribute("data-top-layer")) {
      if (isOpen !== this.hasAttribute("data-top-layer")) {
        const tell = (type) => this.dispatchEvent(Object.assign(new Event(type), { newState: isOpen ? "open" : "closed" }));
        tell("beforetoggle");
        (isOpen ? enter : leave)(this);
        window.setTimeout(() => tell("toggle"));
      }
    },
    showPopover() {
      this.togglePopover(true);
    },
    hidePopover() {
      this.togglePopover(false);
    },
  });
  define(HTMLElement.prototype, "popoverTargetElement", function () {
    return document.getElementById(this.getAttribute("popovertarget"));
  });
  const known = (selector) => selector.replaceAll(":popover-open", "[popover][data-top-layer]").replaceAll(":modal", "dialog[data-top-layer]");
  for (const [{ prototype }, name] of [[Document, "querySelector"], [Element, "querySelector"], [Element, "closest"], [Element, "matches"]]) {
    const original = prototype[name];
    prototype[name] = function (selector) {
      return original.call(this, known(selector));
    };
  }
}

function addProperties(window) {
  const { Element, HTMLElement, document } = window;
  const reflect = (name, attribute) =>
    define(
      Element.prototype,
      name,
      function () {
        return this.getAttribute(attribute);
      },
      function (value) {
        return value === null || value === undefined ? this.removeAttribute(attribute) : this.setAttribute(attribute, value);
      },
    );
  reflect("contentEditable", "contenteditable");
  reflect("popover", "popover");
  define(HTMLElement.prototype, "innerText", function () {
    return this.textContent;
  });
  define(HTMLElement.prototype, "isContentEditable", function () {
    return this.closest("[contenteditable]")?.contentEditable === "true";
  });
  window.FormData = class extends window.FormData {
    constructor(form, ...submitter) {
      super(form, ...submitter);
      form?.dispatchEvent(Object.assign(new window.Event("formdata", { bubbles: true }), { formData: this }));
    }
  };
  document.execCommand = () => false;
  document.hasFocus = () => true;
  window.performance.getEntriesByType = () => [];
  window.CSS.supports = () => false;
  window.URL.createObjectURL = (blob) => `data:${blob.type};base64,${bytesOf(blob).toString("base64")}`;
  window.URL.revokeObjectURL = () => {};
  window.navigator.locks = { request: async (...parts) => parts.at(-1)({}) };
  Object.assign(window, { Response, isSecureContext: true, structuredClone });
  window.crypto.subtle = crypto.subtle;
}

/** Server-sent events, without the automatic reconnection, which our scripts do not use. */
function addEventSource(window) {
  window.EventSource = class extends window.EventTarget {
    static OPEN = 1;
    readyState = 0;
    #running = new window.AbortController();

    constructor(url) {
      super();
      this.#read(url).catch(() => {}).then(() => this.#running.signal.aborted || this.#change(2, this.onerror));
    }

    close() {
      this.#running.abort();
    }

    #change(state, listener) {
      this.readyState = state;
      listener();
    }

    async #read(url) {
      const response = await window.fetch(url, { headers: { accept: "text/event-stream" }, signal: this.#running.signal });
      if (!response.ok) {
        return;
      }
      this.#change(1, this.onopen);
      const decoder = new TextDecoder();
      let [rest, lastEventId] = ["", ""];
      for await (const chunk of response.body) {
        const events = (rest + decoder.decode(chunk, { stream: true })).split("\n\n");
        rest = events.pop();
        for (const text of events) {
          const field = (name) => new RegExp(`^${name}: ?(.*)`, "m").exec(text)?.[1];
          lastEventId = field("id") ?? lastEventId;
          if (!implForWrapper(window.document)._isDestroyed && !this.#running.signal.aborted && field("event")) {
            this.dispatchEvent(new window.MessageEvent(field("event"), { data: field("data"), lastEventId }));
          }
        }
      }
    }
  };
}

/** Let the window use these Maps as its storages. `others()` returns the windows that get its events. */
export function shareStorage(window, local, session, others) {
  implForWrapper(window.localStorage)._items = local;
  implForWrapper(window.sessionStorage)._items = session;
  define(window._currentOriginData, "windowsInSameOrigin", others);
}

export function completeWindow(window) {
  [addLayout, addTopLayer, addProperties, addEventSource].forEach((add) => add(window));
}
