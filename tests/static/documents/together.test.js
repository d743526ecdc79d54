// Writing a document together: lost connections, comments and the history.

import assert from "node:assert/strict";
import { test } from "node:test";
import { User, eventually, signUp, textOf } from "../browser.js";
import { openEditor, withEditor } from "./editor-tab.js";

const PLAN = "# Plan 😀\n\nWe meet on Monday in the lab.\n\nBring the **samples** and a pen.\n";
const COMMENTS = "#comments";

const share = (owner, { user }, canEdit) => owner.user.api("POST", "shares", { path: "/Plan.md", recipient: user.name, can_edit: canEdit });
const hasFile = ({ user }, text) => eventually(async () => assert.equal(await user.call("GET", "/dav/Plan.md"), text));
const haveText = (text, ...tabs) => Promise.all(tabs.map((tab) => tab.hasText(text)));
const haveHighlights = (texts, ...tabs) => Promise.all(tabs.map((tab) => tab.shows("mark.commented", texts)));

/** Return the editors of new users. The first owns the file, and all can edit it. */
async function openTogether(t, text, ...names) {
  const users = [];
  for (const name of names) {
    users.push(await signUp(t, name));
  }
  await users[0].call("PUT", "/dav/Plan.md", text);
  for (const user of users.slice(1)) {
    await share({ user: users[0] }, { user }, true);
  }
  return Promise.all(users.map((user) => openEditor(user)));
}

async function typeAt(tab, key, text) {
  tab.view.focus();
  await tab.write(`{${key}}${text}`);
}

async function whileOffline(tab, action) {
  tab.user.setOnline(false);
  await tab.hasState("offline");
  await action();
  tab.user.setOnline(true);
}

async function reload(tab) {
  await tab.reload();
  await withEditor(tab);
}

async function comment(tab, quote, text) {
  await tab.control(/^Comments/);
  tab.select(quote);
  await tab.write(`{Control+Alt+m}${text}{Control+Enter}`);
  await tab.shows(`${COMMENTS} textarea`, []);
}

/** Ask for a new generation, as an editor does whose text differs from that of the server. */
async function renew({ shared, window, document }) {
  const { generation } = shared;
  const socket = new window.WebSocket(`ws://${window.location.host}/file/document/${document.querySelector("[data-document]").dataset.document}/socket`);
  socket.onopen = () => socket.send('{"type": "hello", "tab": ""}');
  socket.onmessage = () => socket.send('{"type": "differs"}');
  await eventually(() => assert.notEqual(shared.generation, generation));
  socket.close();
}

test("the text of a tab that was closed offline arrives once", async (t) => {
  const [ann, bob] = await openTogether(t, "one\ntwo\n", "olga", "omar");
  await whileOffline(bob, async () => {
    await typeAt(bob, "Control+End", "three");
    await typeAt(ann, "Control+Home", "zero ");
    bob.close();
  });
  await haveText("zero one\ntwo\nthree", ann, ...(await Promise.all([openEditor(bob.user), openEditor(bob.user)])));
});

test("the unsent text of a guest outlasts the login page", async (t) => {
  const [ann] = await openTogether(t, "one\n", "gudrun");
  const path = `/s/${(await ann.user.api("POST", "links", { path: "/Plan.md", can_edit: true })).id}?edit=1`;
  const guest = await withEditor(await new User(t).open(path));
  await guest.hasState("saved");
  await whileOffline(guest, async () => {
    await typeAt(guest, "Control+End", "two");
    guest.close();
  });
  const tab = await guest.user.open("/login");
  assert.notEqual(tab.window.localStorage.length, 0);
  await tab.goto(path);
  await haveText("one\ntwo", ann, await withEditor(tab));
});

test("an open editor keeps nothing after a logout", async (t) => {
  const [ann] = await openTogether(t, "secret\n", "lotte");
  await whileOffline(ann, async () => {
    ann.user.storage.clear(); // as the login page does in another tab
    await typeAt(ann, "Control+End", "x");
    assert.doesNotMatch(JSON.stringify([...ann.user.storage]), /document:/);
  });
  await hasFile(ann, "secret\nx");
});

