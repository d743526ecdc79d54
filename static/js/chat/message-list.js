// The messages of a channel or a thread: a window without gaps that moves as the reader scrolls.

import { showNotice } from "../core/notice.js";
import { announceShown, arrange, parse, personalize, update } from "./message-elements.js";
import { channelUrl, insist } from "./requests.js";
import { ScrollPosition } from "./scroll-position.js";

const MAX_SHOWN = 300;
// More is loaded at this distance from an end.
const AHEAD_PX = 600;

/**
 * Events: "move" when other messages may be in view, "arrive" just before a new message is added (`detail` is its element,
 * which stays outside if the window has not reached it), and "show" when stored messages were added.
 */
export class MessageList extends EventTarget {
  /** The "new" line follows this id. Null for no line. */
  readUpTo = null;
  #channel;
  #signal;
  #older; // the id at which the window begins, or "" if it has the oldest message
  #newer; // the id at which it ends, or "" if it has the newest one
  #loading = null; // during a request: whether it replaces the window, and the changes that its response may lack
  #isBroken = false;

  /** `root` is the element of `chat/message_list.html`. `signal` aborts when it leaves the page. */
  constructor(root, channel, signal) {
    super();
    this.root = root;
    this.thread = root.dataset.thread;
    this.scroller = root.querySelector(".message-scroller");
    this.element = root.querySelector(".messages");
    this.#channel = channel;
    this.#signal = signal;
    this.#older = root.dataset.older;
    this.#newer = root.dataset.newer;
    this.position = new ScrollPosition(this.scroller, this.element, () => this.#moved(), signal);
    this.messages.forEach((message) => announceShown(personalize(message), channel));
    root.querySelector("[data-newest]").addEventListener("click", () => this.showNewest());
    this.#arrange(); // before the first layout
    this.change(() => {});
  }

  /** The stored messages in the window, oldest first. */
  get messages() {
    return [...this.element.querySelectorAll(":scope > [data-id]")];
  }

  get isAtNewest() {
    return this.position.isFollowing;
  }

  /** Where the reader is, for `show`. Null at the end. */
  get place() {
    return this.position.place;
  }

  /** The message after the "new" line, if the window has it. */
  get firstUnread() {
    const isOutside = this.readUpTo === null || this.#older > this.readUpTo;
    return isOutside ? undefined : this.messages.find(({ dataset, hidden }) => dataset.id > this.readUpTo && !hidden);
  }

  find(id) {
    return this.element.querySelector(`:scope > [data-id="${CSS.escape(id)}"]`);
  }

  /** Call `change`, which changes the elements, without moving what the reader sees. */
  change(change) {
    this.position.keep(() => {
      change();
      this.#trim();
      this.#arrange();
      this.position.hasEnd = !this.#newer;
    });
    this.#moved();
  }

  #arrange() {
    arrange(this.element, this.firstUnread);
    this.root.querySelector("[data-older-page]").hidden = !this.#older;
    this.root.querySelector("[data-newer-page]").hidden = !this.#newer;
    this.root.classList.toggle("is-past", Boolean(this.#newer));
    this.root.querySelector("[data-empty]").hidden = Boolean(this.#older || this.#newer || this.element.querySelector(".message"));
  }

  /** Show the changes of the feed that concern this list. */
  apply(changes) {
    const own = changes.filter(({ id, thread }) => (thread ?? "") === this.thread || id === this.thread);
    if (own.length > 0) {
      this.#loading?.missed.push(...own);
      this.change(() => own.forEach((each) => this.#put(each)));
      this.dispatchEvent(new Event("show"));
    }
  }

  async showNewest() {
    if (this.#newer || this.#loading?.isJump) {
      await this.#load({});
    }
    this.position.showEnd();
    this.#moved();
  }

  /** Scroll to a message, or to its neighbour if it is gone. Return its element. `offset` is from `place`. */
  async show(id, offset) {
    if (!this.find(id)) {
      await this.#load({ around: id });
    }
    const { messages } = this;
    const nearest = messages.find(({ dataset }) => dataset.id >= id) ?? messages.at(-1);
    if (nearest) {
      this.position.show(nearest, offset);
      this.#moved();
    }
    return this.find(id);
  }

  /** Load the messages again, at the same place. */
  async reload() {
    const id = this.isAtNewest ? undefined : this.position.visible[0]?.dataset.id;
    await this.#load(id ? { around: id } : {});
  }

  #moved() {
    const { distanceToStart, distanceToEnd } = this.position;
    this.root.querySelector("[data-newest]").hidden = this.isAtNewest;
    if (this.isAtNewest) {
      this.root.classList.remove("has-unseen");
    }
    // After the caller has finished: it may be about to jump.
    if ((this.#older && distanceToStart < AHEAD_PX) || (this.#newer && distanceToEnd < AHEAD_PX)) {
      requestAnimationFrame(() => this.#loadMore());
    }
    this.dispatchEvent(new Event("move"));
  }

  #loadMore() {
    if (this.#loading || this.#isBroken || !this.root.isConnected || this.scroller.clientHeight === 0) {
      return;
    }
    if (this.#older && this.position.distanceToStart < AHEAD_PX) {
      this.#load({ before: this.#older });
    } else if (this.#newer && this.position.distanceToEnd < AHEAD_PX) {
      this.#load({ after: this.#newer });
    }
  }

  /** Extend the window (`before`, `after`), or replace it. A later call cancels an earlier one. */
  async #load(place) {
    const isJump = !place.before && !place.after;
    const loading = { isJump, missed: [] };
    this.#loading = loading;
    let page;
    try {
      const url = channelUrl(this.#channel, `messages?${new URLSearchParams({ ...place, thread: this.thread })}`);
      page = await insist(url, undefined, { signal: this.#signal });
    } catch (error) {
      if (!this.#signal.aborted) {
        showNotice(error.message);
      }
    }
    if (this.#loading !== loading || this.#signal.aborted) {
      return;
    }
    this.#loading = null;
    this.#isBroken = !page;
    const hasMoved = (place.before && place.before !== this.#older) || (place.after && place.after !== this.#newer);
    if (!page || hasMoved) {
      this.#moved();
      return;
    }
    this.change(() => {
      this.#older = place.after ? this.#older : page.older;
      this.#newer = place.before ? this.#newer : page.newer;
      if (isJump) {
        const ids = new Set(page.messages.map(({ id }) => id));
        this.messages.filter(({ dataset }) => !ids.has(dataset.id)).forEach((message) => message.remove());
      }
      [...page.messages, ...loading.missed].forEach(({ id, html }) => this.#put({ id, html }));
    });
    this.dispatchEvent(new Event("show"));
  }

  #put({ id, html, is_new: isNew }) {
    const present = this.find(id);
    if (!html) {
      present?.querySelector(".message-editor")?.dispatchEvent(new Event("message-deleted"));
      this.#remove(present);
      return;
    }
    const fresh = personalize(parse(html));
    if (present) {
      update(present, fresh);
      announceShown(present, this.#channel);
      return;
    }
    if (isNew && id >= this.#older) {
      this.root.classList.toggle("has-unseen", !this.isAtNewest);
      this.dispatchEvent(new CustomEvent("arrive", { detail: fresh }));
    }
    if (id >= this.#older && (!this.#newer || id <= this.#newer)) {
      const previous = this.messages.findLast(({ dataset }) => dataset.id < id);
      if (previous) {
        previous.after(fresh);
      } else {
        this.element.prepend(fresh);
      }
      announceShown(fresh, this.#channel);
    }
  }

  #remove(message) {
    if (message?.contains(document.activeElement)) {
      this.scroller.focus({ preventScroll: true });
    }
    message?.remove();
  }

  /** Remove messages at the end that is farther from the view. */
  #trim() {
    const { messages } = this;
    const excess = messages.length - MAX_SHOWN;
    if (excess <= 0) {
      return;
    }
    if (this.isAtNewest || messages.indexOf(this.position.visible[0]) > messages.length / 2) {
      messages.slice(0, excess).forEach((message) => this.#remove(message));
      this.#older = messages[excess].dataset.id;
    } else {
      messages.slice(MAX_SHOWN).forEach((message) => this.#remove(message));
      this.#newer = messages[MAX_SHOWN - 1].dataset.id;
    }
  }
}
