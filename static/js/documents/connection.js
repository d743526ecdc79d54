// The WebSocket of an editor, which is opened again whenever it has ended or gone silent.

import { reportReachable } from "../core/events.js";

// The server sends a pulse at least every three seconds. A large text can take longer on a slow network, so the patience grows.
const SILENCE_MS = 7_000;
const LONGEST_SILENCE_MS = 120_000;
const FIRST_PAUSE_MS = 200;
const LONGEST_PAUSE_MS = 4_000;

export class Connection {
  #socket = null;
  #timer;
  #patienceMs = SILENCE_MS;
  #pauseMs = FIRST_PAUSE_MS;

  /** `url` returns the path. `listener` has `opened()`, `received(message)` and `closed()`. */
  constructor(url, listener) {
    this.url = url;
    this.listener = listener;
    addEventListener("online", () => this.reopen());
    addEventListener("offline", () => this.reopen());
    this.reopen();
  }

  send(message) {
    if (this.#socket?.readyState === WebSocket.OPEN) {
      this.#socket.send(JSON.stringify(message));
    }
  }

  reopen() {
    this.#close();
    const socket = new WebSocket(location.origin.replace("http", "ws") + this.url());
    this.#socket = socket;
    this.#expectMessage(SILENCE_MS);
    socket.onopen = () => {
      this.#expectMessage(this.#patienceMs);
      this.#patienceMs = Math.min(2 * this.#patienceMs, LONGEST_SILENCE_MS);
      this.listener.opened();
    };
    socket.onclose = () => this.#retry();
    socket.onmessage = ({ data }) => {
      const message = JSON.parse(data);
      if (message.type === "state") {
        this.#patienceMs = SILENCE_MS;
      } else if (message.type === "pulse" || message.type === "stored") {
        this.#pauseMs = FIRST_PAUSE_MS;
      }
      this.#expectMessage(this.#patienceMs);
      reportReachable();
      this.listener.received(message);
    };
  }

  #expectMessage(withinMs) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#retry(), withinMs);
  }

  #retry() {
    this.#close();
    this.#timer = setTimeout(() => this.reopen(), this.#pauseMs * (0.5 + Math.random() / 2));
    this.#pauseMs = Math.min(2 * this.#pauseMs, LONGEST_PAUSE_MS);
  }

  #close() {
    clearTimeout(this.#timer);
    if (this.#socket) {
      this.#socket.onopen = this.#socket.onclose = this.#socket.onmessage = null;
      this.#socket.close();
      this.#socket = null;
      this.listener.closed();
    }
  }
}