test("offline typing, the cursor and Undo outlast a renewal for a differing checksum", { skip: Boolean(process.env.PENNCLOUD_FIRST_TIER) }, async (t) => {
  const [ann, bob] = await openTogether(t, "one\ntwo\n", "rena", "reto");
  await whileOffline(bob, async () => {
    await typeAt(bob, "Control+End", "3");
    // A deletion with this origin is not sent, so only the checksum can reveal it.
    const { shared, shared: { generation } } = ann;
    shared.text.doc.transact(() => shared.text.delete(4, 4), shared);
    await typeAt(ann, "Control+Home", "zero ");
    await eventually(() => assert.notEqual(shared.generation, generation));
    assert.equal(shared.text.toString(), "zero one\ntwo\n");
  });
  await haveText("zero one\ntwo\n3", ann, bob);
  await bob.write("{Control+z}4");
  await haveText("zero one\ntwo\n4", ann, bob);
});

test("refused text is given back", async (t) => {
  const [ann, bob] = await openTogether(t, "one\n", "gina", "gert");
  await whileOffline(bob, async () => {
    await typeAt(bob, "Control+End", "mine");
    await share(ann, bob, false);
  });
  await bob.click("Download your text");
  assert.deepEqual(await Promise.all(bob.downloads.map(async (url) => (await fetch(url)).text())), ["one\nmine"]);
  await haveText("one\n", ann, bob);
});

test("the texts of a forgotten generation each become a copy", async (t) => {
  const [ann] = await openTogether(t, "one\n", "cora");
  const key = `document:cora:${(await ann.find("[data-document]")).dataset.document}`;
  for (const name of ["first", "second"]) {
    ann.user.storage.set(`${key}:${name}`, '{"generation": "old", "updates": ["AAA="]}').set(`text:${key}:${name}`, name);
  }
  await ann.reload();
  const texts = [];
  while (texts.length < 2) {
    const { href } = await ann.control(/^Open the copy/);
    texts.push((await ann.user.api("GET", `text?path=/${href.split("name=")[1]}`)).text);
    await ann.click("Dismiss");
  }
  assert.deepEqual(texts.sort(), ["first", "second"]);
});

test("text that a file cannot have is kept out", async (t) => {
  const [ann] = await openTogether(t, "😀", "kurt");
  ann.view.dispatch({ changes: { from: 1, insert: "a\0" } });
  await hasFile(ann, "\ufffda\ufffd\ufffd");
  ann.view.dispatch({ changes: { from: 0, insert: "é".repeat(5e5) } });
  await ann.says("A document can be up to");
  assert.equal(ann.source().length, 4);
});

test("thousands of replacements and a long paste are divided", async (t) => {
  const [ann] = await openTogether(t, "a b\n".repeat(3000), "tess");
  ann.view.dispatch({ changes: Array.from({ length: 3000 }, (_, i) => ({ from: 4 * i, to: 4 * i + 1, insert: "xy" })) });
  await ann.hasState("saved");
  await hasFile(ann, "xy b\n".repeat(3000));
  // Few lines, because without a layout the editor draws them all.
  const pasted = `${"a long 😀 ".repeat(99)}a long 😀\n`.repeat(120);
  const sizes = [];
  ann.shared.text.doc.on("update", (update) => sizes.push(update.length));
  ann.view.dispatch({ changes: [{ from: 0, insert: pasted }, { from: 2, to: 15000 }] });
  assert.ok(sizes.length && Math.max(...sizes) < 100_000, String(sizes));
  await hasFile(ann, `${pasted}xy`);
});

