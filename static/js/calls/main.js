// The window of a call (web/calls/templates/call.html): the preview, the lobby and the call itself.

import { postJson } from "../core/http.js";
import { tr, trn } from "../core/i18n.js";
import { testConnection } from "./connection-test.js";
import { describeFailure, Devices } from "./devices.js";
import { KINDS } from "./link.js";
import { Mesh } from "./mesh.js";
import { RING_MS } from "./ringing.js";
import { CallServer } from "./server.js";
import { Setup } from "./setup.js";
import { Tiles } from "./tiles.js";

const root = /** @type {HTMLElement} */ (document.querySelector("[data-call]"));
/** @param {string} selector @returns {any} */
const find = (selector) => root.querySelector(selector);
const form = find("[data-setup]");
const MAX_WITH_VIDEO = Number(root.dataset.maxWithVideo);

/** @param {string} text @param {"" | "meeting" | "test"} offer the button beside it */
function showProblem(text, offer = "") {
  find("[data-problem]").hidden = !text;
  find("[data-problem] span").textContent = text;
  find("[data-do=meeting]")?.toggleAttribute("hidden", offer !== "meeting");
  find("[data-problem] [data-do=test]").hidden = offer !== "test";
}

function runCall() {
  const server = new CallServer(root.dataset.call ?? "");
  const devices = new Devices(devicesChanged);
  const mesh = new Mesh(server, () => devices.tracks, render);
  const tiles = new Tiles(root, devices, (peer, admits) => server.decide(peer, admits).catch((error) => showProblem(error.message)));
  const setup = new Setup(form, devices, (kind) => (kind ? devices.tracks[kind] && use(kind, devices.start(kind)) : tiles.play()));
  let isServerLost = false;
  /** Only a conversation of two rings. @type {"calling" | "unanswered" | "over"} */
  let ring = "rings" in root.dataset ? "calling" : "over";
  let hasLinkProblem = false;
  /** @type {Map<string, string>} */
  const deviceProblems = new Map();

  /** Wait for a device, and tell why it does not start. @param {import("./link.js").Kind} kind @param {Promise<void>} starting */
  async function use(kind, starting) {
    try {
      await starting;
      if (!deviceProblems.delete(kind)) {
        return;
      }
    } catch (error) {
      // Not sharing a screen is the user's choice.
      if (kind === "screen") {
        return;
      }
      deviceProblems.set(kind, describeFailure(kind, /** @type {Error} */ (error)));
    }
    showProblem([...deviceProblems.values()].join(" "));
  }

  function devicesChanged() {
    mesh.updateTracks();
    server.refresh();
    setup.update();
    render();
  }

  /** @param {import("./mesh.js").Member} member @returns {import("./tiles.js").Tile[]} */
  function tilesOf({ peer: { id, label, media, is_visitor: isVisitor }, link }) {
    const { audio, video, screen } = link.tracks;
    const waiting = link.hasFailed ? tr("Cannot connect") : tr("Connecting…");
    const note = link.isConnected ? "" : waiting;
    /** @type {import("./tiles.js").Tile} */
    const person = { key: id, label, kind: "other", audio, video: media.video ? video : null, isMuted: !media.audio, isVisitor, note };
    return media.screen && screen ? [person, { key: `${id}/screen`, label, kind: "screen", video: screen }] : [person];
  }

  function stateText() {
    const others = mesh.members.length;
    if (root.dataset.stage === "waiting") {
      return isServerLost ? tr("The server cannot be reached.") : tr("Somebody in the call has to let you in.");
    }
    if (root.dataset.stage !== "call") {
      return "";
    }
    const aloneTexts = { calling: tr("Calling…"), unanswered: tr("No answer."), over: tr("Nobody else is here.") };
    const people = others ? trn("{count} person", "{count} people", others + 1) : aloneTexts[ring];
    return isServerLost ? tr("The server cannot be reached. The call continues, but nobody can join.") : people;
  }

  function render() {
    const { media, tracks } = devices;
    const own = { key: "own", label: tr("You"), video: tracks.video, isMuted: !media.audio, note: media.screen ? tr("Sharing your screen") : "" };
    tiles.show([{ ...own, kind: "own" }, ...mesh.members.flatMap(tilesOf)]);
    for (const kind of KINDS) {
      find(`[data-do=${kind}]`).ariaPressed = String(media[kind]);
    }
    find("[data-state]").textContent = stateText();
    const hasFailed = mesh.members.some(({ link }) => link.hasFailed);
    if (hasFailed !== hasLinkProblem) {
      hasLinkProblem = hasFailed;
      const reason = mesh.relays.length
        ? tr("The call cannot connect. A firewall may block it.")
        : tr("The call cannot connect. This server has no relay, so calls work only within one network.");
      showProblem(hasFailed ? reason : "", "test");
    }
  }

  /** Turn the camera off if the call has too many people for video, and return whether it has. */
  function limitVideo() {
    const isLarge = mesh.members.length >= MAX_WITH_VIDEO;
    if (isLarge && devices.tracks.video) {
      devices.stop("video");
      showProblem(tr("Cameras are off in calls of more than {count} people.", { count: MAX_WITH_VIDEO }), "meeting");
    }
    return isLarge;
  }

  /** @param {import("./server.js").View} view */
  function showView(view) {
    isServerLost = false;
    root.dataset.stage = view.is_waiting ? "waiting" : "call";
    mesh.update(view);
    if (mesh.members.length) {
      ring = "over";
    }
    find("[data-do=video]").disabled = limitVideo();
    tiles.showLobby(view.peers.filter((peer) => peer.is_waiting));
    render();
  }

  function endRing() {
    if (ring === "calling") {
      ring = "unanswered";
      render();
    }
  }

  function showOutage() {
    isServerLost = true;
    mesh.noteOutage();
    render();
  }

  function end() {
    root.dataset.stage = "ended";
    server.leave();
    mesh.close();
    tiles.showLobby([]);
    KINDS.forEach((kind) => devices.stop(kind));
  }

  /** @param {SubmitEvent} event */
  async function join(event) {
    event.preventDefault();
    if (root.dataset.stage !== "preview") {
      return;
    }
    if (/** @type {HTMLButtonElement} */ (event.submitter).value !== "video") {
      devices.stop("video");
    }
    root.dataset.stage = "isUser" in root.dataset ? "call" : "waiting";
    find("[data-do=audio]").focus();
    setTimeout(endRing, RING_MS);
    setup.update();
    try {
      await server.stay(() => ({ media: devices.media, name: form.elements.name?.value ?? "" }), showView, showOutage);
    } catch (error) {
      const { message, status } = /** @type {any} */ (error);
      end();
      showProblem(message, status === 409 ? "meeting" : "");
    }
  }

  /** @type {Record<string, () => unknown>} */
  const actions = {
    ...Object.fromEntries(KINDS.map((kind) => [kind, () => use(kind, devices.toggle(kind))])),
    tone: () => devices.playTone(),
    play: () => tiles.play(),
    test: () => testConnection(find("[data-test]"), devices, async () => (root.dataset.stage === "call" ? mesh.relays : server.relays())),
    "close-test"() {
      find("[data-test]").hidden = true;
    },
    devices() {
      form.classList.toggle("is-open");
      setup.update();
      render();
    },
    async meeting() {
      const { url } = await postJson("/meetings/room");
      Object.assign(find("[data-meeting]"), { href: url, textContent: url, hidden: false });
    },
    leave() {
      end();
      showProblem("");
      if (globalThis.opener) {
        close();
      }
    },
  };
  root.addEventListener("click", ({ target }) => {
    const name = /** @type {HTMLElement | null} */ (/** @type {Element} */ (target).closest("[data-do]"))?.dataset.do;
    actions[name ?? ""]?.();
  });
  form.addEventListener("submit", join);
  // Until now, they would have reloaded the page.
  for (const button of form.elements.with) {
    button.disabled = false;
  }
  addEventListener("online", () => server.refresh());
  addEventListener("pagehide", () => root.dataset.stage === "preview" || end());
  addEventListener("beforeunload", (event) => mesh.members.length && event.preventDefault());
  find("[data-do=screen]").hidden = !navigator.mediaDevices.getDisplayMedia;
  use("audio", devices.start("audio"));
  use("video", devices.start("video"));
}

if (navigator.mediaDevices) {
  runCall();
} else {
  root.dataset.stage = "ended";
  showProblem(tr("Browsers allow calls only over HTTPS. Ask your administrator to set it up."));
}
