// Shows an incoming call in every tab. One of them plays the ringtone.

import { tr } from "../core/i18n.js";
import { leaveTo } from "../core/leaving.js";
import { markRead } from "../notifications/requests.js";
import { openCall } from "./window.js";

// As `RING_S` on the server, which sends no event when the link to a meeting stops ringing.
export const RING_MS = 45_000;
const BEAT_S = 3;

/** @typedef {{ key: string, title: string, url: string }} Ring */

/** @type {{ key: string, ending: AbortController } | null} */
let shown = null;

/** Show this call, or none. @param {Ring | undefined} ring */
export function showRing(ring) {
  if (ring?.key === shown?.key) {
    return;
  }
  shown?.ending.abort();
  shown = ring ? { key: ring.key, ending: new AbortController() } : null;
  if (ring && shown) {
    const { ending } = shown;
    const signal = AbortSignal.any([ending.signal, AbortSignal.timeout(RING_MS)]);
    const banner = createBanner(ring, () => ending.abort());
    const dialogs = new MutationObserver(() => keepInReach(banner));
    dialogs.observe(document.body, { subtree: true, childList: true, attributeFilter: ["open"] });
    keepInReach(banner);
    signal.addEventListener("abort", () => {
      dialogs.disconnect();
      banner.remove();
    });
    playRingtone(signal).catch(() => {});
  }
}

/** Show the banner in the topmost modal dialog, because nothing else can be clicked. @param {HTMLElement} banner */
function keepInReach(banner) {
  const focused = /** @type {HTMLElement} */ (document.activeElement ?? document.body);
  const parent = focused.closest(":modal") ?? document.querySelector(":modal") ?? document.getElementById("notices");
  if (parent && banner.parentElement !== parent) {
    parent.append(banner);
    // The Tab key leads from the source to the banner, and typing is not interrupted.
    banner.showPopover({ source: focused });
  }
}

/** @param {Ring} ring @param {() => void} hide */
function createBanner({ key, title, url }, hide) {
  const banner = Object.assign(document.createElement("div"), { className: "ringing", popover: "manual", role: "alert" });
  const answer = Object.assign(document.createElement("button"), { className: "primary", textContent: tr("Answer the call") });
  const decline = Object.assign(document.createElement("button"), { textContent: tr("Decline the call") });
  banner.append(Object.assign(document.createElement("bdi"), { textContent: title }), answer, decline);
  for (const button of [answer, decline]) {
    button.addEventListener("click", () => {
      hide();
      markRead(key).catch(() => {});
    });
  }
  answer.addEventListener("click", () => (url.startsWith("/call/") ? openCall(url) : leaveTo(url)));
  return banner;
}

/** @param {AbortSignal} signal */
async function playRingtone(signal) {
  const context = new AudioContext();
  const ended = new Promise((resolve) => { signal.addEventListener("abort", resolve); }).then(() => context.close());
  // This waits if the browser lets the tab play no sound. Then another tab can.
  await context.resume();
  await navigator.locks.request("ringtone", { signal }, () => {
    const volume = new GainNode(context, { gain: 0 });
    const tone = new OscillatorNode(context, { frequency: 660 });
    tone.connect(volume).connect(context.destination);
    for (let beat = 0; beat < RING_MS / 1000; beat += BEAT_S) {
      for (const [offset, gain] of [[0, 0.2], [0.4, 0], [0.6, 0.2], [1, 0]]) {
        volume.gain.setTargetAtTime(gain, context.currentTime + beat + offset, 0.02);
      }
    }
    tone.start();
    return ended;
  });
}