test("a discussion from the mention to its deletion", async (t) => {
  const [ann, bob] = await openTogether(t, PLAN, "quinta", "quorin");
  const field = `${COMMENTS} textarea`;
  await ann.control(/^Comments/);
  ann.select("Monday");
  await ann.write("{Control+Alt+m}Is <b> fine, @quor");
  await ann.find("[role=option]", "quorin");
  await ann.press("Enter");
  await ann.hasValue(field, "Is <b> fine, @quorin ");
  await ann.click("Comment", COMMENTS);
  await ann.shows(field, []);
  await haveHighlights(["Monday"], bob);

  await bob.goto("/notifications");
  await bob.click(/quinta mentioned you/);
  await bob.hasFocus(`${COMMENTS} article`);
  await bob.write("«Reply»Tues");
  await ann.click("Edit", COMMENTS);
  await ann.hasValue(field, "Is <b> fine, @quorin");
  await ann.fill(await ann.find(field), "Which day, @quorin");
  await ann.find("[role=option]", "quorin");
  await ann.click("Save", COMMENTS);
  await bob.find(COMMENTS, "Which day");
  await bob.write("day");
  await whileOffline(bob, async () => {
    await bob.click("Reply", `${COMMENTS} form`);
    await bob.find(COMMENTS, "cannot be reached");
  });
  await bob.reload();
  await bob.hasValue(field, "Tuesday");
  await bob.click("Reply", `${COMMENTS} form`);
  await ann.find(COMMENTS, "Tuesday");

  await ann.click("Resolve");
  await haveHighlights([], ann);
  await bob.click(await bob.find(`${COMMENTS} summary`));
  await bob.click("Reopen");
  await haveHighlights(["Monday"], ann, bob);
  await bob.write("«Reply»Late");
  await ann.click("Delete", COMMENTS);
  await bob.says("This thread has been deleted");
  await bob.hasValue(field, "Late");
});

test("comments follow their text", async (t) => {
  const [ann, bob] = await openTogether(t, PLAN, "fenna", "folke");
  await comment(ann, "Monday", "When?");
  await comment(ann, "the", "Which?");
  ann.select("the");
  await ann.press("Delete");
  await haveHighlights(["Monday"], ann, bob);
  await reload(bob);
  await bob.says("This text has been deleted");
  await ann.press("Control+z");
  await haveHighlights(["Monday", "the"], ann, bob);

  ann.select("in the lab");
  await ann.press("Control+b");
  await bob.hasText(PLAN.replace("in the lab", "**in the lab**"));
  await haveHighlights(["Monday", "the"], ann, bob);

  ann.select("Monday");
  await ann.write("{Control+x}{Control+End}{Control+v}");
  await haveHighlights(["the", "Monday"], ann, bob);
  // Only a new anchor finds the passage after this.
  ann.select("ond");
  await ann.write("😀");
  await ann.hasState("saved");
  await renew(ann);
  await reload(bob);
  await haveHighlights(["the", "M😀ay"], ann, bob);
});

test("a comment returns with a restored text", async (t) => {
  const [ann, bob] = await openTogether(t, PLAN, "rieke", "rasmus");
  await comment(ann, "Monday", "When?");
  await haveHighlights(["Monday"], ann, bob);
  await typeAt(ann, "Control+a", "y");
  await haveHighlights([], ann, bob);
  await ann.click("History");
  await ann.click(/Initial revision/);
  await ann.shows("[aria-label=Changes]", [/^(?!.*rieke)/]);
  await ann.click("Restore");
  await haveText(PLAN, ann, bob);
  await haveHighlights(["Monday"], ann, bob);
});

