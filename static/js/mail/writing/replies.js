// Replies and forwards below the conversation. Each stays in the page while the user reads others, and returns after a reload.

import { Drafts } from "../../core/drafts.js";
import { tr } from "../../core/i18n.js";
import { clickedLink } from "../../core/leaving.js";
import { hideNotice, showNotice } from "../../core/notice.js";
import { dock } from "./dock.js";
import { copyOf } from "./elements.js";
import { FormFrame } from "./form-frame.js";

const MAX_STORED = 20;
const MAX_HIDDEN = 3;

/** @typedef {{ path: string, url: string, frame: FormFrame }} Reply `url` has opened it, below the conversation at `path`. */

/** For each path, the `url` and the address of the draft. @type {Drafts<[string, [string, string]][]>} */
const stored = new Drafts("open-replies", { isPerTab: true });

/** @param {string} path @param {[string, string]} [addresses] */
function store(path, addresses) {
  const all = new Map(stored.read());
  all.delete(path);
  stored.save("", [...(path && addresses ? all.set(path, addresses) : all)].slice(-MAX_STORED));
}

export class Replies {
  /** @type {Set<Reply>} */
  #all = new Set();

  /** @param {HTMLElement} pane @param {{ openPath(): string, leave(): void, onSent(path: string): void }} page */
  constructor(pane, page) {
    this.pane = pane;
    this.page = page;
    pane.addEventListener("click", (event) => {
      const link = clickedLink(event);
      if (link && link.matches("[data-inline]")) {
        event.preventDefault();
        this.open(link.pathname);
      }
    });
  }

  #current = () => [...this.#all].find(({ path }) => path && path === this.page.openPath());

  /** Show the form at `url` below the open conversation. @param {string} url */
  open(url) {
    hideNotice(); // Both would cover the form.
    dock.minimize();
    const old = this.#current();
    const { frame } = old?.url === url && !old.frame.isBroken ? old : this.#create(url);
    if (old && old.frame !== frame) {
      store(old.path);
      old.path = "";
      if (!old.frame.form) {
        frame.early[0].value = old.frame.early[0].value;
        frame.isChanged = old.frame.isChanged;
        this.#remove(old);
      } else if (old.frame.isChanged) {
        showNotice(tr("Your earlier answer is in the folder Drafts."));
      }
    }
    frame.focus();
    this.show();
  }

  /** Keep the reply with the open conversation, which is about to get another path. @param {string} path */
  move(path) {
    const reply = this.#current();
    if (reply) {
      store(reply.path);
      store(path, reply.frame.isChanged ? [reply.url, reply.frame.source] : undefined);
      reply.path = path;
    }
  }

  /** Show the reply to the open conversation, and put the others away. */
  show() {
    const current = this.#current();
    const others = [...this.#all].filter((reply) => reply !== current);
    for (const { frame } of others.filter((reply) => !reply.frame.box.hidden)) {
      frame.box.hidden = true;
      frame.form?.save();
    }
    const settled = others.filter(({ frame }) => frame.form?.isSettled ?? !frame.isChanged);
    const kept = settled.filter(({ frame }) => frame.isChanged).slice(-MAX_HIDDEN);
    settled.filter((reply) => !kept.includes(reply)).forEach((reply) => this.#remove(reply));
    const addresses = new Map(stored.read()).get(this.page.openPath());
    if (current) {
      const { box } = current.frame;
      box.hidden = false;
      // The conversation can arrive above a reply that is already being written.
      requestAnimationFrame(() => box.contains(document.activeElement) && box.scrollIntoView({ block: "nearest" }));
    } else if (addresses) {
      this.#create(...addresses).frame.isChanged = true;
    }
  }

  /** @param {string} url @returns {Reply} */
  #create(url, source = url) {
    const [box, path] = [copyOf("#reply-frame"), this.page.openPath()];
    const frame = new FormFrame(box, source, {
      changed: () => store(reply.path, [url, frame.source]),
      left: () => this.page.leave(),
      failed: () => box.hidden && showNotice(tr("Your answer was not sent. It is in the folder Drafts.")),
      ended: () => {
        if (box.contains(document.activeElement)) {
          this.page.leave();
        }
        store(reply.path);
        this.#remove(reply);
        this.page.onSent(reply.path || path);
      },
      reopen: (address) => ((reply.path || path) === this.page.openPath() ? this : dock).open(address),
    });
    const reply = { path, url, frame };
    this.#all.add(reply);
    this.pane.append(box);
    return reply;
  }

  /** @param {Reply} reply */
  #remove(reply) {
    this.#all.delete(reply);
    reply.frame.box.remove();
  }
}
