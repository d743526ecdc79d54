// When a tab saves, locks, hands over and follows a Word file.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Cloud, failure } from "./session-case.js";

async function twoTabs(second = "bob") {
  const cloud = new Cloud();
  return { cloud, ann: await cloud.open("ann"), bob: await cloud.open(second) };
}

async function keepTyping(cloud, tab, seconds) {
  for (let second = 0; second < seconds; second++) {
    tab.type("x");
    await cloud.pass(1000);
  }
}

test("opening neither saves nor locks", async () => {
  const { cloud, ann, bob } = await twoTabs();
  await cloud.pass(60_000);
  assert.deepEqual([cloud.saveCount, cloud.lock, ann.isReadOnly, bob.isReadOnly], [0, null, false, false]);
});

test("the first edit locks, others follow, and a long pause unlocks", async () => {
  const { cloud, ann, bob } = await twoTabs();
  ann.type("a");
  await cloud.pass(750);
  assert.deepEqual([ann.session.status, bob.session.status, bob.isReadOnly], ["saving", "reading", true]);
  await cloud.pass(100_000);
  assert.deepEqual([ann.session.status, bob.text, bob.isReadOnly, ann.loads], ["saved", "old a", true, 1]);
  await cloud.pass(40_000);
  assert.deepEqual([cloud.lock, bob.isReadOnly], [null, false]);
});

test("typing without a pause is saved three times a minute", async () => {
  const { cloud, ann } = await twoTabs();
  await keepTyping(cloud, ann, 65);
  assert.equal(cloud.saveCount, 3);
});

test("a closing tab does not wait for a slow serialization, which cannot bring back older text", async () => {
  const { cloud, ann } = await twoTabs();
  let finish;
  ann.slowSerialization = new Promise((resolve) => (finish = resolve));
  ann.type("a");
  await cloud.pass(1500);
  ann.type("b");
  ann.session.saver.retry();
  await cloud.pass(1000);
  assert.equal(cloud.text, "old a b");
  finish();
  await cloud.pass(60_000);
  assert.deepEqual([cloud.text, cloud.saveCount], ["old a b", 1]);
});

test("an edit during a save is not shown as saved", async () => {
  const { cloud, ann } = await twoTabs();
  ann.type("a");
  await cloud.pass(1000);
  ann.travel = (way) => way === "response" && cloud.text === ann.text && ann.type("b");
  await cloud.pass(2000);
  assert.deepEqual([cloud.text, ann.session.status], ["old a", "saving"]);
});

test("flushing saves at once, and then the delays apply again", async () => {
  const { cloud, ann } = await twoTabs();
  ann.type("a");
  ann.session.saver.flush();
  await cloud.pass(250);
  ann.type("b");
  ann.session.saver.flush();
  await keepTyping(cloud, ann, 5);
  assert.deepEqual([cloud.text, cloud.saveCount], ["old a b x", 2]);
});

test("whoever asks gets the lock and the last edit when the typing pauses", async () => {
  const { cloud, ann, bob } = await twoTabs();
  await keepTyping(cloud, ann, 2);
  bob.session.askForLock();
  await keepTyping(cloud, ann, 20);
  assert.equal(bob.isReadOnly, true);
  await cloud.pass(12_000);
  assert.deepEqual([bob.text, bob.isReadOnly, ann.isReadOnly, cloud.lock.tab], [ann.text, false, true, bob]);
  await cloud.pass(70_000);
  assert.equal(cloud.lock.tab, bob);
});

test("two people who ask get their turns in that order", async () => {
  const { cloud, ann, bob } = await twoTabs();
  const carl = await cloud.open("carl");
  await keepTyping(cloud, ann, 2);
  for (const tab of [bob, carl]) {
    tab.session.askForLock();
    await keepTyping(cloud, ann, 2);
  }
  await cloud.pass(12_000);
  assert.equal(bob.type("b"), true);
  await cloud.pass(15_000);
  assert.deepEqual([cloud.lock.tab, carl.text, carl.isReadOnly], [carl, bob.text, false]);
});

