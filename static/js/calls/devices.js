// The user's microphone, camera, speaker and screen.

import { tr } from "../core/i18n.js";

const STORAGE_KEY = "call-devices";
const CAMERA = { width: { ideal: 640 }, height: { ideal: 360 }, frameRate: { ideal: 24 } };
const TONE_S = 0.5;

/** @typedef {import("./link.js").Kind} Kind */

/** Return why a device cannot be used. @param {"audio" | "video"} kind @param {Error} error */
export function describeFailure(kind, { name }) {
  const isCamera = kind === "video";
  if (name === "NotAllowedError") {
    return isCamera
      ? tr("Your browser blocks the camera. Allow it with the icon beside the page’s URL.")
      : tr("Your browser blocks the microphone. Allow it with the icon beside the page’s URL.");
  }
  if (name === "NotFoundError") {
    return isCamera ? tr("No camera was found.") : tr("No microphone was found.");
  }
  return isCamera ? tr("The camera does not start. Another app may be using it.") : tr("The microphone does not start. Another app may be using it.");
}

export class Devices {
  /** @type {import("./link.js").Tracks} */
  tracks = { audio: null, video: null, screen: null };
  /** The ids of the chosen devices. @type {Partial<Record<MediaDeviceKind, string>>} */
  chosen = JSON.parse(localStorage.getItem(STORAGE_KEY) ?? "{}");
  #changed;
  /** Counts the changes of each kind, so that a device that starts late does not undo a later choice. */
  #changes = { audio: 0, video: 0, screen: 0 };

  /** @param {() => void} changed */
  constructor(changed) {
    this.#changed = changed;
  }

  get media() {
    const { audio, video, screen } = this.tracks;
    return { audio: Boolean(audio?.enabled), video: Boolean(video), screen: Boolean(screen) };
  }

  /** Start a device, or replace it by the chosen one. Throws the browser's error. @param {Kind} kind */
  async start(kind) {
    const isEnabled = this.tracks[kind]?.enabled ?? true;
    this.stop(kind);
    const change = this.#changes[kind];
    const [track] = (await this.#open(kind)).getTracks();
    if (change !== this.#changes[kind]) {
      track.stop();
      return;
    }
    track.enabled = isEnabled;
    track.contentHint = kind === "screen" ? "detail" : "";
    // If a headset is unplugged, continue with the next microphone.
    track.addEventListener("ended", () => (kind === "audio" ? this.start(kind).catch(() => {}) : this.stop(kind)));
    this.tracks[kind] = track;
    this.#changed();
  }

  /** Throw the browser's error if a device cannot be used. One that is off stays off. @param {"audio" | "video"} kind */
  async check(kind) {
    if (this.tracks[kind]?.readyState !== "live") {
      (await this.#open(kind)).getTracks().forEach((track) => track.stop());
    }
  }

  /** @param {Kind} kind */
  stop(kind) {
    this.#changes[kind] += 1;
    this.tracks[kind]?.stop();
    this.tracks[kind] = null;
    this.#changed();
  }

  /** Switch a device on or off. A muted microphone stays open, so that it is back at once. @param {Kind} kind */
  async toggle(kind) {
    const track = this.tracks[kind];
    if (!track) {
      await this.start(kind);
    } else if (kind === "audio") {
      track.enabled = !track.enabled;
      this.#changed();
    } else {
      this.stop(kind);
    }
  }

  /** @param {MediaDeviceKind} kind @param {string} id */
  choose(kind, id) {
    this.chosen[kind] = id;
    localStorage.setItem(STORAGE_KEY, JSON.stringify(this.chosen));
  }

  /** Play a sound on the chosen speaker. */
  async playTone() {
    const context = new AudioContext();
    const [tone, output] = [new OscillatorNode(context), context.createMediaStreamDestination()];
    tone.connect(new GainNode(context, { gain: 0.2 })).connect(output);
    const player = Object.assign(new Audio(), { srcObject: output.stream });
    await this.routeToSpeaker(player);
    tone.addEventListener("ended", () => context.close());
    tone.start();
    tone.stop(context.currentTime + TONE_S);
    await player.play();
  }

  /** @param {HTMLMediaElement} player */
  async routeToSpeaker(player) {
    // If the speaker is gone, the default one plays.
    await player.setSinkId?.(this.chosen.audiooutput ?? "").catch(() => {});
  }

  /** @param {Kind} kind */
  async #open(kind) {
    if (kind === "screen") {
      return navigator.mediaDevices.getDisplayMedia({ video: { frameRate: { ideal: 10 } }, audio: false });
    }
    const id = this.chosen[`${kind}input`];
    const isPresent = id && (await navigator.mediaDevices.enumerateDevices()).some((device) => device.deviceId === id);
    const wanted = { ...(kind === "video" && CAMERA), ...(isPresent && { deviceId: { exact: id } }) };
    return navigator.mediaDevices.getUserMedia({ [kind]: wanted });
  }
}
