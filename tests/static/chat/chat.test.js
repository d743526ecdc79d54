// Writing, changing and moving around in chat. Scrolling is in the journeys.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { administrator, eventually, origin, signUp, textOf } from "../browser.js";

const FIELD = ".message-writing textarea";
const TEXTS = ".message-column .message[data-id] .message-content";
const THREAD = ".side-panel .message[data-id] .message-content";
const UNDO_MS = 6000;

const say = (user, channel, text, more) => user.api("POST", `chat/channels/${channel}/messages`, { text, ...more });
const message = (tab, text) => tab.find(".message[data-id]", text);
const refusal = (status, error) => Response.json({ error }, { status });

/** Return tabs of new users in a channel with the name of the first. The others have written "joined". */
async function meet(t, ...names) {
  const tabs = [];
  for (const name of names) {
    const user = await signUp(t, name);
    await (tabs.length ? say(user, names[0], "joined") : user.api("POST", "chat/channels", { name }));
    tabs.push(await user.open(`/chat/c/${names[0]}`));
  }
  await Promise.all(tabs.map((tab) => tab.shows(TEXTS, names.slice(1).map(() => "joined"))));
  return tabs;
}

/** Return a tab with the first of new channels. Each has the message "in NAME". */
async function openChannels(t, ...names) {
  const user = await signUp(t);
  for (const name of names) {
    await user.api("POST", "chat/channels", { name });
    await say(user, name, `in ${name}`);
  }
  const tab = await user.open(`/chat/c/${names[0]}`);
  await tab.hasFocus(FIELD);
  return tab;
}

async function post(tab, text, within = ".message-column") {
  await tab.fill(await tab.find(`${within} ${FIELD}`), text);
  await tab.press("Enter");
}

async function choose(tab, text, action) {
  await tab.click((await message(tab, text)).querySelector(".message-content"));
  await tab.click("More actions");
  await tab.click(new RegExp(`^${action}`), "#message-menu");
}

async function pressOnLast(tab, key) {
  await tab.hasFocus(FIELD);
  tab.all(".message[data-id]").at(-1).focus();
  await tab.write(`{ArrowDown}{${key}}`);
}

const hasReaction = (tab, text, isOwn) => tab.find(`.message button[aria-pressed=${isOwn}]`, text);

test("each one sees at once what the other one writes and changes, also after a lost connection", async (t) => {
  const [carl, dora] = await meet(t, "carl", "dora");
  await post(carl, "The freezer is warn <b>&amp;amp;");
  await Promise.all([carl, dora].map((tab) => message(tab, "The freezer is warn <b>&amp;")));
  await carl.press("ArrowUp");
  await carl.hasValue("[aria-label='Edit message']", /freezer/);
  await carl.fill("Edit message", "The freezer is warm");
  await carl.press("Enter");
  await eventually(async () => assert.match(textOf(await message(dora, "is warm")), /\(edited\)/));
  await carl.hasFocus(FIELD);
  await dora.shows("[role=log] p", []);

  await pressOnLast(dora, "t");
  await post(dora, "Which one?", ".side-panel");
  await carl.click(/^1 reply/);
  await carl.shows(THREAD, ["The freezer is warm", "Which one?"]);
  await carl.go(-1);
  await carl.shows(".side-panel", []);
  await dora.press("Escape");

  // The first message is stored, but neither the response nor the second message gets through.
  const restore = carl.route(/\/messages$/, async ({ body }, send) => {
    await (body.includes("first") && send());
    throw new TypeError("Failed to fetch");
  });
  await post(carl, "first");
  await post(carl, "second");
  await carl.shows(".is-waiting:last-child", [/second.*Not sent yet|Not sent yet.*second/]);
  await message(dora, "first");
  await carl.reload();
  restore();
  await Promise.all([carl, dora].map((tab) => tab.shows(TEXTS, ["joined", "The freezer is warm", "first", "second"])));
  await carl.shows(".is-waiting", []);

  carl.freeze(UNDO_MS);
  await choose(carl, "first", "Delete");
  await carl.click("Undo");
  await choose(carl, "second", "Delete");
  await carl.reload();
  await Promise.all([carl, dora].map((tab) => tab.shows(TEXTS, ["joined", "The freezer is warm", "first"])));
  await dora.shows("[role=log] p", ["carl: first"]);
});

