// The connection to one other person in a call.
//
// Each connection has three tracks in both directions, so switching a camera or a screen on needs no negotiation. Of the two
// browsers, the one with the lower id makes the offers. If the connection breaks, it offers a new one, in a new *round*. The old one
// stays until the new one works, because it may recover while no server passes the offer on.

import { pause } from "./server.js";

export const KINDS = /** @type {const} */ (["audio", "video", "screen"]);
const DISCONNECTED_MS = 500;
// Browsers take 5 to 10 s to report "disconnected". But even a muted microphone sends packets, so their absence tells it sooner.
const CHECK_MS = 1000;
const SILENT_CHECKS = 3;
// For the first round that does not connect. Each further one gets more time, up to the maximum.
const ROUND_MS = 6000;
const MAX_ROUND_MS = 20_000;
// A relay ends a connection 10 minutes after its credentials were issued.
const RENEWAL_MS = 300_000;
// What one person uploads to all others together, in bit/s.
const BUDGETS = { video: 1_500_000, screen: 2_500_000 };
const MAX_CAMERA_BITRATE = 900_000;

/** @typedef {(typeof KINDS)[number]} Kind */
/** @typedef {Record<Kind, MediaStreamTrack | null>} Tracks */
/** @typedef {{ round: string, description: RTCSessionDescriptionInit | null, candidates: RTCIceCandidateInit[] }} Signal */
/** @typedef {{ connection: RTCPeerConnection, own: Signal, addedCandidates: number, began: number }} Round */
/**
 * @typedef {object} Surroundings
 * @property {() => RTCIceServer[]} relays
 * @property {() => Tracks} tracks what the user sends
 * @property {() => number} receivers how many people get it
 * @property {(text: string) => Promise<unknown>} send
 * @property {() => void} changed is called when `tracks`, `isConnected` or `hasFailed` may have changed
 * @property {() => void} interrupted is called when packets stop arriving
 */

/** Return whether either browser uses a relay. @param {RTCPeerConnection} connection */
async function isRelayed(connection) {
  const report = await connection.getStats();
  // Firefox marks the pair that is in use, and Chromium names it in the transport.
  const pair = [...report.values()].find((each) => each.selected || each.selectedCandidatePairId);
  const used = report.get(pair?.selectedCandidatePairId) ?? pair;
  const ends = [report.get(used?.localCandidateId), report.get(used?.remoteCandidateId)];
  return ends.some((each) => each?.candidateType === "relay" || each?.relayProtocol);
}

/** @param {RTCPeerConnection} connection @returns {Promise<number>} */
async function countAudioPackets(connection) {
  const report = await connection.getReceivers()[0]?.getStats().catch(() => null);
  return [...(report?.values() ?? [])].find((each) => each.type === "inbound-rtp")?.packetsReceived ?? 0;
}

export class Link {
  #offers;
  #around;
  /** The last one that has connected. @type {Round | null} */
  #active = null;
  /** @type {Round | null} */
  #latest = null;
  #failedRounds = 0;
  #timer = 0;
  #isClosed = false;
  #isSending = false;
  #sent = "";
  #turn = Promise.resolve();

  /** @param {boolean} offers @param {Surroundings} around */
  constructor(offers, around) {
    this.#offers = offers;
    this.#around = around;
    this.#retryAfter(offers ? 0 : ROUND_MS);
  }

  get isConnected() {
    return this.#active?.connection.connectionState === "connected";
  }

  get hasFailed() {
    return !this.isConnected && this.#failedRounds > 2;
  }

  /** What the other person sends. @returns {Partial<Tracks>} */
  get tracks() {
    const receivers = this.#active?.connection.getReceivers() ?? [];
    return Object.fromEntries(receivers.map((receiver, index) => [KINDS[index], receiver.track]));
  }

  /** @param {string} text the other browser's signal */
  receive(text) {
    this.#inTurn(() => this.#apply(JSON.parse(text)));
  }

  /** Send the user's present tracks. */
  updateTracks() {
    this.#inTurn(() => Promise.all(this.#rounds.map((round) => this.#setTracks(round))));
  }

  close() {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#rounds.forEach((round) => round.connection.close());
  }

