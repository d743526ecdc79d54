// The search field of every page: shows results while the user types, below the field or in the page.

import { request } from "./http.js";
import { isComposing, trn } from "./i18n.js";
import { localizeTimes } from "./times.js";

const DELAY_MS = 150;
const form = document.querySelector('[role="search"]');
const field = form.elements.q;
const panel = form.querySelector("[data-suggestions]");

/** Call `search(signal, url)` after each pause in typing. The next key aborts the signal. */
export function whileTyping(search) {
  let timer = 0;
  let running = new AbortController();
  field.addEventListener("input", () => {
    clearTimeout(timer);
    running.abort();
    running = new AbortController();
    const { signal } = running;
    timer = setTimeout(async () => {
      try {
        await search(signal, `${form.getAttribute("action")}?${new URLSearchParams(new FormData(form))}`);
      } catch {
        // Aborted by the next key, or the server cannot be reached: Enter loads the page.
      }
    }, DELAY_MS);
  });
}

async function load(url, signal) {
  const response = await request(url, { headers: { accept: "text/html" }, signal });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  signal.throwIfAborted();
  localizeTimes(page);
  return page;
}

function showInPage(results) {
  whileTyping(async (signal, url) => {
    const page = await load(url, signal);
    results.replaceChildren(...page.querySelector("[data-results]").childNodes);
    document.title = page.title;
    history.replaceState(null, "", url);
  });
  field.addEventListener("keydown", (event) => {
    if (event.key === "ArrowDown" && !isComposing(event)) {
      event.preventDefault();
      results.querySelector("[data-result], .name a")?.focus();
    }
  });
}

// The suggestions are a combobox, in which the focus stays in the field.

const options = () => [...panel.querySelectorAll('[role="option"]')];
const chosen = () => panel.querySelector('[aria-selected="true"]');

function choose(option) {
  chosen()?.removeAttribute("aria-selected");
  field.removeAttribute("aria-activedescendant");
  if (option) {
    option.setAttribute("aria-selected", "true");
    field.setAttribute("aria-activedescendant", option.id);
    option.scrollIntoView({ block: "nearest" });
  }
}

function setOpen(isWanted) {
  panel.hidden = !isWanted || !panel.hasChildNodes();
  field.setAttribute("aria-expanded", String(!panel.hidden && options().length > 0));
  choose(null);
}

async function suggest(signal) {
  const parts = [];
  if (field.value.trim()) {
    const query = new URLSearchParams({ q: field.value, first: form.dataset.suggest });
    try {
      parts.push(...(await load(`/search/suggestions?${query}`, signal)).body.children);
    } catch (error) {
      signal.throwIfAborted();
      parts.push(Object.assign(document.createElement("p"), { textContent: error.message }));
    }
  }
  const address = chosen()?.href;
  panel.replaceChildren(...parts);
  setOpen(document.activeElement === field);
  choose(options().find((each) => each.href === address));
  const count = panel.querySelectorAll("[data-result]").length;
  const notes = [...panel.querySelectorAll("p")].map((each) => each.textContent);
  const found = count ? [trn("{count} result", "{count} results", count)] : [];
  form.querySelector("[aria-live]").textContent = [...found, ...notes].join(". ");
}

function onKey(event) {
  if (isComposing(event)) {
    return;
  }
  if (event.key === "ArrowDown" || event.key === "ArrowUp") {
    const all = [null, ...options()];
    const next = all.at((all.indexOf(chosen()) + (event.key === "ArrowDown" ? 1 : -1)) % all.length);
    setOpen(true);
    choose(next);
  } else if (event.key === "Enter" && chosen()) {
    chosen().click();
  } else if (event.key === "Escape" && !panel.hidden) {
    setOpen(false);
  } else {
    return;
  }
  event.preventDefault();
  event.stopPropagation();
}

function showBelowField() {
  field.setAttribute("role", "combobox");
  field.setAttribute("aria-autocomplete", "list");
  field.setAttribute("aria-controls", "search-options");
  setOpen(false);
  whileTyping(suggest);
  field.addEventListener("keydown", onKey);
  field.addEventListener("input", () => choose(null));
  field.addEventListener("focus", () => setOpen(true));
  field.addEventListener("blur", () => setOpen(false));
  panel.addEventListener("mousedown", (event) => event.preventDefault());
}

const results = document.querySelector("[data-results]");
if ("suggest" in form.dataset) {
  showBelowField();
} else if (results) {
  showInPage(results);
}

field.addEventListener("input", () => {
  document.querySelector("[data-search-everything]")?.setAttribute("href", `/search?${new URLSearchParams({ q: field.value })}`);
});

addEventListener("keydown", (event) => {
  const { target } = event;
  const isTyping = target.isContentEditable || target.closest?.("input:not([type='checkbox']), textarea, select, dialog[open]");
  if (event.key === "/" && !isTyping && !event.defaultPrevented && !event.ctrlKey && !event.metaKey && !event.altKey) {
    event.preventDefault();
    field.focus();
    field.select();
  }
});