test("another tab sends what a closed one has left", async (t) => {
  const [tab] = await meet(t, "jens");
  const other = await tab.user.open(tab.path);
  other.route(/\/messages$/, () => Promise.reject(new TypeError("Failed to fetch")));
  await post(other, "left behind");
  other.close();
  await tab.shows(TEXTS, ["left behind"]);
});

test("a page that is left while it sends the outbox does not report a lost connection", async (t) => {
  const [tab] = await meet(t, "jonas");
  const held = tab.hold(/\/messages$/);
  const reconnect = tab.route(/\/messages$/, () => (reconnect(), Promise.reject(new TypeError("Failed to fetch"))));
  await post(tab, "on its way");
  await eventually(() => assert.equal(held.count, 1));
  const outcomes = [];
  (await tab.import("js/offline/contact.js")).stayInContact((each) => outcomes.push(each));
  tab.window.dispatchEvent(new tab.window.Event("pagehide"));
  await nextTurn();
  assert.deepEqual(outcomes, []);
});

test("Enter chooses what was meant", async (t) => {
  const [tab] = await meet(t, "kasimir");
  await signUp(t, "lorenz");
  await signUp(t, "moritz");
  await tab.user.api("POST", "chat/channels", { name: "27-kasimir" });
  await say(tab.user, (await tab.user.api("POST", "chat/conversations", { people: ["lorenz", "moritz"] })).id, "hi");
  await tab.reload();
  await tab.write("issue #27");
  await tab.find("[role=option]", "27-kasimir");
  await tab.press("Enter");
  await tab.shows(TEXTS, ["issue #27"]);
  await tab.write("{Control+k}lorenz\n");
  await tab.shows("h1", [/^(?!.*moritz).*lorenz/]);
});

test("reactions, pins, the line of unread messages, and a refusal", async (t) => {
  const [emil, fritz] = await meet(t, "emil", "fritz");
  await post(emil, "Lunch?");
  await message(fritz, "Lunch?");
  await pressOnLast(fritz, "r");
  await fritz.write("pizza");
  await fritz.click(await fritz.find(":is(button, [role=option])", "🍕"));
  await emil.click(await hasReaction(emil, "🍕 1", false));
  await hasReaction(fritz, "🍕 2", true);

  await fritz.click(await fritz.find("[data-pins]"));
  await fritz.says("Nothing is pinned.");
  await choose(emil, "Lunch?", "Pin");
  await fritz.shows(".pins .message-content", ["Lunch?"]);

  await choose(fritz, "Lunch?", "Mark as unread");
  await fritz.find(".new-line + .message", "Lunch?");
  await fritz.reload();
  await fritz.find(".new-line + .message", "Lunch?");

  emil.route(/\/messages$/, () => refusal(429, "Too fast."));
  await post(emil, "precious");
  await emil.find("[role=alert]", "Too fast.");
  await emil.hasValue(FIELD, "precious");
});

test("drafts are not shown to another user of the same tab", async (t) => {
  const tab = await (await signUp(t)).open("/chat");
  await tab.fill(await tab.find(FIELD), "for my eyes");
  await tab.reload();
  await tab.hasValue(FIELD, "for my eyes");
  await tab.click(/^Account of/);
  await tab.write("«Log out»«Sign up»");
  for (const [name, value] of Object.entries({ name: "ines", password: "correct horse battery", again: "correct horse battery" })) {
    await tab.fill(await tab.find(`input[name=${name}]`), value);
  }
  await tab.press("Enter");
  await tab.says("Hello, ines");
  await tab.goto("/chat");
  await tab.hasValue(FIELD, "");
});

