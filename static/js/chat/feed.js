// The changes of a channel, in order and without a gap.

import { onConnection, subscribe } from "../core/events.js";
import { channelUrl, insist } from "./requests.js";

/** Return whether a cursor is beyond another one in one of its parts: the last message, and the last change. */
function isAhead(cursor, other) {
  const parts = other.split("_");
  return cursor.split("_").some((part, index) => part > parts[index]);
}

/**
 * The event "changes" has the present state of new and changed messages as its `detail`. A message can come twice.
 * After the event "reset", changes are missing and lists have to be loaded again.
 */
export class Feed extends EventTarget {
  #channel;
  #cursor;
  #signal;
  #fetching = null;
  #mayBeBehind = false;
  #postponed = null; // the last event that came during a request

  constructor(channel, cursor, signal) {
    super();
    this.#channel = channel;
    this.#cursor = cursor;
    this.#signal = signal;
    subscribe(`channel:${channel}`, {
      cursor,
      signal,
      onEvent: (batch) => this.#receive(batch),
      onPosition: (position) => isAhead(position, this.#cursor) && this.catchUp(),
    });
    onConnection((isConnected) => isConnected && this.catchUp(), signal);
  }

  hasPassed(cursor) {
    return isAhead(this.#cursor, cursor);
  }

  /** Fetch what the stream has not brought. The promise is fulfilled when all changes made before the call are shown. */
  catchUp() {
    this.#mayBeBehind = true;
    this.#fetching ??= this.#fetch();
    return this.#fetching;
  }

  async #fetch() {
    try {
      while (this.#mayBeBehind) {
        this.#mayBeBehind = false;
        const url = channelUrl(this.#channel, `changes?after=${encodeURIComponent(this.#cursor)}`);
        const batch = await insist(url, undefined, { signal: this.#signal });
        this.#signal.throwIfAborted();
        this.#apply(batch);
        this.#mayBeBehind ||= batch.more;
      }
    } catch {
      // If the access has ended, the stream says so. Otherwise its next event shows the gap.
    }
    const postponed = this.#postponed;
    this.#fetching = this.#postponed = null;
    if (postponed && !this.#signal.aborted) {
      this.#receive(postponed);
    }
  }

  #receive(batch) {
    if (this.#fetching) {
      this.#postponed = batch;
    } else if (!isAhead(batch.after, this.#cursor) && !this.hasPassed(batch.cursor)) {
      this.#apply(batch);
    } else if (isAhead(batch.cursor, this.#cursor)) {
      // There is a gap, or the event has an older state of a message than the page.
      this.catchUp();
    }
  }

  #apply({ cursor, reset, messages }) {
    this.#cursor = cursor;
    this.dispatchEvent(reset ? new Event("reset") : new CustomEvent("changes", { detail: messages }));
  }
}
