// Live updates of the chat page. Also loads older messages while scrolling, keeps drafts and repeats messages that were not
// delivered.

import { getJson, postJson, request, userName } from "./http.js";
import { onConnection, subscribe } from "./events.js";
import { showTime } from "./times.js";

// With the user name, so that drafts are not shown to another user of the same tab.
const DRAFT = `chat-draft-${userName}`;
const OUTBOX = `chat-outbox-${userName}`;
const MAX_WAITING = 20;
const AT_BOTTOM_PX = 80;
const MAX_SHOWN = 300;
const GROUP_MS = 5 * 60 * 1000;

/** The names and avatars of authors. Those that the page did not have are loaded once. */
class Authors {
  constructor(list, ownItem) {
    this.list = list;
    this.known = new Map(); // username -> [avatar, name]
    this.missing = new Set();
    this.learn([...list.children, ownItem]);
  }

  learn(items) {
    for (const item of items) {
      this.known.set(item.dataset.author, [...item.children].slice(0, 2).map((part) => part.cloneNode(true)));
    }
  }

  /** Show the author of a message, for the time being by the username. */
  show(item, name) {
    item.dataset.author = name;
    let parts = this.known.get(name)?.map((part) => part.cloneNode(true));
    if (!parts) {
      parts = [newElement("span", "avatar", ""), newElement("strong", "author", name)];
      if (!this.missing.size) {
        queueMicrotask(() => this.load());
      }
      this.missing.add(name);
    }
    parts.forEach((part, index) => item.children[index].replaceWith(part));
  }

  async load() {
    const query = new URLSearchParams([...this.missing].map((name) => ["name", name]));
    this.missing.clear();
    const template = document.createElement("template");
    try {
      template.innerHTML = await (await request(`/chat/authors?${query}`)).text();
    } catch {
      return; // Tried again with their next message.
    }
    this.learn(template.content.children);
    for (const item of this.list.children) {
      if (query.has("name", item.dataset.author) && this.known.has(item.dataset.author)) {
        this.show(item, item.dataset.author);
      }
    }
  }
}

const newElement = (tag, className, textContent) => Object.assign(document.createElement(tag), { className, textContent });

/** The messages on the page. The event "message" has a new one as its `detail`, just before that is shown. */
class Board extends EventTarget {
  constructor(root) {
    super();
    this.scroller = root.querySelector("#board");
    this.list = root.querySelector("#messages");
    this.empty = root.querySelector("#empty");
    this.older = root.querySelector("#older");
    this.newest = root.querySelector("#newest");
    this.template = root.querySelector("#entry").content.firstElementChild;
    this.authors = new Authors(this.list, this.template);
    this.isPast = this.scroller.dataset.past !== undefined; // The page shows older messages.
    this.first = this.list.firstElementChild?.dataset.cursor ?? "";
    this.last = this.list.lastElementChild?.dataset.cursor ?? "";
    this.fetching = null;
    this.isLoadingOlder = false;
    this.followsNewest = true; // The page shows the newest message, also after a change of its size.
    this.listen();
    this.groupMessages();
    this.scrollToBottom();
  }

  listen() {
    this.newest.addEventListener("click", () => this.scrollToBottom());
    this.older.addEventListener("click", (event) => {
      event.preventDefault();
      this.loadOlder();
    });
    this.scroller.addEventListener("scroll", () => {
      if (this.scroller.scrollTop < 60) {
        this.loadOlder();
      }
      this.followsNewest = this.isAtBottom;
      if (this.followsNewest) {
        this.newest.hidden = true;
      }
    });
    new ResizeObserver(() => {
      if (this.followsNewest) {
        this.scrollToBottom();
      }
    }).observe(this.scroller);
    const changes = { childList: true, subtree: true, attributeFilter: ["datetime"] };
    new MutationObserver(() => this.groupMessages()).observe(this.list, changes);
  }

