// The offline reader: shows the cached version of the current URL and handles navigation between cached pages.
// It stays open when the network returns, because the connection may not last.

import { forgetCopy } from "../app/privacy.js";
import { region, tr } from "../core/i18n.js";
import { clickedLink } from "../core/leaving.js";
import { showNotice } from "../core/notice.js";
import { localizeTimes } from "../core/times.js";
import { allActions, offlineSettings } from "./actions.js";
import { openCopy, stayInContact } from "./contact.js";
import { KEPT, itemAt, plainUrl, readIndex } from "./copy.js";
import { find, findAll } from "./elements.js";
import { connectForms, showWaiting } from "./forms.js";
import { adoptBegunMessages } from "./mail.js";
import { reporting, showOutbox } from "./outbox-list.js";

const MINUTE_MS = 60_000;

/** @type {import("./copy.js").Item | undefined} */
let shown;
let isOnline = false;
let showing = Promise.resolve();

/** @param {number} sinceMs */
function ageText(sinceMs) {
  const minutes = Math.max(0, Math.floor((Date.now() - sinceMs) / MINUTE_MS));
  const format = new Intl.RelativeTimeFormat(region, { numeric: "auto" });
  if (minutes >= 48 * 60) {
    return format.format(-Math.floor(minutes / (24 * 60)), "day");
  }
  if (minutes >= 120) {
    return format.format(-Math.floor(minutes / 60), "hour");
  }
  return format.format(-minutes, minutes ? "minute" : "second");
}

function showState() {
  const state = isOnline ? tr("You are online again") : tr("You are offline");
  if (find("#state").textContent !== state) {
    find("#state").textContent = state;
  }
  find("#age").textContent = shown ? tr("Last updated: {age}", { age: ageText(shown.checkedMs) }) : "";
  find("#leave").hidden = !isOnline;
  const actions = allActions();
  Object.assign(find("#waiting"), { textContent: actions.length, hidden: !actions.length });
  find("#refused").hidden = !actions.some((each) => each.problem) || Boolean(find("#outbox"));
}

/**
 * Show the navigation links of the apps that have cached pages, and return the link to open by default.
 * @param {import("./copy.js").Index} index
 */
function showParts(index) {
  for (const link of findAll("#parts a")) {
    link.hidden = !itemAt(index, link).item;
    link.ariaCurrent = `${location.pathname}/`.startsWith(`${link.pathname}/`) ? "page" : null;
  }
  return find('#parts [href="/mail"]:not([hidden])') ?? find("#parts a:not([hidden])");
}

/** @param {HTMLIFrameElement} frame */
function fitFrame(frame) {
  frame.onload = () => {
    const root = /** @type {Document} */ (frame.contentDocument).documentElement;
    new ResizeObserver(() => (frame.style.height = `${root.offsetHeight}px`)).observe(root);
  };
}

/** @param {string} html @param {import("./copy.js").Index} index */
function fill(html, index) {
  find("#item").innerHTML = html;
  localizeTimes();
  findAll("iframe").forEach(fitFrame);
  for (const link of findAll(`#item a[href^="${KEPT}"]`).filter((each) => !index.items[each.pathname])) {
    link.removeAttribute("href");
    link.nextElementSibling.textContent = tr("Not available offline");
  }
  connectForms(go);
  showOutbox();
}

/**
 * Scroll to the element that the URL refers to, or to the saved position. If the page itself is not cached, say so.
 * @param {boolean} isAbove
 */
function arrive(isAbove) {
  const named = findAll("[data-address]").find((each) => plainUrl(each.dataset.address.split("?")[0]) === plainUrl(location.pathname));
  find("#missing").hidden = !isAbove || Boolean(named) || Boolean(find("#outbox"));
  named?.setAttribute("open", "");
  find("main").focus({ preventScroll: true });
  scrollTo(0, history.state?.top ?? 0);
  (named ?? find("[data-end]"))?.scrollIntoView({ block: "center" });
}

/** @param {boolean} isUpdate whether the user has stayed at the same place */
async function render(isUpdate) {
  const cache = await openCopy();
  if (!cache) {
    document.body.hidden = true;
    await forgetCopy();
    location.reload();
    return;
  }
  const index = await readIndex(cache);
  const first = showParts(index);
  if (location.pathname === "/" && first) {
    history.replaceState(null, "", first.href);
    showParts(index);
  }
  const { item, isAbove } = itemAt(index, location);
  const isSamePlace = isUpdate && item?.address === shown?.address;
  if (isSamePlace && item?.version === shown?.version) {
    shown = item;
  } else if (!isSamePlace || !find("#item :is(textarea, input):focus")?.value) {
    const html = location.pathname === "/offline/outbox" ? find("#outbox-page").innerHTML : await (item && (await cache.match(item.address)))?.text();
    shown = item;
    fill(html ?? "", index);
    if (!isSamePlace) {
      arrive(isAbove);
    }
  }
  showState();
}

function show(isUpdate = false) {
  showing = showing.then(() => render(isUpdate)).catch((error) => showNotice(error.message));
}

/** @param {string} url */
function go(url) {
  history.replaceState({ top: scrollY }, "");
  history.pushState(null, "", url);
  show();
}

document.addEventListener("click", (event) => {
  const link = clickedLink(event);
  if (link && link.origin === location.origin && !link.pathname.startsWith(KEPT) && !isOnline) {
    event.preventDefault();
    go(link.href);
  }
});
document.addEventListener("input", ({ target }) => {
  if (target instanceof HTMLInputElement && target.matches("[data-filter]")) {
    const words = target.value.toLowerCase().split(" ");
    findAll(".list > li").forEach((row) => row.classList.toggle("filtered", !words.every((each) => row.textContent.toLowerCase().includes(each))));
  }
});
find("#leave").onclick = () => location.reload();
addEventListener("popstate", () => show());
addEventListener("offline-copy", () => show(true));
// Another tab may have logged out.
addEventListener("storage", () => offlineSettings.read() || show(true));
addEventListener("outbox", () => {
  showWaiting();
  showState();
});
setInterval(showState, MINUTE_MS);

reporting(() => {
  if (adoptBegunMessages() && location.pathname.startsWith("/mail")) {
    history.pushState(null, "", "/offline/outbox");
  }
});
show();
stayInContact((outcome) => {
  isOnline = outcome === "online";
  show(true);
});