test("another tab of the same user takes over at once", async () => {
  const { cloud, ann, bob: second } = await twoTabs("ann");
  await keepTyping(cloud, ann, 1);
  second.session.askForLock();
  await cloud.pass(2000);
  assert.deepEqual([second.text, second.isReadOnly, ann.isReadOnly], ["old x", false, true]);
});

test("edits without a network are sent when it returns", async () => {
  const { cloud, ann } = await twoTabs();
  ann.refusal = failure(0);
  await keepTyping(cloud, ann, 90);
  assert.equal(ann.session.status, "offline");
  ann.refusal = null;
  await cloud.pass(20_000);
  assert.deepEqual([cloud.text, ann.session.status, ann.storage.size], [ann.text, "saved", 0]);
});

test("the next page sends what a closed tab has left, before it loads", async () => {
  const { cloud, ann } = await twoTabs();
  await keepTyping(cloud, ann, 1);
  cloud.close(ann);
  const next = await cloud.open("ann", ann.storage);
  assert.deepEqual([cloud.text, next.text, next.loads, next.storage.size], ["old x", "old x", 1, 0]);
});

test("a closing page saves, but does not lock", async () => {
  const { cloud, ann } = await twoTabs();
  ann.type("a");
  ann.session.isClosing = true;
  await cloud.pass(3000);
  assert.deepEqual([cloud.text, cloud.lock], ["old a", null]);
});

test("a vanished editor loses the lock, and its edits become a copy when it returns", async () => {
  const { cloud, ann, bob } = await twoTabs();
  await keepTyping(cloud, ann, 1);
  ann.refusal = failure(0);
  await cloud.pass(80_000);
  assert.equal(bob.type("b"), true);
  await cloud.pass(5000);
  ann.refusal = null;
  await cloud.pass(20_000);
  assert.deepEqual([cloud.text, [...cloud.copies.values()], ann.text], ["old b", ["old x"], "old b"]);
  assert.equal(ann.session.alerts.conflict.receipt.outcome, "copy");
});

test("the user is told if an upload replaces what was saved", async () => {
  const { cloud, ann, bob } = await twoTabs();
  await keepTyping(cloud, ann, 1);
  await cloud.pass(3000);
  cloud.replace("uploaded");
  await cloud.pass(1000);
  assert.deepEqual([ann.text, ann.session.alerts.isReplaced, bob.session.alerts.isReplaced], ["uploaded", true, false]);
});

test("after the end of a login, edits wait for the next one", async () => {
  const { cloud, ann } = await twoTabs();
  ann.type("a");
  ann.refusal = failure(401);
  await cloud.pass(5000);
  assert.deepEqual([ann.session.status, ann.isReadOnly, ann.storage.size], ["unsaved", true, 1]);
  ann.refusal = null;
  ann.session.refresh();
  await cloud.pass(1000);
  assert.deepEqual([cloud.text, ann.session.status], ["old a", "saved"]);
});

test("when the right to edit ends, the tab says at once that its last edits are not saved", async () => {
  const { cloud, ann } = await twoTabs();
  ann.type("a");
  await cloud.pass(3000);
  ann.type("b");
  Object.assign(ann, { canEdit: false, saveRefusal: failure(403) });
  ann.session.refresh();
  await cloud.pass(1000);
  assert.equal(ann.session.status, "unsaved");
});

test("the user is warned while the browser's storage refuses the edits", async () => {
  const { cloud, ann } = await twoTabs();
  ann.refusal = failure(0);
  for (const isFull of [true, false]) {
    ann.storage.isFull = isFull;
    ann.type("a");
    await cloud.pass(2000);
    assert.equal(ann.session.saver.fitsStorage, !isFull);
  }
});

test("refused edits do not keep the lock for ever, and can be discarded", async () => {
  const { cloud, ann } = await twoTabs();
  ann.saveRefusal = failure(507);
  ann.type("a");
  await cloud.pass(140_000);
  assert.deepEqual([ann.session.status, cloud.lock], ["unsaved", null]);
  ann.session.discard();
  await cloud.pass(500);
  assert.deepEqual([ann.text, ann.session.status, ann.storage.size], ["old", "saved", 0]);
});

