// Deleting with "Undo". The server erases a message at once, so the request waits until it is too late to undo.

import { tr } from "../core/i18n.js";
import { showNotice } from "../core/notice.js";
import { UNDO_MS, noticeCloser } from "./message-changes.js";
import { ask, channelUrl } from "./requests.js";

export class Deletion {
  #channel;
  #lists;
  #onDeleted;
  #waiting = null; // the id of the message
  #timer = null;
  #closeNotice = null;

  /** `lists()` returns the open lists. `onDeleted()` returns a promise that is fulfilled when they are up to date. */
  constructor(channel, lists, onDeleted, signal) {
    this.#channel = channel;
    this.#lists = lists;
    this.#onDeleted = onDeleted;
    // Phones end hidden pages without another event.
    document.addEventListener("visibilitychange", () => document.hidden && this.#commit(), { signal });
    addEventListener("pagehide", () => this.#commit(), { signal });
    signal.addEventListener("abort", () => this.#commit());
  }

  start(id) {
    this.#commit();
    this.#waiting = id;
    this.#timer = setTimeout(() => this.#commit(), UNDO_MS);
    this.#setHidden(id, true);
    showNotice(tr("Message deleted"), () => {
      clearTimeout(this.#timer);
      this.#waiting = null;
      this.#setHidden(id, false);
    });
    this.#closeNotice = noticeCloser();
  }

  async #commit() {
    const id = this.#waiting;
    if (id === null) {
      return;
    }
    clearTimeout(this.#timer);
    this.#waiting = null;
    this.#closeNotice();
    try {
      await ask(channelUrl(this.#channel, `messages/${id}/delete`), {}, { keepalive: true });
      await this.#onDeleted();
    } catch (error) {
      showNotice(tr("The message was not deleted. {reason}", { reason: error.message }));
    }
    // A message with replies stays, without its text.
    this.#setHidden(id, false);
  }

  #setHidden(id, isHidden) {
    for (const list of this.#lists()) {
      const message = list.find(id);
      if (message?.contains(document.activeElement)) {
        list.scroller.focus({ preventScroll: true });
      }
      list.change(() => message?.toggleAttribute("hidden", isHidden));
    }
  }
}