  /** Show new messages as they are posted. */
  follow() {
    subscribe("chat", {
      cursor: this.last,
      // If `after` is newer than `last`, messages between them are missing.
      onEvent: ({ after, messages }) => (after <= this.last ? this.append(messages) : this.catchUp()),
      onPosition: (cursor) => {
        if (cursor > this.last) {
          this.catchUp();
        }
      },
    });
    onConnection((connected) => {
      if (connected) {
        this.catchUp();
      }
    });
  }

  get isAtBottom() {
    const { scrollHeight, scrollTop, clientHeight } = this.scroller;
    return scrollHeight - scrollTop - clientHeight < AT_BOTTOM_PX;
  }

  scrollToBottom() {
    this.scroller.scrollTop = this.scroller.scrollHeight;
    this.newest.hidden = true;
  }

  createElement(message) {
    const item = this.template.cloneNode(true);
    this.authors.show(item, message.author);
    item.querySelector("p").textContent = message.text;
    if (message.cursor) {
      item.dataset.cursor = message.cursor;
      showTime(item.querySelector("time"), new Date(message.sent * 1000));
    } else {
      item.querySelector("time").textContent = "sending…";
    }
    return item;
  }

  /** Show name and time once for messages that the same person has sent within a few minutes. */
  groupMessages() {
    let previous = null;
    for (const item of this.list.children) {
      const [author, time] = [item.querySelector(".author"), item.querySelector("time")];
      const sentMs = time.dateTime ? Date.parse(time.dateTime) : Date.now();
      const follows = previous?.name === item.dataset.author && sentMs - previous.sentMs < GROUP_MS;
      item.classList.toggle("follows", follows);
      author.classList.toggle("visually-hidden", follows);
      time.classList.toggle("visually-hidden", follows && !item.matches(".failed"));
      previous = { name: item.dataset.author, sentMs };
    }
  }

  /** Limit the length of a page that stays open for days. Removed messages are loaded again while scrolling. */
  removeOldest() {
    while (this.list.children.length > MAX_SHOWN) {
      this.list.firstElementChild.remove();
      this.first = this.list.firstElementChild.dataset.cursor ?? this.first;
      this.older.hidden = false;
    }
  }

  /** Add new messages above our own messages that were not delivered yet. */
  append(messages) {
    const wasAtBottom = this.isAtBottom;
    const added = messages.filter((message) => message.cursor > this.last);
    for (const message of added) {
      this.dispatchEvent(new CustomEvent("message", { detail: message }));
      this.list.insertBefore(this.createElement(message), this.list.querySelector(".waiting"));
      this.last = message.cursor;
      this.first ||= message.cursor;
    }
    this.empty.hidden = this.list.children.length > 0;
    if (wasAtBottom) {
      this.removeOldest();
      this.scrollToBottom();
    } else if (added.length > 0) {
      this.newest.hidden = false;
    }
  }

  /** Add an own message that is not delivered yet, and return its element. */
  appendWaiting(text) {
    const item = this.createElement({ author: userName, text });
    item.classList.add("waiting");
    this.list.append(item);
    this.empty.hidden = true;
    this.scrollToBottom();
    return item;
  }

  /** Load all messages after the last one on the page. */
  catchUp() {
    this.fetching ??= (async () => {
      try {
        let more = true;
        while (more) {
          const page = await getJson(`/chat/messages${this.last ? `?after=${this.last}` : ""}`);
          this.append(page.messages);
          more = page.more && this.last !== "" && page.messages.length > 0;
        }
      } catch {
        // Called again when the event stream is reconnected.
      } finally {
        this.fetching = null;
      }
    })();
    return this.fetching;
  }