test("a document is read-only for its reason, unless the user may and does choose to edit", async () => {
  for (const canOverride of [true, false]) {
    const cloud = new Cloud();
    cloud.inspection = { read_only_reason: "A reason.", can_override: canOverride };
    const ann = await cloud.open("ann");
    assert.equal(ann.isReadOnly, true);
    ann.session.editAnyway();
    assert.equal(ann.isReadOnly, !canOverride);
  }
});

test("a content that cannot be opened stops the editing until it is replaced", async () => {
  const { cloud, ann } = await twoTabs();
  cloud.replace("junk");
  await cloud.pass(500);
  assert.deepEqual([ann.isReadOnly, ann.session.unreadable.reason], [true, "status 422"]);
  cloud.replace("repaired");
  await cloud.pass(500);
  assert.deepEqual([ann.isReadOnly, ann.text], [false, "repaired"]);
});

test("a save that would lose something stays in the browser until the user accepts that, also on a later page", async () => {
  const cloud = new Cloud();
  const first = await cloud.open("ann");
  cloud.lossId = "1";
  first.type("new");
  await cloud.pass(5000);
  assert.deepEqual([cloud.text, first.session.status, first.session.saver.wouldLose, first.isReadOnly], ["old", "unsaved", true, false]);
  cloud.close(first);
  await cloud.pass(70_000);
  const second = await cloud.open("ann", first.storage);
  assert.equal(cloud.text, "old");
  second.session.saver.acceptLoss();
  await cloud.pass(2000);
  assert.deepEqual([cloud.text, second.text, second.session.status], ["old new", "old new", "saved"]);
});

test("a save counts the letters that were deleted since the last confirmed one", async () => {
  const cloud = new Cloud();
  const ann = await cloud.open("ann");
  const counts = [];
  for (const refusal of [null, failure(0), null, null]) {
    ann.saveRefusal = refusal;
    ann.deletedLetters += 3;
    ann.type("word");
    await cloud.pass(refusal ? 1000 : 30_000);
    counts.push(cloud.lastSave.deleted);
  }
  assert.deepEqual(counts, [3, 3, 6, 3]);
});

test("a loss is told once", async () => {
  const { cloud, ann } = await twoTabs();
  cloud.damage = { id: "1", sentences: ["1 chart is missing."] };
  await keepTyping(cloud, ann, 25);
  assert.equal(ann.session.alerts.damage, cloud.damage);
  ann.session.alerts.damage = null;
  await keepTyping(cloud, ann, 25);
  assert.equal(ann.session.alerts.damage, null);
});

test("with slow and lost requests, every typed word ends in the file or a copy, and is there when the tab says so", async () => {
  for (let seed = 1; seed <= 30; seed++) {
    let state = seed * 7919;
    const random = () => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647;
    const { cloud, ann, bob } = await twoTabs();
    const typed = new Map([[ann, []], [bob, []]]);
    const held = [];
    const missing = (tab) => typed.get(tab).filter((word) => ![cloud.text, ...cloud.copies.values()].join(" ").split(" ").includes(word));
    for (const tab of [ann, bob]) {
      tab.travel = () => (random() < 0.1 ? Promise.reject(failure(0)) : random() < 0.4 && new Promise((resolve) => held.push(resolve)));
    }
    for (let step = 0; step < 200; step++) {
      const tab = random() < 0.5 ? ann : bob;
      const choice = random();
      if (choice < 0.4 && tab.type(`w${step}`)) {
        typed.get(tab).push(`w${step}`);
      } else if (choice > 0.9) {
        tab.session[choice > 0.95 ? "askForLock" : "handOver"]();
      }
      held.splice(Math.floor(random() * held.length), random() < 0.7 ? 1 : 0)[0]?.();
      await cloud.pass(random() < 0.03 ? 15_000 : 250);
      assert.deepEqual(tab.session.status === "saved" ? missing(tab) : [], [], `seed ${seed}, step ${step}`);
    }
    ann.travel = bob.travel = () => {};
    held.forEach((resolve) => resolve());
    await cloud.pass(70_000);
    assert.deepEqual([missing(ann), missing(bob), ann.text, bob.text], [[], [], cloud.text, cloud.text], `seed ${seed}`);
  }
});
