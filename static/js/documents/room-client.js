// The base class of the document and spreadsheet editors' WebSocket clients. It manages the connection, its state, and the list of people
// in the "room", that is, those who have the same file open.
//
// Events: "people", "status", and "state" (see `state`).

import { Connection } from "./connection.js";

/** @typedef {{name: string, is_guest: boolean, tone: number, cursor: string}} Person */

const CURSOR_MS = 100;

/** A connection to a collaborative editing session. A subclass overrides `hello` and `receive`, and calls `reconnect` to start. */
export class RoomClient extends EventTarget {
  /** @type {Map<string, Person>} The other people who have the document open, by key. */
  people = new Map();
  /** @type {any} The server's last `Status`. */
  status = null;
  /** Why the server refuses the connection, or "". */
  ending = "";
  /** Whether the server has responded to the "hello" message. */
  isReady = false;
  #url;
  #outbox;
  #me = "";
  /** @type {Connection | null} */
  #connection = null;
  #cursor = "";
  #isCursorDue = false;

  /** @param {(query: object) => string} url of the socket @param {import("../core/outbox.js").Outbox<any>} outbox */
  constructor(url, outbox) {
    super();
    this.#url = url;
    this.#outbox = outbox;
    outbox.stored.names().forEach((tab) => outbox.takeOver(tab));
  }

  get hasUnconfirmed() {
    return this.#outbox.entries.size > 0;
  }

  get isKept() {
    return this.#outbox.isKept;
  }

  get canEdit() {
    return Boolean(this.status?.can_edit && !this.ending);
  }

  get state() {
    if (this.ending) {
      return "ended";
    }
    if (!this.status) {
      return "connecting";
    }
    if (!this.isReady) {
      return "offline";
    }
    return this.hasUnconfirmed ? "saving" : "saved";
  }

  /** @param {string} name @param {(detail: any) => void} listener */
  on(name, listener) {
    this.addEventListener(name, (event) => listener(/** @type {CustomEvent} */ (event).detail));
  }

  /** Resolve when no edit is on its way to the server any more. */
  async settled() {
    while (this.state === "saving") {
      await new Promise((resolve) => this.addEventListener("state", resolve, { once: true }));
    }
  }

  reconnect() {
    this.#connection?.reopen();
    // All editors of a document are routed to one server process. After a refusal, that process may be full, so accept any.
    this.#connection ??= new Connection(() => this.#url(this.ending ? { anywhere: 1 } : {}), {
      opened: () => {
        this.send({ type: "hello", ...this.hello() });
        this.#sendCursor();
      },
      received: (/** @type {any} */ message) => this.receive(message),
      closed: () => {
        this.isReady = false;
        this.people.clear();
        this.tell("people");
        this.tell("state");
      },
    });
  }

  /** @param {string} cursor */
  setCursor(cursor) {
    if (cursor !== this.#cursor && !this.#isCursorDue) {
      this.#isCursorDue = true;
      setTimeout(() => this.#sendCursor(), CURSOR_MS);
    }
    this.#cursor = cursor;
  }

  #sendCursor() {
    this.#isCursorDue = false;
    this.send({ type: "cursor", cursor: this.#cursor });
  }

  /** Return the fields of the first message of a connection. @protected */
  hello() {
    return {};
  }

  /** @protected @param {any} message */
  receive(message) {
    if (message.type === "state") {
      [this.#me, this.isReady, this.ending] = [message.me, true, ""];
      this.people.clear();
    } else if (message.type === "status") {
      this.status = message;
      this.tell("status");
    } else if (message.type === "ended") {
      this.ending = message.reason;
    }
  }

  /** @protected @param {object} message */
  send(message) {
    this.#connection?.send(message);
  }

  /** @protected @param {string} name @param {unknown} [detail] */
  tell(name, detail) {
    this.dispatchEvent(new CustomEvent(name, { detail }));
  }

  /** @protected @param {Record<string, Person | null>} [people] those who have changed or left */
  updatePeople(people) {
    if (people) {
      for (const [key, person] of Object.entries(people)) {
        if (person && key !== this.#me) {
          this.people.set(key, person);
        } else {
          this.people.delete(key);
        }
      }
      this.tell("people");
    }
  }
}
