// Moves between the lists and cards of contacts without a reload. A list stays in the page while a card is open.

import { beforeLeavingScrolled, loadPage, Navigation, restoreScroll, saveScroll } from "../core/navigation.js";
import { rememberPlace } from "../core/places.js";

const LAST_LIST = "contacts-list";
const CARD_PATH = /^\/contacts\/books\/[^/]+\/cards\/[^/]+$/;

const main = document.getElementById("main");
const list = (page = document) => page.querySelector("[data-list]");
const card = (page = document) => page.querySelector("[data-card]");
const rows = () => [...document.querySelectorAll(".contact-list a")];
const isCard = (url) => CARD_PATH.test(url.pathname);
const isListVisible = () => Boolean(list()) && getComputedStyle(list()).display !== "none";

/** The address and the title of the list in the page. */
let listed = null;

function listAddress(href) {
  const url = new URL(href, location.href);
  url.searchParams.delete("deleted");
  url.searchParams.delete("from");
  return url.pathname + url.search;
}

function savePosition() {
  if (isListVisible()) {
    saveScroll(listed.address, list());
  }
}

/** Mark the row of the chosen card. The card has the main heading, and leads back to the list. */
function connect() {
  for (const row of rows()) {
    row.ariaCurrent = row.pathname === location.pathname ? "true" : null;
  }
  if (listed) {
    card()?.querySelector("[data-to-list]").setAttribute("href", listed.address);
    card()?.querySelector("form")?.setAttribute("action", `${location.pathname}/delete${new URL(listed.address, location.href).search}`);
    const heading = list().querySelector("h1, h2");
    heading.replaceWith(Object.assign(document.createElement(card() ? "h2" : "h1"), { dir: "auto", textContent: heading.textContent }));
  }
}

function showList(page, address) {
  if (page !== document) {
    const shown = list(page);
    list()?.remove();
    main.prepend(shown);
    document.querySelector(".sidebar").replaceChildren(...page.querySelector(".sidebar").children);
  }
  listed = { address, title: page.title };
  sessionStorage.setItem(LAST_LIST, address);
  connect();
  if (isListVisible()) {
    restoreScroll(address, list());
  }
}

function showCard(page) {
  savePosition();
  const shown = card(page);
  card()?.remove();
  main.lastElementChild.before(shown);
  connect();
  if (!isListVisible()) {
    shown.focus({ preventScroll: true });
  }
}

const isListed = (url) => !isCard(url) && listAddress(url) === listed?.address;

const navigation = new Navigation({
  owns: (url) => url.pathname === "/contacts" || isCard(url),
  load: (url, signal) => loadPage(isCard(url) ? `${url.pathname}?beside_list=1` : listAddress(url), { signal }),
  choose(url) {
    savePosition();
    const row = main.querySelector(".contact-list [aria-current]");
    if (isListed(url)) {
      card()?.remove();
      document.title = listed.title;
      restoreScroll(listed.address, list());
      row?.focus({ preventScroll: true });
    } else if (card()) {
      // Its buttons would act on a contact that is no longer the chosen one.
      card().inert = true;
    }
    connect();
  },
  show(page, url) {
    document.title = page.title;
    if (isCard(url)) {
      showCard(page);
    } else {
      const focused = document.activeElement.closest("[data-list] a, .sidebar a")?.href;
      savePosition();
      card()?.remove();
      document.querySelector('[role="search"]').elements.q.value = url.searchParams.get("q") ?? "";
      showList(page, listAddress(url));
      if (document.activeElement === document.body) {
        ([...document.querySelectorAll("[data-list] a, .sidebar a")].find((link) => link.href === focused) ?? main).focus({ preventScroll: true });
      }
    }
    rememberPlace();
  },
});

addEventListener("keydown", (event) => {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const stops = step ? rows() : [];
  const next = stops.includes(event.target) && stops[stops.indexOf(event.target) + step];
  if (next) {
    event.preventDefault();
    next.focus();
    if (isCard(location)) {
      navigation.go(next.href, { replace: true });
    }
  }
});

/** Add the latest list to a page that has only a card. */
async function addList() {
  const address = sessionStorage.getItem(LAST_LIST) ?? listAddress(main.querySelector("[data-to-list]").href);
  // The card works without the list, whose address book may be gone.
  const page = await loadPage(address).catch(() => sessionStorage.removeItem(LAST_LIST));
  if (page && !list()) {
    showList(page, address);
    main.querySelector(".contact-list [aria-current]")?.scrollIntoView({ block: "nearest" });
  }
}

beforeLeavingScrolled(savePosition);
if (list()) {
  showList(document, listAddress(location.href));
} else {
  addList();
}
