// The window of a call, with fake devices and connections. The other people are only requests to the server.

import assert from "node:assert/strict";
import { test } from "node:test";

import { eventually, signUp } from "./browser.js";

/** Open a call's window in a browser whose devices fail with `errors`. Return it, and the tracks that it has opened. */
async function openWindow(user, errors = {}) {
  const { url } = await user.api("POST", "call-rooms");
  const tab = await user.open(new URL(url).pathname);
  const { window } = tab;
  const tracks = [];
  async function getUserMedia(wanted) {
    const [kind] = Object.keys(wanted);
    if (errors[kind]) {
      throw new DOMException("", errors[kind]);
    }
    const stop = () => (track.readyState = "ended");
    const track = Object.assign(new EventTarget(), { kind, readyState: "live", stop, getSettings: () => ({}) });
    tracks.push(track);
    return { getTracks: () => [track] };
  }
  window.navigator.mediaDevices = Object.assign(new EventTarget(), { getUserMedia, enumerateDevices: async () => [] });
  window.MediaStream = class {
    constructor(own) {
      this.getTracks = () => own;
    }
  };
  window.RTCPeerConnection = class extends EventTarget {
    addTransceiver() {}
    setLocalDescription() {}
    getTransceivers = () => [];
    close() {}
  };
  // The page's own instance of the script has given up, because jsdom has no devices.
  const root = tab.document.querySelector("[data-call]");
  await tab.says("Browsers allow calls only over HTTPS.");
  root.dataset.stage = "preview";
  await tab.import("js/calls/main.js?again");
  return { tab, tracks };
}

function joinWithoutWindow(tab, number) {
  const headers = { "content-type": "application/json", "x-csrf-token": tab.document.querySelector("meta[name=csrf]").content };
  const body = JSON.stringify({ secret: String(number).repeat(16) });
  const post = (route) => tab.user.request(`${tab.path}/${route}`, { method: "POST", headers, body });
  return post("sync").then(() => () => post("leave"));
}

test("the seventh person turns the camera off, and it can return when somebody leaves", async (t) => {
  const { tab, tracks } = await openWindow(await signUp(t), { audio: "NotFoundError" });
  await tab.find(".is-own.has-video");
  await tab.click("Join with video");
  for (const number of [2, 3, 4, 5, 6]) {
    await joinWithoutWindow(tab, number);
  }
  await tab.says("6 people");
  const button = await tab.find("[data-do=video]");
  assert.deepEqual([tracks[0].readyState, button.disabled], ["live", false]);

  const leave = await joinWithoutWindow(tab, 7);
  await tab.says("Cameras are off in calls of more than 6 people.");
  await eventually(() => assert.deepEqual([tracks[0].readyState, button.disabled], ["ended", true]));

  await leave();
  await eventually(() => assert.equal(button.disabled, false));
});

test("the test of the connection names the devices that fail, and a missing relay", async (t) => {
  const { tab } = await openWindow(await signUp(t), { audio: "NotAllowedError", video: "NotReadableError" });
  await tab.click("Test my connection");
  await tab.shows("[data-test] li", [
    "Your browser blocks the microphone. Allow it with the icon beside the page’s URL.",
    "The camera does not start. Another app may be using it.",
    "This server has no relay, so calls work only within one network.",
  ]);
});

test("a connection whose sound stops arriving is replaced, although the browser still calls it connected", async (t) => {
  const { tab } = await openWindow(await signUp(t), { audio: "NotFoundError" });
  const connections = [];
  let packetsReceived = 0;
  let interruptions = 0;
  tab.window.RTCPeerConnection = class extends tab.window.RTCPeerConnection {
    number = connections.push(this);
    getReceivers = () => [{ getStats: async () => new Map([["", { type: "inbound-rtp", packetsReceived }]]) }];
  };
  const { Link } = await tab.import("js/calls/link.js");
  const link = new Link(true, { relays: () => [], tracks() {}, receivers: () => 1, changed() {}, interrupted: () => (interruptions += 1) });
  t.after(() => link.close());
  tab.freeze(1000);
  await eventually(() => assert.equal(connections.length, 1));
  connections[0].connectionState = "connected";
  connections[0].dispatchEvent(new Event("connectionstatechange"));
  async function receiveEachSecond(...counts) {
    for (const count of counts) {
      packetsReceived += count;
      await tab.skip(1000);
      await eventually(() => assert.ok(tab.isWaiting(1000)));
    }
  }

  // Somebody without a microphone sends nothing, and a short gap is no reason either.
  await receiveEachSecond(0, 0, 0, 0, 50, 0, 0, 50, 0, 0);
  assert.equal(interruptions, 0);
  await receiveEachSecond(0, 0, 0);
  assert.equal(interruptions, 1);
  await eventually(() => assert.equal(connections.length, 2));
});

for (const side of ["local", "remote"]) {
  test(`a connection with a ${side} relay is replaced before the credentials expire`, async (t) => {
    const { tab } = await openWindow(await signUp(t), { audio: "NotFoundError" });
    const connections = [];
    const pair = { selected: true, localCandidateId: "local", remoteCandidateId: "remote" };
    tab.window.RTCPeerConnection = class extends tab.window.RTCPeerConnection {
      number = connections.push(this);
      getReceivers = () => [];
      getStats = async () => new Map([["pair", pair], [side, { candidateType: "relay" }]]);
    };
    const { Link } = await tab.import("js/calls/link.js");
    tab.window.performance.now = () => 0;
    const link = new Link(true, { relays: () => [], tracks() {}, receivers: () => 1, changed() {}, interrupted() {} });
    t.after(() => link.close());
    await eventually(() => assert.equal(connections.length, 1));
    tab.window.performance.now = () => 300_000;
    connections[0].connectionState = "connected";
    connections[0].dispatchEvent(new Event("connectionstatechange"));
    await eventually(() => assert.equal(connections.length, 2));
  });
}
