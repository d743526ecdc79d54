// Shows the people of a call, their screens, and those who wait in the lobby. It also plays their sound.

import { tr } from "../core/i18n.js";

/**
 * @typedef {object} Tile
 * @property {string} key
 * @property {string} label
 * @property {"own" | "other" | "screen"} kind
 * @property {MediaStreamTrack | null} [video]
 * @property {MediaStreamTrack | null} [audio]
 * @property {boolean} [isMuted]
 * @property {boolean} [isVisitor]
 * @property {string} [note]
 */

/** @param {Element} element @param {string} selector @returns {any} */
const find = (element, selector) => element.querySelector(selector);

/** Give a player a track, and return whether that is a change. @param {HTMLMediaElement} player @param {MediaStreamTrack | null} track */
function setTrack(player, track) {
  const present = /** @type {MediaStream | null} */ (player.srcObject)?.getTracks()[0] ?? null;
  if (present !== track) {
    player.srcObject = track && new MediaStream([track]);
  }
  return present !== track;
}

/**
 * Let the children of `list` be those for `keys`. Existing ones stay in place, because moving a player pauses it.
 * @param {HTMLElement} list @param {string[]} keys @param {HTMLTemplateElement} template
 */
function keyedChildren(list, keys, template) {
  const children = new Map([...list.children].map((child) => [/** @type {HTMLElement} */ (child).dataset.key, /** @type {HTMLElement} */ (child)]));
  children.forEach((child, key) => keys.includes(key ?? "") || child.remove());
  return keys.map((key) => {
    const child = children.get(key) ?? list.appendChild(/** @type {HTMLElement} */ (document.importNode(template.content, true).firstElementChild));
    child.dataset.key = key;
    return child;
  });
}

export class Tiles {
  #root;
  #devices;

  /** @param {HTMLElement} root @param {import("./devices.js").Devices} devices @param {(peer: string, admits: boolean) => void} decide */
  constructor(root, devices, decide) {
    this.#root = root;
    this.#devices = devices;
    root.addEventListener("click", ({ target }) => {
      const button = /** @type {Element} */ (target).closest("button");
      const key = /** @type {HTMLElement | null | undefined} */ (button?.closest("[data-key]"))?.dataset.key;
      if (key) {
        decide(key, button?.value === "admit");
        find(root, "[data-do=audio]").focus(); // The button is about to disappear.
      }
    });
    addEventListener("resize", () => this.#arrange());
  }

  /** @param {Tile[]} tiles */
  show(tiles) {
    const figures = keyedChildren(find(this.#root, "[data-tiles]"), tiles.map((tile) => tile.key), find(this.#root, "[data-tile]"));
    for (const [index, { label, kind, video = null, audio = null, isMuted, isVisitor, note = "" }] of tiles.entries()) {
      const figure = figures[index];
      figure.className = `is-${kind}`;
      figure.classList.toggle("has-video", Boolean(video));
      find(figure, "bdi").textContent = label;
      find(figure, ".initial").textContent = [...label][0] ?? "";
      find(figure, "small").textContent = note;
      find(figure, "[data-muted]").hidden = !isMuted;
      find(figure, "[data-visitor]").hidden = !isVisitor;
      find(figure, "[data-remove]").hidden = !(isVisitor && "isUser" in this.#root.dataset);
      setTrack(find(figure, "video"), video);
      if (setTrack(find(figure, "audio") ?? figure.appendChild(new Audio()), audio) && audio) {
        this.play();
      }
    }
    this.#arrange();
  }

  /** @param {import("./server.js").Peer[]} waiting */
  showLobby(waiting) {
    const items = keyedChildren(find(this.#root, "[data-lobby]"), waiting.map((peer) => peer.id), find(this.#root, "[data-waiting]"));
    for (const [index, { label }] of waiting.entries()) {
      find(items[index], "span").textContent = tr("{name} wants to join.", { name: label });
    }
  }

  /** Play everybody's sound on the chosen speaker. If the browser wants a click first, offer a button. */
  async play() {
    const players = [...this.#root.querySelectorAll("audio")].filter((player) => player.srcObject);
    players.forEach((player) => this.#devices.routeToSpeaker(player));
    const results = await Promise.allSettled(players.map((player) => player.play()));
    find(this.#root, "[data-silent]").hidden = !results.some((each) => each.status === "rejected" && each.reason.name === "NotAllowedError");
  }

  /** Choose the number of columns that makes the videos largest. */
  #arrange() {
    const grid = find(this.#root, "[data-tiles]");
    const count = grid.querySelectorAll("figure:not(.is-screen)").length;
    /** @param {number} columns */
    const widthWith = (columns) => Math.min(grid.clientWidth / columns, ((16 / 9) * grid.clientHeight) / Math.ceil(count / columns));
    const choices = Array.from({ length: count }, (_, index) => index + 1);
    const best = choices.reduce((one, other) => (widthWith(other) > widthWith(one) ? other : one), 1);
    grid.style.setProperty("--columns", find(grid, ".is-screen") ? count : best);
  }
}
