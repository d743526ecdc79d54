// The real Yjs, for test_updates.py. It calls the function that its argument names with each item of the JSON list in its input.

import { Buffer } from "node:buffer";
import process from "node:process";
import { json } from "node:stream/consumers";
import * as prng from "lib0/prng";
import * as Y from "yjs";

const toHex = (bytes) => Buffer.from(bytes).toString("hex");

/** Return the text after some updates. */
function apply(updates) {
  const doc = new Y.Doc();
  const text = doc.getText("text");
  updates.forEach((each) => Y.applyUpdate(doc, Buffer.from(each, "hex")));
  return text.toString();
}

function change(random, text) {
  const characters = [...text.toString()];
  const start = prng.int32(random, 0, characters.length);
  const at = characters.slice(0, start).join("").length;
  text.delete(at, characters.slice(start, start + prng.oneOf(random, [0, 0, 1, 4])).join("").length);
  text.insert(at, prng.oneOf(random, ["", "a", "é", "😀", "👩‍👧 x", "日本\n", "\ufeff", "some words"]));
}

/** Let three editors type, join and repeat updates, and lag behind. Return what they have sent, and their text. */
function edit({ seed, state }) {
  const random = prng.create(seed);
  const log = [Buffer.from(state, "hex")];
  const editors = [1, 2, 3].map(() => {
    const editor = { doc: new Y.Doc(), unsent: [], position: 0 };
    editor.doc.clientID = prng.uint32(random, 10_000, 2 ** 32 - 1);
    editor.doc.on("update", (update, origin) => origin === log || editor.unsent.push(update));
    return editor;
  });
  const type = ({ doc }) => change(random, doc.getText("text"));
  const typeTwice = (editor) => editor.doc.transact(() => [editor, editor].forEach(type));
  const sendUnconfirmed = ({ unsent }) => unsent.length && log.push(Y.mergeUpdates(unsent));
  const send = ({ unsent }) => sendUnconfirmed({ unsent: unsent.splice(0) });
  const receive = (editor) => {
    log.slice(editor.position).forEach((each) => Y.applyUpdate(editor.doc, each, log));
    editor.position = log.length;
  };
  editors.forEach(receive);
  for (let step = 0; step < 80; step++) {
    prng.oneOf(random, [type, type, typeTwice, sendUnconfirmed, send, receive])(prng.oneOf(random, editors));
  }
  editors.forEach(send);
  editors.forEach(receive);
  return { updates: log.slice(1).map(toHex), text: editors[0].doc.getText("text").toString() };
}

process.stdout.write(JSON.stringify((await json(process.stdin)).map({ apply, edit }[process.argv[2]])));
