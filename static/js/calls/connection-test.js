// "Test my connection": tries the devices, and sends data through each port of the relay, as a call would.

import { tr } from "../core/i18n.js";
import { describeFailure } from "./devices.js";

const PATIENCE_MS = 8000;
// RFC 7064 and 7065
const RELAY_URL = /^(?<scheme>\w+):(?<host>.+):(?<port>\d+)(?:\?transport=(?<transport>\w+))?$/;

/** @typedef {{ text: string, isProblem: boolean }} Finding */
/** @typedef {{ works: boolean, url: string }} Trial */

const good = (/** @type {string} */ text) => ({ text, isProblem: false });
const bad = (/** @type {string} */ text) => ({ text, isProblem: true });

/**
 * Return whether `start` reports a success in time.
 * @param {RTCPeerConnection[]} connections are closed afterwards @param {(succeed: () => void) => Promise<void>} start
 */
async function succeeds(connections, start) {
  const { promise, resolve } = Promise.withResolvers();
  const timer = setTimeout(resolve, PATIENCE_MS, false);
  start(() => resolve(true)).catch(() => resolve(false));
  const result = await promise;
  clearTimeout(timer);
  connections.forEach((each) => each.close());
  return Boolean(result);
}

/** Return whether data gets from this browser to the relay, and back. @param {RTCIceServer} server */
function relaysData(server) {
  const [one, other] = [0, 1].map(() => new RTCPeerConnection({ iceServers: [server], iceTransportPolicy: "relay" }));
  return succeeds([one, other], async (succeed) => {
    for (const [from, to] of [[one, other], [other, one]]) {
      from.addEventListener("icecandidate", ({ candidate }) => candidate && to.addIceCandidate(candidate).catch(() => {}));
    }
    one.createDataChannel("test");
    other.addEventListener("datachannel", succeed);
    await one.setLocalDescription();
    await other.setRemoteDescription(/** @type {RTCSessionDescription} */ (one.localDescription));
    await other.setLocalDescription();
    await one.setRemoteDescription(/** @type {RTCSessionDescription} */ (other.localDescription));
  });
}

/** @param {RTCIceServer[]} servers @returns {Promise<Trial[]>} */
function tryPorts(servers) {
  const trials = servers.flatMap((server) => {
    const urls = [server.urls].flat().filter((url) => url.startsWith("turn"));
    return urls.map(async (url) => ({ url, works: await relaysData({ ...server, urls: url }) }));
  });
  return Promise.all(trials);
}

/** @param {Trial} trial */
function describePort({ url, works }) {
  const { scheme, host, port, transport } = RELAY_URL.exec(url)?.groups ?? {};
  const values = { protocol: scheme === "turns" ? "HTTPS" : transport.toUpperCase(), port, host };
  return works
    ? good(tr("{protocol} port {port} of {host} is open for calls.", values))
    : bad(tr("{protocol} port {port} of {host} is blocked for calls.", values));
}

/** @param {Trial[]} trials */
function conclude(trials) {
  const working = trials.filter((trial) => trial.works);
  if (!trials.length) {
    return bad(tr("This server has no relay, so calls work only within one network."));
  }
  if (!working.length) {
    return bad(tr("Calls may work only within your own network. Try another network, or show this result to your administrator."));
  }
  const hasUdp = working.some(({ url }) => url.endsWith("=udp"));
  return good(hasUdp ? tr("Your network is ready for calls.") : tr("Calls work, but without UDP they can stutter."));
}

/** @param {() => Promise<RTCIceServer[] | null>} relays @returns {Promise<Finding[]>} */
async function testNetwork(relays) {
  if (!globalThis.RTCPeerConnection) {
    return [bad(tr("Your browser or one of its extensions has turned calls (WebRTC) off."))];
  }
  try {
    const servers = await relays();
    if (!servers) {
      return [good(tr("You can test your network after somebody has let you in."))];
    }
    const trials = await tryPorts(servers);
    return [...trials.map(describePort), conclude(trials)];
  } catch (error) {
    return [bad(/** @type {Error} */ (error).message)];
  }
}

/** @param {import("./devices.js").Devices} devices @param {"audio" | "video"} kind */
async function testDevice(devices, kind) {
  try {
    await devices.check(kind);
    return good(kind === "audio" ? tr("The microphone works.") : tr("The camera works."));
  } catch (error) {
    return bad(describeFailure(kind, /** @type {Error} */ (error)));
  }
}

/**
 * Run the test, and show its findings in `panel`.
 * @param {HTMLElement} panel @param {import("./devices.js").Devices} devices
 * @param {() => Promise<RTCIceServer[] | null>} relays returns null for a visitor who may not use them yet
 */
export async function testConnection(panel, devices, relays) {
  const list = /** @type {HTMLElement} */ (panel.querySelector("ul"));
  /** @param {Finding} finding */
  const item = ({ text, isProblem }) => Object.assign(document.createElement("li"), { textContent: text, className: isProblem ? "is-problem" : "" });
  panel.hidden = false;
  if (panel.ariaBusy === "true") {
    return;
  }
  panel.ariaBusy = "true";
  list.replaceChildren(item(good(tr("Testing your devices and your network…"))));
  const findings = await Promise.all([testDevice(devices, "audio"), testDevice(devices, "video"), testNetwork(relays)]);
  list.replaceChildren(...findings.flat().map(item));
  panel.ariaBusy = "false";
}
