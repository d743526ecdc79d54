// Keeps a link to each person whom the server lists in a call.

import { Link } from "./link.js";

// After the servers were down, the others need some time to renew their leases.
const GRACE_MS = 20_000;

/** @typedef {import("./server.js").Peer} Peer */
/** @typedef {{ peer: Peer, link: Link }} Member */

export class Mesh {
  /** @type {Map<string, Member>} */
  #members = new Map();
  /** @type {RTCIceServer[]} */
  #relays = [];
  #outageAt = -Infinity;
  #server;
  #tracks;
  #changed;

  /** @param {import("./server.js").CallServer} server @param {() => import("./link.js").Tracks} tracks @param {() => void} changed */
  constructor(server, tracks, changed) {
    this.#server = server;
    this.#tracks = tracks;
    this.#changed = changed;
  }

  get members() {
    return [...this.#members.values()];
  }

  get relays() {
    return this.#relays;
  }

  noteOutage() {
    this.#outageAt = performance.now();
  }

  /** @param {import("./server.js").View} view */
  update({ id: ownId, peers, signals, relays }) {
    const before = this.#members.size;
    const joined = new Map(peers.filter((peer) => !peer.is_waiting).map((peer) => [peer.id, peer]));
    const isInGrace = performance.now() - this.#outageAt < GRACE_MS;
    this.#relays = relays;
    for (const [id, { link }] of this.#members) {
      if (!joined.has(id) && !(isInGrace && link.isConnected)) {
        link.close();
        this.#members.delete(id);
        this.#server.forget(id);
      }
    }
    for (const [id, peer] of joined) {
      const link = this.#members.get(id)?.link ?? this.#connect(id, ownId < id);
      this.#members.set(id, { peer, link });
      if (signals[id]) {
        link.receive(signals[id].text);
      }
    }
    if (this.#members.size !== before) {
      this.updateTracks();
    }
  }

  updateTracks() {
    this.members.forEach(({ link }) => link.updateTracks());
  }

  close() {
    this.members.forEach(({ link }) => link.close());
    this.#members.clear();
  }

  /** @param {string} id @param {boolean} offers */
  #connect(id, offers) {
    return new Link(offers, {
      relays: () => this.#relays,
      tracks: this.#tracks,
      receivers: () => this.#members.size,
      send: (text) => this.#server.signal(id, text),
      changed: this.#changed,
      // What has broken the link may also have broken the request that waits for signals.
      interrupted: () => this.#server.refresh(),
    });
  }
}
