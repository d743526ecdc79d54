// Tells the server that this page is in use. Its user is then shown as online, and gets no push notifications.

import { ACTIVE_TOPIC } from "./event-stream.js";
import { subscribe } from "./events.js";

// Without input for so long, the user has probably left the device.
const IDLE_MS = 5 * 60_000;

export function reportActivity() {
  let unsubscribe = null;
  let lastInput = 0;

  function update() {
    const isActive = !document.hidden && Date.now() - lastInput < IDLE_MS;
    if (isActive) {
      unsubscribe ??= subscribe(ACTIVE_TOPIC, { onEvent: () => {} });
    } else {
      unsubscribe?.();
      unsubscribe = null;
    }
  }

  function noticeInput() {
    lastInput = Date.now();
    update();
  }

  for (const type of ["pointermove", "pointerdown", "keydown", "wheel", "visibilitychange"]) {
    document.addEventListener(type, noticeInput, { capture: true, passive: true });
  }
  setInterval(update, IDLE_MS / 10);
  noticeInput();
}