test("changes have authors, and a restore can be undone", async (t) => {
  const text = `\n# Plan 😀 <b>\n${Array.from({ length: 30 }, (_, number) => `Step ${number} of the plan\n`).join("")}`;
  const changed = `Hi${text.replace("😀", "😁")}Done`;
  const [ada, ben] = await openTogether(t, text, "hilda", "hauke");
  const middle = () => ada.source().indexOf("Step 15");
  ada.view.dispatch({ changes: { from: 8, to: 10, insert: "😁" } });
  await typeAt(ada, "Control+Home", "Hi");
  await typeAt(ben, "Control+End", "Done");
  await haveText(changed, ada, ben);
  ada.view.dispatch({ selection: { anchor: middle() } });
  await ben.click("History");
  await ben.shows("[title='Added by hauke']", ["Done"]);
  await ben.shows("[title='Deleted by hilda']", ["😀"]);
  await ben.says("Unchanged text");
  await ben.click("Restore");
  await ben.shows("dialog [role=status]", ["The document has this text already."]);
  for (const undo of [() => ben.click("Undo", "[data-notice]"), () => typeAt(ben, "Control+z", "")]) {
    await ben.click(/Initial revision/);
    await ben.click("Restore");
    await haveText(text, ada, ben);
    await hasFile(ada, text);
    assert.equal(ada.view.state.selection.main.head, middle());
    await undo();
    await haveText(changed, ada, ben);
    await ben.hasState("saved");
    await ben.click("History");
  }
  await eventually(() => assert.equal(ben.all("dialog button").filter((each) => textOf(each).includes("Restored a previous revision")).length, 2));
});

test("a reader sees a change from outside, and cannot restore", async (t) => {
  const [ada, ben] = await openTogether(t, "old", "hedda", "henry");
  await share(ada, ben, false);
  await ada.user.call("PUT", "/dav/Plan.md", "new");
  await ben.hasText("new");
  await ben.says("You have read-only access to this file.");
  await ben.click("History");
  assert.match(textOf(await ben.control(/Changed outside/)), /hedda/);
  await ben.shows("dialog del", ["old"]);
  assert.ok(!ben.all("dialog button").map(textOf).includes("Restore"));
});

test("a person is mentioned by a choice or by the username, also ahead of the server", async (t) => {
  const [ann, bob] = await openTogether(t, "", "mona", "mentor");
  const { name } = bob.user;
  const hasSource = (text) => eventually(() => assert.equal(ann.source().replace(new RegExp(`\\[@${name}]\\(mailto:${name}@[^)]+\\)`, "g"), "M"), text));
  await typeAt(ann, "Control+End", "Ask @ment");
  await ann.find("#mention-options [aria-selected=true]", name);
  await ann.write("{Enter} now");
  await hasSource("Ask M now");
  await bob.shows(".cm-content .mention", [`@${name}`]);
  await eventually(async () => assert.match(await bob.user.request("/notifications"), /mentioned you in a document/));

  ann.setText("");
  const held = ann.hold(/people/);
  await ann.write(`\`@${name}\` a@${name} @ment (@${name}.) x`);
  await bob.hasText(ann.source());
  bob.view.dispatch({ changes: { from: 0, insert: "So " } });
  await eventually(() => assert.match(ann.source(), /^So /));
  held.release();
  await hasSource(`So \`@${name}\` a@${name} @ment (M.) x`);
  await ann.write("{Backspace}".repeat(5));
  await hasSource(`So \`@${name}\` a@${name} @ment (`);
});

test("the title has no ending, and renaming keeps that of the file", async (t) => {
  const [ann] = await openTogether(t, "one", "titus");
  await ann.user.call("PUT", "/dav/Taken.md", "two");
  await ann.shows("h1", ["Plan"]);
  await ann.click(await ann.find("h1 bdi"));
  await ann.fill("Name", "Taken.md");
  await ann.click("Rename", "dialog[open]");
  await ann.find("dialog[open] .problem", "Taken.md”");
  await ann.fill("Name", "Plan 1.2");
  await ann.click("Rename", "dialog[open]");
  await ann.shows("h1", ["Plan 1.2"]);
  assert.match(ann.document.title, /^Plan 1.2 · /);
  assert.equal(await ann.user.call("GET", "/dav/Plan 1.2.md"), "one");
});

test("a new status of the document does not set the same address again", async (t) => {
  const [ada, bob] = await openTogether(t, PLAN, "ada", "bob");
  await eventually(() => assert.match(bob.window.location.search, /^\?id=/));
  const replaceState = t.mock.method(bob.window.history, "replaceState");
  await share(ada, bob, false);
  await eventually(() => assert.ok(bob.document.querySelector("[data-rename]").hidden));
  assert.equal(replaceState.mock.callCount(), 0);
});