  get #rounds() {
    return [...new Set([this.#active, this.#latest])].filter((round) => round !== null);
  }

  /** A step that fails ends its round, and the next round repairs that. @param {() => Promise<unknown>} step */
  #inTurn(step) {
    this.#turn = this.#turn.then(() => (this.#isClosed ? undefined : step())).then(() => {}, () => {});
  }

  /** @param {number} delayMs */
  #retryAfter(delayMs) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.#failedRounds += 1;
      this.#retryAfter(Math.min(ROUND_MS * this.#failedRounds, MAX_ROUND_MS));
      if (this.#offers) {
        this.#inTurn(() => this.#offer());
      }
      this.#around.changed();
    }, delayMs);
  }

  /** Replace a relayed connection before its credentials expire. A direct one needs none. @param {Round} round */
  #renewLater({ connection, began }) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(async () => {
      if (this.#offers && (await isRelayed(connection)) && !this.#isClosed) {
        this.#retryAfter(0);
      }
    }, began + RENEWAL_MS - performance.now());
  }

  /** @param {string} name */
  #begin(name) {
    if (this.#latest !== this.#active) {
      this.#latest?.connection.close();
    }
    const connection = new RTCPeerConnection({ iceServers: this.#around.relays(), bundlePolicy: "max-bundle" });
    /** @type {Round} */
    const round = { connection, own: { round: name, description: null, candidates: [] }, addedCandidates: 0, began: performance.now() };
    connection.addEventListener("icecandidate", ({ candidate }) => {
      if (candidate?.candidate) {
        round.own.candidates.push(candidate.toJSON());
        this.#publish();
      }
    });
    connection.addEventListener("connectionstatechange", () => this.#stateChanged(round));
    this.#latest = round;
    return round;
  }

  /** @param {Round} round */
  #stateChanged(round) {
    const state = round.connection.connectionState;
    if (state === "connected") {
      if (round === this.#latest && round !== this.#active) {
        this.#active?.connection.close();
        this.#active = round;
        this.#watch(round);
      }
      this.#failedRounds = 0;
      this.#renewLater(round);
    } else if (round === this.#active) {
      // Browsers take half a minute to go from "disconnected" to "failed".
      this.#interrupt();
    }
    this.#around.changed();
  }

  /** Notice when the sound of the active round stops arriving. @param {Round} round */
  async #watch(round) {
    let packets = 0;
    let silentChecks = 0;
    while (round === this.#active && !this.#isClosed) {
      await new Promise((resolve) => { setTimeout(resolve, CHECK_MS); });
      const count = await countAudioPackets(round.connection);
      silentChecks = count && count === packets ? silentChecks + 1 : 0;
      packets = count;
      if (silentChecks === SILENT_CHECKS && round === this.#active && !this.#isClosed) {
        this.#interrupt();
      }
    }
  }

  #interrupt() {
    this.#around.interrupted();
    if (!this.#failedRounds) {
      this.#retryAfter(DISCONNECTED_MS);
    }
  }

  async #offer() {
    const round = this.#begin(crypto.randomUUID());
    for (const kind of KINDS) {
      round.connection.addTransceiver(kind === "audio" ? "audio" : "video");
    }
    await this.#describe(round);
  }

  /** @param {Signal} signal */
  async #apply({ round: name, description, candidates }) {
    const isNew = name !== this.#latest?.own.round;
    if (!description || (isNew && this.#offers)) {
      return;
    }
    const round = isNew ? this.#begin(name) : /** @type {Round} */ (this.#latest);
    if (!round.connection.remoteDescription) {
      await round.connection.setRemoteDescription(description);
    }
    if (isNew) {
      round.connection.getTransceivers().forEach((each) => { each.direction = "sendrecv"; });
      await this.#describe(round);
    }
    const added = candidates.slice(round.addedCandidates);
    round.addedCandidates = candidates.length;
    await Promise.allSettled(added.map((candidate) => round.connection.addIceCandidate(candidate)));
  }

  /** Make the offer or answer of a round, and send it. @param {Round} round */
  async #describe(round) {
    await round.connection.setLocalDescription();
    round.own.description = round.connection.localDescription;
    this.#publish();
    await this.#setTracks(round);
  }

  /** @param {Round} round */
  async #setTracks({ connection }) {
    const [tracks, receivers] = [this.#around.tracks(), this.#around.receivers()];
    for (const [index, { sender }] of connection.getTransceivers().entries()) {
      const kind = KINDS[index];
      await sender.replaceTrack(tracks[kind]);
      const parameters = sender.getParameters();
      const [encoding] = parameters.encodings;
      if (kind === "video" && encoding) {
        encoding.maxBitrate = Math.min(MAX_CAMERA_BITRATE, Math.round(BUDGETS.video / receivers));
        encoding.scaleResolutionDownBy = receivers > 2 ? 2 : 1;
      } else if (kind === "screen" && encoding) {
        // Text stays readable on a slow line, at fewer frames.
        Object.assign(encoding, { maxBitrate: Math.round(BUDGETS.screen / receivers), priority: "high" });
        parameters.degradationPreference = "maintain-resolution";
      }
      await sender.setParameters(parameters);
    }
  }

  /** Send the state of the latest round, until the server has it. */
  async #publish() {
    const state = () => (this.#latest?.own.description ? JSON.stringify(this.#latest.own) : this.#sent);
    if (this.#isSending) {
      return;
    }
    this.#isSending = true;
    for (let text = state(); text !== this.#sent && !this.#isClosed; text = state()) {
      try {
        await this.#around.send(text);
        this.#sent = text;
      } catch {
        await pause();
      }
    }
    this.#isSending = false;
  }
}