  async loadOlder() {
    if (this.isLoadingOlder || this.older.hidden || !this.first) {
      return;
    }
    this.isLoadingOlder = true;
    try {
      const page = await getJson(`/chat/messages?before=${this.first}`);
      const height = this.scroller.scrollHeight;
      this.list.prepend(...page.messages.map((message) => this.createElement(message)));
      this.first = page.messages[0]?.cursor ?? this.first;
      this.older.hidden = !page.more;
      this.scroller.scrollTop += this.scroller.scrollHeight - height;
    } catch {
      // Called again by the next scroll event.
    } finally {
      this.isLoadingOlder = false;
    }
  }
}

/** Own messages until the board shows them. Those that are not acknowledged survive a reload. */
class Outbox {
  constructor(board) {
    this.board = board;
    this.waiting = new Map(); // client id -> { id, text, element, acknowledged }
    // Our own message can arrive before the response to its request.
    board.addEventListener("message", ({ detail: { author, id } }) => {
      if (author === userName) {
        this.remove(id);
      }
    });
    for (const { id, text } of JSON.parse(sessionStorage.getItem(OUTBOX) ?? "[]")) {
      this.post(text, id);
    }
  }

  get isFull() {
    return this.waiting.size >= MAX_WAITING;
  }

  post(text, id = newId()) {
    const message = { id, text, element: this.board.appendWaiting(text), acknowledged: false };
    this.waiting.set(id, message);
    this.save();
    this.deliver(message);
  }

  /** All attempts have the same id, so the message is stored once. */
  async deliver(message) {
    const { id, text, element } = message;
    for (let pauseMs = 500; ; pauseMs = Math.min(pauseMs * 2, 8000)) {
      try {
        const posted = await postJson("/chat/messages", { id, text });
        message.acknowledged = true;
        this.save();
        while (posted.cursor > this.board.last) {
          await this.board.catchUp();
          if (posted.cursor > this.board.last) {
            await pause(1000);
          }
        }
        // After a reload, the page may already have shown this message. Then its waiting copy is still there.
        this.remove(id);
        return;
      } catch (error) {
        if (!error.retryable) {
          element.classList.add("failed");
          element.querySelector("time").textContent = error.message;
          this.waiting.delete(id);
          this.save();
          return;
        }
        await pause(pauseMs);
      }
    }
  }

  remove(id) {
    this.waiting.get(id)?.element.remove();
    this.waiting.delete(id);
    this.save();
  }

  save() {
    const unsent = [...this.waiting.values()].filter((message) => !message.acknowledged);
    sessionStorage.setItem(OUTBOX, JSON.stringify(unsent.map(({ id, text }) => ({ id, text }))));
  }
}

/** The form for a new message, with its draft. */
class Composer {
  constructor(form, board, outbox) {
    this.field = form.querySelector("textarea");
    this.board = board;
    this.outbox = outbox;
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.send();
    });
    this.field.addEventListener("keydown", (event) => {
      if (event.key === "Enter" && !event.shiftKey && !event.isComposing) {
        event.preventDefault();
        form.requestSubmit();
      }
    });
    this.field.addEventListener("input", () => this.saveDraft());
    this.field.value ||= sessionStorage.getItem(DRAFT) ?? "";
    this.saveDraft();
  }

  send() {
    const text = this.field.value.trim();
    if (!text || this.outbox.isFull) {
      return;
    }
    if (this.board.isPast) {
      // The new message appears on the first page.
      this.saveDraft();
      location.href = "/chat";
      return;
    }
    this.field.value = "";
    this.saveDraft();
    this.outbox.post(text);
    this.field.focus();
  }

  saveDraft() {
    const { field } = this;
    sessionStorage.setItem(DRAFT, field.value);
    field.rows = 1;
    while (field.rows < 6 && field.scrollHeight > field.clientHeight) {
      field.rows += 1;
    }
  }
}

function pause(ms) {
  return new Promise((resolve) => { setTimeout(resolve, ms); });
}

function newId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function start(root) {
  const board = new Board(root);
  new Composer(root.querySelector("#compose"), board, new Outbox(board));
  if (!board.isPast) {
    board.follow();
  }
}

start(document);