test("text goes to what was chosen, although that has not arrived", async (t) => {
  const tab = await openChannels(t, "nav-a", "nav-b");
  await tab.write("draft of a");
  let held = tab.hold(/\/chat\/c\/nav-b$/);
  await tab.write("{Alt+ArrowDown}for b\nhalf");
  await tab.shows("h1", ["nav-b"]);
  await tab.control(/^nav-a ?draft/, "#channels");
  held.release();
  await tab.shows(TEXTS, ["in nav-b", "for b"]);
  await tab.write(" done");
  await tab.hasValue(FIELD, "half done");
  assert.match(tab.document.title, /#nav-b/);

  held = tab.hold(/\/panel/);
  tab.hover(await message(tab, "in nav-b"));
  await tab.write("«Reply in thread»a reply\nand more");
  held.release();
  await tab.shows(THREAD, ["in nav-b", "a reply"]);
  await tab.press("Escape");
  await message(tab, "Draft reply");
  await tab.go(-1);
  await tab.hasValue(`.side-panel ${FIELD}`, "and more");

  // Only the server knows which conversation this is.
  await tab.write(`{Control+k}${tab.user.name}`);
  held = tab.hold(/\/chat\/with\//);
  await tab.click(await tab.find("[role=option]", tab.user.name));
  await tab.write("a note\nunsent");
  held.release();
  await tab.shows(TEXTS, ["a note"]);
  await tab.hasValue(FIELD, "unsent");

  held = tab.hold(/\/chat\/c\/nav-.$/);
  await tab.click(/^nav-b/, "#channels");
  await tab.click(/^nav-a/, "#channels");
  held.release();
  await tab.shows(TEXTS, ["in nav-a"]);
  await tab.hasValue(FIELD, "draft of a");
  await tab.hasFocus(FIELD);
  await tab.go(-1);
  await tab.shows(TEXTS, ["in nav-b", "for b"]);
  assert.equal(tab.loadCount, 1);
});

test("the arrow edits a message that is still being sent", async (t) => {
  const tab = await openChannels(t, "typos");
  // Enter comes before the message is stored, or after it.
  for (const [word, early, late] of [["one", "!\n", ""], ["two", "?", "!\n"]]) {
    const held = tab.hold(/\/messages$/);
    await tab.write(`${word}\n{ArrowUp}${early}`);
    held.release();
    await tab.shows(".is-waiting", []);
    await tab.write(late);
  }
  await tab.shows(".edited", ["(edited)", "(edited)"]);
  await tab.shows(TEXTS, ["in typos", "one!", "two?!"]);
  await tab.hasFocus(FIELD);
});

test("nothing written is lost when a place cannot be opened", async (t) => {
  const tab = await openChannels(t, "lost-a", "lost-b");
  let held = tab.hold(/\/attachments/);
  tab.chooseFiles(tab.document.querySelector(".composer input[type=file]"), new tab.window.File(["late"], "late.txt", { type: "text/plain" }));
  const restore = tab.route(/\/chat\/c\/lost-b$/, () => new Response("", { status: 503 }));
  await tab.click(/^lost-b/, "#channels");
  await tab.write("kept");
  await tab.control("Try again");
  restore();
  await tab.click("Try again");
  await tab.shows(TEXTS, ["in lost-b"]);
  await tab.hasValue(FIELD, "kept");
  held.release();
  await tab.click(/^lost-a ?draft/, "#channels");
  await tab.control("Remove late.txt");

  await post(tab, "See [this](/chat/c/lost-a?thread=00000000000000aa) and [that](/chat/c/gone)");
  held = tab.hold(/\/panel/);
  await tab.write("«this»too late");
  held.release();
  await tab.shows(".side-panel", []);
  await tab.hasValue(FIELD, "too late");
  await tab.click("that");
  await tab.find("h1, h2", "Channel not found");
  await tab.goto("/chat/c/lost-a");
  await tab.click(/late\.txt/, ".message");
  await tab.find("dialog", "late");
  await tab.go(-1);
  await tab.shows("dialog", []);
  await tab.hasValue(FIELD, "too late");
});

test("actions show at once and are taken back", async (t) => {
  const tab = await openChannels(t, "acts");
  tab.freeze(UNDO_MS);
  const held = tab.hold(/\/messages\/\w+/);
  await pressOnLast(tab, "p");
  await message(tab, "Pinned by you");
  await tab.press("z");
  await tab.shows(".message[data-id]", [/^(?!.*Pinned)/]);
  await tab.write("rpizza\n");
  await hasReaction(tab, "🍕 1", true);

  // The keys come before the text that they change.
  (await tab.find(FIELD)).focus();
  await tab.write("{ArrowUp}, **too**\n");
  held.release();
  await tab.shows(".message-text strong", ["too"]);
  await tab.reload();
  await tab.shows(TEXTS, ["in acts, too"]);
  await tab.shows(".message[data-id]", [/^(?!.*Pinned).*🍕 1/]);

  let refusals = 0;
  tab.route(/\/messages\/\w+/, ({ body }, send) => (body && ++refusals ? refusal(403, "Not now.") : send()));
  await tab.click(await hasReaction(tab, "🍕 1", true));
  await tab.find("[data-notice]", "Not now.");
  await hasReaction(tab, "🍕 1", true);
  await choose(tab, "in acts", "Edit");
  await tab.hasValue("[aria-label='Edit message']", /in acts/);
  await tab.fill("Edit message", "refused");
  await tab.press("Enter");
  await eventually(() => assert.equal(refusals, 2));
  await tab.hasValue("[aria-label='Edit message']", "refused");
  await tab.click("Cancel");
  await tab.shows(TEXTS, ["in acts, too"]);
  await post(tab, "by mistake");
  await message(tab, "by mistake");
  await pressOnLast(tab, "Delete");
  await tab.shows(TEXTS, ["in acts, too"]);
  await tab.press("z");
  await tab.shows(TEXTS, ["in acts, too", "by mistake"]);
});

test("a message is edited again, and a saved one gets a reminder, before the server responded", async (t) => {
  const tab = await openChannels(t, "twice");
  const saving = tab.hold(/\/saved$/);
  await pressOnLast(tab, "s");
  await choose(tab, "in twice", "Remind me");
  await tab.click(/^Tomorrow/);
  assert.equal(saving.count, 1);
  saving.release();
  await tab.shows(".saved-mark", ["Saved, with a reminder"]);

  await choose(tab, "in twice", "Edit");
  await tab.hasValue("[aria-label='Edit message']", "in twice");
  const pinning = tab.hold(/\/pin$/);
  await choose(tab, "in twice", "Pin");
  assert.equal(pinning.count, 1);
  await tab.fill("Edit message", "second");
  await tab.press("Enter");
  const count = tab.requests.length;
  await choose(tab, "second", "Edit");
  assert.deepEqual(tab.requests.slice(count).filter((url) => /\/messages\/\w+$/.test(url)), []);
  pinning.release();
  await tab.hasValue("[aria-label='Edit message']", "second");
});

test("keys and buttons format the text, and pasted links stay", async (t) => {
  const [tab] = await meet(t, "tamsin");
  for (const [key, word] of [["b", "very cold"], ["i", "ice"], ["Shift+X", "warm"], ["e", "-80"]]) {
    await tab.write(`{Control+${key}}${word}{Control+${key}} `);
  }
  await tab.write("manual");
  tab.focused.selectionStart -= "manual".length;
  await tab.write("{Control+k}https://example.org/m\n");
  await tab.shows(".message[data-id] .message-text :is(strong, em, s, del, code, a)", ["very cold", "ice", "warm", "-80", "manual"]);

  await tab.write("- one{Shift+Enter}- two {Control+a}«Bold»");
  await tab.hasValue(FIELD, "- **one**\n- **two** ");
  await tab.click("Bold");
  await tab.hasValue(FIELD, "- one\n- two ");

  await tab.fill(tab.focused, "");
  const html =
    '<style>p { color: red }</style><p style="margin: 0">The plan is in the ' +
    '<a href="https://example.org/a_(b)">plan</a>, not <a href="javascript:x">here</a>.';
  tab.paste({ plain: "The plan is in the plan, not here.", html });
  await tab.hasValue(FIELD, "The plan is in the [plan](https://example.org/a_%28b%29), not here.");
  await tab.fill(tab.focused, "minutes");
  await tab.press("Control+a");
  tab.paste({ plain: "https://example.org/" });
  await tab.hasValue(FIELD, "[minutes](https://example.org/)");
});

test("a button adds the link of a meeting, also to a message that is sent at once", async (t) => {
  await (await administrator(t)).post("/admin/settings/meetings", { meeting_service: "https://meet.example.org" });
  const [tab] = await meet(t, "tristan");
  await tab.write("Join:«Add a meeting link»");
  await tab.hasValue(FIELD, /^Join: https:\/\/meet\.example\.org\/\S{20,} $/);
  await tab.fill(await tab.find(FIELD), "Now:");
  const held = tab.hold(/\/meetings\/room/);
  await tab.write("«Add a meeting link»\n");
  held.release();
  await tab.shows(TEXTS, [/^Now: https:\/\/meet\.example\.org\//]);
});

test("a file is attached from Files", async (t) => {
  const [tab] = await meet(t, "tilda");
  await tab.user.call("PUT", "/dav/plan.txt", "Tea");
  await tab.click("Attach from Files");
  await tab.click(/plan\.txt/, "dialog");
  await tab.click(/^Attach/, "dialog");
  await tab.control("Remove plan.txt");
  await post(tab, "The plan");
  await tab.shows(".message[data-id]", [/The plan.*plan\.txt/]);
});

test("a reply also goes to the channel, and a name leads to a conversation", async (t) => {
  await signUp(t, "tancred");
  const [tab] = await meet(t, "thea");
  await post(tab, "Ask @tancred first");
  tab.hover(await message(tab, "Ask"));
  await tab.click("Reply in thread");
  await tab.shows(THREAD, ["Ask @tancred first"]);
  const also = await tab.control("Also send to the channel");
  await tab.click(also);
  await post(tab, "for all", ".side-panel");
  assert.equal(also.checked, false);
  await post(tab, "for few", ".side-panel");
  await tab.shows(THREAD, [/Ask/, "for all", "for few"]);
  await tab.find(".side-panel .message", "Also sent to the channel");
  await tab.press("Escape");
  await tab.shows(TEXTS, [/Ask/, /for all/]);
  await tab.click(/^Replied in a thread/);
  await tab.shows(THREAD, [/Ask/, "for all", "for few"]);
  await tab.click(/^Close/, ".side-panel");

  await tab.click(await tab.find("[data-mention]", "@tancred"));
  await tab.find("#profile-card", "tancred@");
  const held = tab.hold(/\/chat\/with\//);
  await tab.click("Message", "#profile-card");
  await tab.write("Hello\n");
  held.release();
  await tab.find("h1", "tancred");
  await tab.shows(TEXTS, ["Hello"]);
});

test("the profile card has the clock of the browser", async (t) => {
  const [near, far] = await meet(t, "walt-near", "wanda-far");
  await far.user.api("PATCH", "account/profile", { time_zone: "Asia/Kolkata" });
  await near.click(await near.find(".message .author"));
  await near.shows("#profile-card", [/\d:\d\d\s[AP]M local time \(Kolkata\)/]);
});

test("messages are saved and forwarded by keys", async (t) => {
  const [tab, wanda] = await meet(t, "vito", "wanda");
  await post(tab, "Plan");
  await message(tab, "Plan");
  await pressOnLast(tab, "s");
  await tab.find("[data-notice]", "Saved for later");
  await choose(tab, "joined", "Remind me");
  await tab.click(/^Tomorrow/);
  await tab.find("[data-notice]", "You will be reminded on");

  (await tab.find(FIELD)).focus();
  await pressOnLast(tab, "f");
  await tab.write("wanda");
  await tab.find("[role=option]:first-child", "wanda");
  await tab.press("Enter");
  await eventually(async () => assert.ok(tab.focused === (await tab.field(/^Note/))));
  await tab.write("For you\n");
  await tab.find("[data-notice]", "Forwarded to wanda");
  await wanda.goto("/chat/with/vito");
  await message(wanda, "For you");
  await wanda.find(".message blockquote", "Plan");

  const isSaved = (count) => eventually(async () => assert.equal((await tab.user.request("/chat/saved")).match(/class="message-card[ "]/g).length, count));
  await tab.click(/^Saved/, "nav");
  await tab.shows(".message-card", [/Reminder:/, /Plan/]);
  await tab.click("Done");
  await isSaved(1);
  await eventually(() => assert.equal(textOf(tab.focused), "Done"));
  await tab.press("z");
  await isSaved(2);
  await tab.reload();
  await tab.shows(".message-card", [/Reminder:/, /Plan/]);

  await tab.click(/^vito/, "#channels");
  await tab.shows(".saved-mark", ["Saved, with a reminder", "Saved"]);
  await choose(tab, "joined", "Remove from Saved");
  await tab.shows(".saved-mark", ["Saved"]);
  await tab.press("z");
  await (await tab.import("js/core/notice.js")).afterActions(() => {});
  await tab.reload();
  await tab.shows(".saved-mark", ["Saved, with a reminder", "Saved"]);
});

test("the page of threads says when the last one has been left", async (t) => {
  const [tab] = await meet(t, "leaver");
  const root = await say(tab.user, "leaver", "Plan");
  await say(tab.user, "leaver", "A reply", { thread: root.id });
  await tab.goto("/chat/threads");
  await tab.click("Leave thread");
  await tab.find(".empty", "No threads yet.");
  await tab.press("z");
  await tab.shows(".message-card", [/Plan/]);
});

test("a link has a preview only for those who may see it", async (t) => {
  const [xena, yves] = await meet(t, "xena", "yves");
  const plan = await say(xena.user, "xena", "Plan");
  await xena.user.api("POST", "chat/channels", { name: "xena-private", private: true });
  const secret = await say(xena.user, "xena-private", "Salaries");
  await post(xena, `See ${origin}${secret.url} and ${origin}${plan.url}`);
  await xena.shows(".link-preview", [/Salaries/, /Plan/]);
  await yves.shows(".link-preview", ["xena in #xena Plan"]);
  await xena.click(await xena.find(".link-preview"));
  await xena.find(".message:focus", "Salaries");
});

test("wide signs are completed", async (t) => {
  const [tab] = await meet(t, "ime-wide");
  for (const [typed, option, completed] of [
    ["请＠ime-wi", "ime-wide", "请@ime-wide "],
    ["见＃ｇｅｎｅｒ", "general", "见#general "],
    ["好 ：tad", ":tada:", "好 🎉 "],
  ]) {
    await tab.fill(await tab.find(FIELD), typed);
    await tab.click(await tab.find("[role=option]", option));
    await tab.hasValue(FIELD, completed);
  }
});

test("a member is added to a private channel, finds it and is removed", async (t) => {
  const rune = await (await signUp(t, "rune")).open("/chat");
  const rhea = await (await signUp(t, "rhea")).open("/chat/new");
  await rhea.fill(/^Name/, "Secret Plans");
  await rhea.click(/^Private/);
  await rhea.fill(/^Other members/, "rune");
  await rhea.click(await rhea.find("[role=option]", "rune"));
  await rhea.write("«Create channel»At dawn«Send»");

  await rune.control(/^secret-plans ?1 ?unread$/, "#channels");
  await rune.write("{Control+k}plans\n");
  await message(rune, "At dawn");

  await rhea.click(/Members and settings/);
  await rhea.fill(/^Topic/, "The surprise");
  await rhea.fill(/^Name/, "secret-plans-2");
  await rhea.click("Save");
  await rune.says("The surprise");
  await eventually(() => assert.match(rune.document.title, /^(\(\d\) )?#secret-plans-2 · Chat/));
  await rune.find("[placeholder='Message #secret-plans-2']");
  await rhea.click("Remove rune from the channel");
  await rune.find("[role=heading]", "no longer in this channel");
  await eventually(() => assert.doesNotMatch(textOf(rune.document.body), /At dawn/));
  await eventually(() => assert.doesNotMatch(textOf(rune.document.getElementById("channels")), /secret-plans/));
  await rune.press("Alt+ArrowDown");
  await rune.find("h1", "general");
});

test("frequent reactions take one click or key, and follow the user's habit", async (t) => {
  const tab = await openChannels(t, "quick");
  tab.hover(await message(tab, "in quick"));
  await tab.click("React with 👍");
  await hasReaction(tab, "👍 1", true);
  for (const text of ["one", "two"]) {
    await post(tab, text);
    tab.fire(await message(tab, text), "contextmenu", {}, "MouseEvent");
    await tab.click("React with 👀", "#message-menu");
  }
  await tab.shows(".reaction", ["👍 1", "👀 1", "👀 1"]);
  await tab.reload();
  await post(tab, "three");
  tab.hover(await message(tab, "three"));
  await tab.shows(".message-tools .quick-reaction", ["👍", "👀", "❤️"]);
  await pressOnLast(tab, "3");
  await hasReaction(tab, "❤️ 1", true);
});

test("a message becomes a task", async (t) => {
  const tab = await openChannels(t, "chores");
  const { url } = await say(tab.user, "chores", "Buy **milk**");
  const sent = [];
  tab.route(/from-message/, async ({ body }, send) => {
    const response = await send();
    sent.push([response.ok, body.get("title").trim(), body.get("link")]);
    return response;
  });
  await choose(tab, "Buy milk", "Add to tasks");
  await tab.find("[data-notice]", "Task added");
  await eventually(() => assert.deepEqual(sent, [[true, "Buy milk", url]]));
});

test("a channel is read, muted and left in the sidebar while another one stays open", async (t) => {
  const [owner, tab] = await meet(t, "side-owner", "side-member");
  const chooseFor = async (state, action) => {
    tab.fire(await tab.find(`#channels ${state}`, "side-owner"), "contextmenu", {}, "MouseEvent");
    await tab.click(action, "#list-menu");
  };
  const reload = async () => {
    await (await tab.import("js/core/notice.js")).allAnswered();
    await tab.reload();
  };
  await tab.goto("/chat");
  await say(owner.user, "side-owner", "news");
  await chooseFor(".unread", "Mark as read");
  await chooseFor("a", "Mute");
  await reload();
  await chooseFor(".is-muted:not(.unread)", "Leave channel");
  await reload();
  await tab.shows("#channels [data-id] .name, h1", ["general", "general"]);
});

test("others see a status at once, and it keeps its end when its text changes", async (t) => {
  const [other, own] = await meet(t, "stan", "stella");
  const endOf = async () => (await other.import("js/chat/statuses.js")).statusOf("stella").ends;
  await own.write("«Set a status»«In a meeting»\n");
  await other.shows(".message .user-status", ["📅"]);
  await own.shows("dialog", []);
  const ends = await endOf();
  await own.click(/In a meeting/, "#channels");
  await own.write("{End} <b>\n");
  await other.click(await other.find(".message .author"));
  await other.shows("#profile-card .user-status", [/^📅 In a meeting <b> \(until .*\d/]);
  assert.ok(Math.abs(await endOf() - ends) < 1);
  await other.goto("/chat/with/stella");
  await other.shows("[data-status-of=stella]", ["📅", /In a meeting/]);
  assert.deepEqual(other.requests.filter((url) => url.endsWith("/chat/status")), []);
  await own.shows("dialog", []);
  await own.click(/In a meeting/, "#channels");
  await own.click("Clear now");
  await other.shows("[data-status-of=stella]", ["", ""]);
});

test("formatting shows in a draft and in an edit", async (t) => {
  const tab = await openChannels(t, "styles");
  await tab.write("a **<b>**");
  await tab.shows(".as-bold", ["<b>"]);
  await tab.reload();
  await tab.shows(".as-bold", ["<b>"]);
  await tab.press("Enter");
  await tab.shows(".as-bold", []);
  await message(tab, "<b>");
  await tab.press("ArrowUp");
  await tab.shows(".message-editor .as-bold", ["<b>"]);
});

test("two edits of a message meet", async (t) => {
  const user = await signUp(t);
  await user.api("POST", "chat/channels", { name: "meeting" });
  const path = `chat/channels/meeting/messages/${(await say(user, "meeting", "one")).id}`;
  const tab = await user.open("/chat/c/meeting");
  const begin = async (shown) => {
    await choose(tab, shown, "Edit");
    await tab.hasValue("[aria-label='Edit message']", new RegExp(shown));
    await tab.fill("Edit message", "mine");
  };
  for (const [shown, text, choice, kept] of [["one", "two", 1, "two"], ["two", "three", 2, /three\s*mine/]]) {
    await begin(shown);
    await user.api("PATCH", path, { text });
    await eventually(() => assert.match(tab.document.querySelector(TEXTS).textContent, new RegExp(text)));
    await tab.press("Enter");
    await tab.click((await tab.find("dialog.conflict")).querySelectorAll("input")[choice]);
    await tab.click("Save", "dialog.conflict");
    await tab.shows(TEXTS, [kept]);
  }
  await begin("three");
  await user.api("DELETE", path);
  await tab.says("not saved: mine");
});
