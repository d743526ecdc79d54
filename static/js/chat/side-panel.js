// The panel beside the messages, with a thread or the pinned messages. The address of the page names what it shows.

import { parse, personalize } from "./message-elements.js";
import { ask, channelUrl } from "./requests.js";

/** The event "open" follows when the panel has new contents, and "close" when it is gone. */
export class SidePanel extends EventTarget {
  #timeline;
  #channel;
  #opener = null;
  #latest = null; // the last request

  constructor(timeline, channel) {
    super();
    this.#timeline = timeline;
    this.#channel = channel;
    timeline.addEventListener("click", (event) => {
      if (event.target.closest("[data-close-panel]")) {
        event.preventDefault();
        this.close();
      }
    });
    // On the window, so that a list of suggestions or an editor gets the key first.
    addEventListener("keydown", (event) => {
      const isFree = !event.defaultPrevented && !event.isComposing && !document.querySelector(":popover-open, dialog[open]");
      if (event.key === "Escape" && isFree && this.element?.contains(event.target)) {
        this.close();
      }
    });
    addEventListener("popstate", () => {
      const query = new URLSearchParams(location.search);
      const place = ["thread", "pins"].find((name) => query.has(name));
      if (place) {
        this.#load({ [place]: query.get(place) }).catch(() => location.reload());
      } else {
        this.#remove();
      }
    });
    this.#showPins();
  }

  get element() {
    return this.#timeline.querySelector(".side-panel");
  }

  get hasPins() {
    return Boolean(this.element?.querySelector(".pins"));
  }

  /** Show `{thread: ID}` or `{pins: 1}`. The browser's back button closes the panel. Throws RequestFailed. */
  async open(place) {
    const opener = document.activeElement;
    const wasOpen = Boolean(this.element);
    if (await this.#load(place)) {
      this.#opener = opener.closest(".message") ?? opener;
      history[wasOpen ? "replaceState" : "pushState"](null, "", `?${new URLSearchParams(place)}`);
      // A field would open the keyboard of a phone.
      const field = !matchMedia("(pointer: coarse)").matches && this.element.querySelector("textarea");
      (field || this.element).focus();
    }
  }

  close() {
    this.#remove();
    history.replaceState(null, "", location.pathname);
  }

  /** Load the list of pins again. */
  async refreshPins() {
    const { html } = await ask(channelUrl(this.#channel, "panel?pins=1"));
    if (this.hasPins) {
      const [old, fresh] = [this.element, parse(html)].map((panel) => panel.querySelector(".pins"));
      if (old.contains(document.activeElement)) {
        this.element.focus();
      }
      old.replaceChildren(...fresh.children);
      this.#showPins();
    }
  }

  async #load(place) {
    const request = ask(channelUrl(this.#channel, `panel?${new URLSearchParams(place)}`));
    this.#latest = request;
    const { html } = await request;
    if (this.#latest !== request) {
      return false;
    }
    this.element?.remove();
    this.#timeline.append(parse(html));
    this.#showPins();
    this.dispatchEvent(new Event("open"));
    return true;
  }

  #remove() {
    const hadFocus = this.element?.contains(document.activeElement);
    this.#latest = null;
    this.element?.remove();
    if (hadFocus) {
      (this.#opener?.isConnected ? this.#opener : this.#timeline.querySelector(".message-scroller")).focus({ preventScroll: true });
    }
    this.dispatchEvent(new Event("close"));
  }

  #showPins() {
    if (this.hasPins) {
      this.element.querySelectorAll(".message").forEach(personalize);
    }
  }
}
