// All pages of chat: the list of channels, the pane beside it, the switcher, their keys, and the height above an on-screen keyboard.

import { isComposing, shortcutKey } from "../core/i18n.js";
import "./list-menu.js";
import { Panes } from "./panes.js";
import "./presence.js";
import "./profile-card.js";
import { Sidebar } from "./sidebar.js";
import "./status-form.js";
import { Switcher } from "./switcher.js";

// A smaller loss of height comes from the bars of the browser.
const KEYBOARD_PX = 150;

const isField = (element) => element.matches?.("input:not([type='checkbox']), textarea, select");

function listenToKeys(sidebar, switcher) {
  const help = document.getElementById("shortcuts");
  const actionOf = (key, { ctrlKey, metaKey, altKey, shiftKey, target }) => {
    const hasCommandKey = (ctrlKey || metaKey) && !altKey;
    if (hasCommandKey && key.toLowerCase() === "k" && !shiftKey) {
      return () => switcher.open();
    }
    if (hasCommandKey ? key === "/" : key === "?" && !isField(target)) {
      return () => help.showModal();
    }
    const step = { ArrowUp: -1, ArrowDown: 1 }[key];
    return step && altKey && !target.matches("select") ? () => sidebar.go(step, { onlyUnread: shiftKey }) : null;
  };
  document.addEventListener("keydown", (event) => {
    // Filling in a form automatically causes events without a key.
    const action = event.key && !isComposing(event) && !event.defaultPrevented && !document.querySelector("dialog[open]") && actionOf(shortcutKey(event), event);
    if (action) {
      event.preventDefault();
      action();
    }
  });
  document.addEventListener("click", ({ target }) => {
    if (target.closest("[data-open-switcher]")) {
      switcher.open();
    }
  });
}

/** Phones put their keyboard over the page and scroll it. A page that is as high as the rest keeps its header visible. */
function followKeyboard() {
  visualViewport.addEventListener("resize", () => {
    const { height, scale } = visualViewport;
    const hasKeyboard = scale < 1.01 && document.documentElement.clientHeight - height > KEYBOARD_PX;
    document.body.classList.toggle("has-keyboard", hasKeyboard);
    document.body.style.height = hasKeyboard ? `${height}px` : "";
    if (hasKeyboard) {
      scrollTo(0, 0);
    }
  });
}

const sidebar = new Sidebar(document.getElementById("channels"));
const { navigation } = new Panes(sidebar);
sidebar.addEventListener("rename", ({ detail: path }) => navigation.record(path + location.search, { replace: true }));
listenToKeys(sidebar, new Switcher(document.getElementById("switcher"), sidebar));
followKeyboard();
