// How the user chooses a message and an action: one toolbar that moves to the message, its menu, and keys.

import { shortcutKey, tr, trc } from "../core/i18n.js";
import { onContextMenu, openMenu } from "../core/menu.js";
import { frequentReactions } from "./emoji-data.js";

// These keep the menu of the browser.
onContextMenu(".message-content :is(a, video, audio), .message-time, .message-editor", () => {});

export class MessageControls {
  #timeline;
  #perform;
  #toolbar = document.importNode(document.querySelector("#message-tools").content.firstElementChild, true);
  #menu = document.querySelector("#message-menu");
  #menuMessage = null;
  // After a click on a message or a link to it, letters are the beginning of a sentence and not actions.
  #isChosenByKeys = false;

  /** `perform(action, message, button)` is called with the `data-action` of a button. */
  constructor(timeline, perform, signal) {
    this.#timeline = timeline;
    this.#perform = perform;
    // A toolbar that appears under a finger would get its tap.
    timeline.addEventListener("pointerover", (event) => event.pointerType === "mouse" && this.#moveTo(event.target));
    timeline.addEventListener("focusin", (event) => event.target.matches(":focus-visible") && this.#moveTo(event.target));
    timeline.addEventListener("click", (event) => this.#click(event));
    timeline.addEventListener("keydown", (event) => this.#press(event));
    timeline.addEventListener("keyup", ({ key, target }) => {
      this.#isChosenByKeys ||= key === "Tab" && Boolean(target.closest(".message-scroller"));
    });
    document.addEventListener("pointerdown", () => { this.#isChosenByKeys = false; }, { signal });
    timeline.classList.toggle("can-copy", Boolean(navigator.clipboard));
    this.#menu.addEventListener("beforetoggle", (event) => event.newState === "open" && this.#prepareMenu());
    onContextMenu(".messages > [data-id]", (message) => {
      this.#moveTo(message).focus({ preventScroll: true });
      openMenu(this.#menu, this.#toolbar);
    });
  }

  #allows(action, message) {
    const { canPost, isMember, canModerate } = this.#timeline.dataset;
    const [isOwn, exists] = [message.matches(".is-own"), !("deleted" in message.dataset)];
    const canChange = canPost !== undefined && exists;
    const isUser = !("guest" in document.body.dataset);
    const isInThread = Boolean(message.closest(".side-panel"));
    return {
      react: canChange,
      thread: !isInThread && (canPost !== undefined || Boolean(message.querySelector(".replies"))),
      edit: canChange && isOwn && !message.querySelector("[data-poll], [data-closed-poll]"),
      pin: canChange,
      task: exists && isUser && Boolean(this.#menu.querySelector('[data-action="task"]')),
      forward: exists && isUser,
      unread: isMember !== undefined && !isInThread,
      copy: Boolean(navigator.clipboard),
      "copy-text": exists && Boolean(navigator.clipboard),
      delete: canChange && (isOwn || canModerate !== undefined),
    }[action] ?? exists;
  }

  #offer(container, message) {
    for (const button of container.querySelectorAll("[data-action]")) {
      button.hidden = !this.#allows(button.dataset.action, message);
    }
    const frequent = frequentReactions();
    container.querySelectorAll(".quick-reaction").forEach((button, index) => {
      button.dataset.emoji = button.textContent = frequent[index];
      button.ariaLabel = button.title = tr("React with {emoji}", { emoji: frequent[index] });
    });
  }

  #moveTo(target) {
    const message = target.closest(".messages > [data-id]");
    if (message && !this.#menu.matches(":popover-open") && !message.contains(this.#toolbar)) {
      if (this.#toolbar.contains(document.activeElement)) {
        this.#toolbar.parentElement.focus({ preventScroll: true });
      }
      this.#offer(this.#toolbar, message);
      message.append(this.#toolbar);
    }
    return message;
  }

  #prepareMenu() {
    const menu = this.#menu;
    const message = this.#toolbar.parentElement;
    this.#menuMessage = message;
    this.#offer(menu, message);
    menu.querySelector('[data-action="pin"] span').textContent = "pinned" in message.dataset ? tr("Unpin") : trc("verb", "Pin");
    document.dispatchEvent(new CustomEvent("chat-menu", { detail: { message, menu, channel: this.#timeline.dataset.channel } }));
  }

  #click({ target }) {
    const button = target.closest(":is(.message, #message-menu) [data-action]");
    if (button && this.#menu.contains(button)) {
      this.#menu.hidePopover();
      this.#menuMessage.focus({ preventScroll: true });
      this.#perform(button.dataset.action, this.#menuMessage, button);
    } else if (button && this.#allows(button.dataset.action, button.closest(".message"))) {
      this.#perform(button.dataset.action, button.closest(".message"), button);
    } else if (!target.closest("a, button, form, video, audio")) {
      this.#moveTo(target)?.focus({ preventScroll: true });
    }
  }

  #press(event) {
    const { target, key } = event;
    if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.altKey || event.shiftKey) {
      return;
    }
    const scroller = target.closest(".message-scroller");
    if (!scroller || target.closest("form, video, audio")) {
      return;
    }
    const message = target.closest(".message[data-id]");
    const messages = [...scroller.querySelectorAll(".message[data-id]:not([hidden])")];
    this.#isChosenByKeys ||= key === "ArrowUp" || key === "ArrowDown";
    const button = this.#buttonOf(shortcutKey(event));
    const action = button?.dataset.action;
    if (message && this.#isChosenByKeys && action && this.#allows(action, message)) {
      event.preventDefault();
      this.#perform(action, message, button);
    } else if (key === "Escape" && !scroller.closest(".side-panel")) {
      this.#timeline.querySelector(".message-writing textarea")?.focus();
    } else if (message) {
      this.#step(event, messages, message);
    } else if (key === "ArrowUp" || key === "ArrowDown") {
      event.preventDefault();
      const { bottom } = scroller.getBoundingClientRect();
      messages.findLast((each) => each.getBoundingClientRect().top < bottom)?.focus();
    }
  }

  /** Return the button that has this key. */
  #buttonOf(key) {
    const name = key === "Backspace" ? "delete" : key.toLowerCase();
    const buttons = [this.#toolbar, this.#menu].flatMap((each) => [...each.querySelectorAll("[aria-keyshortcuts]")]);
    return buttons.find((each) => each.getAttribute("aria-keyshortcuts").toLowerCase() === name);
  }

  /** Move the focus with the arrow keys. */
  #step(event, elements, present) {
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (step) {
      event.preventDefault();
      const next = elements[elements.indexOf(present) + step];
      next?.focus({ preventScroll: true });
      next?.scrollIntoView({ block: "nearest" });
    }
  }
}
