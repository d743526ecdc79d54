// The page of a folder: uploads that are interrupted, long lists, and the changes of others.

import assert from "node:assert/strict";
import { test } from "node:test";

import { eventually, signUp } from "../browser.js";

const NAMES = "tbody .name bdi";

function upload(tab, name, text) {
  const file = Object.assign(new tab.window.File([text], name), { webkitRelativePath: "" });
  tab.chooseFiles(tab.document.querySelector("[data-file-input]"), file);
}

test("an upload that is cancelled during the check of its name is not stored", async (t) => {
  const tab = await (await signUp(t)).open("/files/");
  const checks = tab.hold(/\/file\/entry\?.*name=cancelled/);
  upload(tab, "cancelled.txt", "x");
  await eventually(() => assert.equal(checks.count, 1));
  await tab.click("Cancel cancelled.txt");
  checks.release();
  upload(tab, "wanted.txt", "x");
  await tab.shows(NAMES, ["wanted.txt"]);
  assert.deepEqual(tab.requests.filter((url) => /\/file\/content\?.*cancelled/.test(url)), []);
});

test("a repeated upload remembers that the user has chosen to replace the file", async (t) => {
  const user = await signUp(t);
  await user.call("PUT", "/dav/notes.txt", "old");
  const tab = await user.open("/files/");
  let attempts = 0;
  tab.route(/\/file\/content\?/, (_, send) => (++attempts === 1 ? Promise.reject(new TypeError("Failed to fetch")) : send()));
  upload(tab, "notes.txt", "new text");
  await tab.click("Replace");
  await tab.find('tr[data-name="notes.txt"]', "8 B");
  assert.equal(attempts, 2);
  assert.equal(await user.request("/files/notes.txt"), "new text");
});

test("an upload that waits shows the server's reason", async (t) => {
  const tab = await (await signUp(t)).open("/files/");
  tab.window.XMLHttpRequest.prototype.send = function refuse() {
    Object.defineProperties(this, { status: { value: 503 }, responseText: { value: '{"error": "The scanner is away."}' } });
    this.dispatchEvent(new tab.window.ProgressEvent("load"));
  };
  upload(tab, "notes.txt", "text");
  await tab.shows(".upload-state", ["Retrying… The scanner is away."]);
});

/** Choose a folder whose files have these paths. */
function uploadFolder(tab, ...paths) {
  const files = paths.map((path) => Object.assign(new tab.window.File([path], path.split("/").at(-1)), { webkitRelativePath: path }));
  tab.chooseFiles(tab.document.querySelector("[data-folder-input]"), ...files);
}

test("a folder upload goes on after the response for a new folder is lost", async (t) => {
  const user = await signUp(t);
  const tab = await user.open("/files/");
  let attempts = 0;
  tab.route(/\/file\/folder$/, (_, send) => (++attempts === 2 ? send().then(() => Promise.reject(new TypeError("Failed to fetch"))) : send()));
  uploadFolder(tab, "Trip/a.txt", "Trip/May/b.txt", "Trip/May/c.txt", "Trip/June/d.txt");
  await tab.says("4 files uploaded");
  assert.equal(await user.request("/files/Trip/May/c.txt"), "Trip/May/c.txt");
});

test("a folder that cannot be created fails only its own files, which can be retried", async (t) => {
  const user = await signUp(t);
  await user.call("MKCOL", "/dav/Trip");
  await user.call("PUT", "/dav/Trip/May", "a file");
  const tab = await user.open("/files/");
  uploadFolder(tab, "Trip/May/a.txt", "Trip/June/b.txt");
  await tab.says("1 uploaded, 1 failed");
  await user.call("DELETE", "/dav/Trip/May");
  await tab.click("Retry a.txt");
  await tab.says("2 files uploaded");
  assert.equal(await user.request("/files/Trip/May/a.txt"), "Trip/May/a.txt");
});

test("a dropped folder keeps its empty folders, and names what cannot be read", async (t) => {
  const tab = await (await signUp(t)).open("/files/");
  const file = (name) => ({ name, isFile: true, file: (resolve) => resolve(new tab.window.File(["x"], name)) });
  const folder = (name, ...entries) => ({ name, createReader: () => ({ readEntries: (resolve) => resolve(entries.splice(0)) }) });
  const locked = { name: "locked.txt", isFile: true, file: (_, reject) => reject(new Error("denied")) };
  const items = [locked, folder("Empty"), folder("Trip", file("a.txt"))].map((entry) => ({ webkitGetAsEntry: () => entry }));
  tab.window.dispatchEvent(Object.assign(new tab.window.Event("drop"), { dataTransfer: { types: ["Files"], items, files: [] } }));
  await tab.says("1 uploaded, 1 failed");
  await tab.shows(".upload-name", ["locked.txt"]);
  await tab.shows(NAMES, ["Empty", "Trip"]);
});

/** Return a user, and a tab of another user with the folder "Plans" of the first. */
async function sharePlans(t) {
  const [owner, recipient] = [await signUp(t), await signUp(t)];
  await owner.call("MKCOL", "/dav/Plans");
  await owner.post("/file/share", { folder: "root", name: "Plans", user: recipient.name, do: "share", role: "edit" });
  return [owner, await recipient.open("/files/Plans/")];
}

test("a file that is saved while an upload asks is replaced, but after a save of somebody else it asks again", async (t) => {
  const [owner, tab] = await sharePlans(t);
  await owner.call("PUT", "/dav/Plans/notes.txt", "old");
  upload(tab, "notes.txt", "new text");
  await tab.says("File already exists");
  await owner.call("PUT", "/dav/Plans/notes.txt", "theirs");
  await tab.click("Replace");
  await eventually(() => assert.equal(tab.requests.filter((url) => url.includes("/file/entry?")).length, 2));
  await tab.says("File already exists");
  await tab.user.call("PUT", "/dav/Plans/notes.txt", "own");
  await tab.click("Replace");
  await tab.says("1 file uploaded");
  assert.equal(await owner.request("/files/Plans/notes.txt"), "new text");
});

test("a file is renamed while an upload replaces it", async (t) => {
  const user = await signUp(t);
  await user.call("PUT", "/dav/a.txt", "old");
  const tab = await user.open("/files/");
  upload(tab, "a.txt", "new text");
  const held = tab.hold(/\/file\/content\?/);
  await tab.click("Replace");
  await eventually(() => assert.equal(held.count, 1));
  (await tab.find('tr[data-name="a.txt"] .name a')).focus();
  await tab.write("{F2}b\n");
  assert.deepEqual(tab.requests.filter((url) => url.includes("/file/rename")), []);
  held.release();
  await tab.find('tr[data-name="b.txt"]', "8 B");
  await tab.shows(NAMES, ["b.txt"]);
});

test("a name that is typed while a share is sent replaces the earlier one", async (t) => {
  const [owner, first, second] = [await signUp(t), await signUp(t), await signUp(t)];
  await owner.call("MKCOL", "/dav/Plans");
  const tab = await owner.open("/files/");
  (await tab.find('tr[data-name="Plans"] a')).focus();
  await tab.click("Share Plans");
  const field = await tab.field(/^Add people/);
  const held = tab.hold(/\/file\/share$/);
  for (const { name } of [first, second]) {
    field.focus();
    await tab.write(name);
    await tab.click("Share", ".share-with");
  }
  held.release();
  await tab.find(".people li", first.name);
  await tab.find(".people li", second.name);
});

test("a folder opens while it comes back from another owner", async (t) => {
  const [owner, tab] = await sharePlans(t);
  await owner.call("MKCOL", "/dav/Plans/May");
  await owner.call("PUT", "/dav/Plans/May/rota.txt", "x");
  await tab.click("Select May");
  await tab.click("Move", "[data-selection]");
  await tab.click(await tab.find('.picker [data-folder="root"]'));
  await tab.says("lose their shares");
  const held = tab.hold(/\/file\/move/);
  await tab.click("Move here");
  await tab.click("Undo", "[data-notice]");
  await tab.click(await tab.find('tr[data-name="May"] .name a'));
  held.release();
  await tab.shows(NAMES, ["rota.txt"]);
  await tab.find("h1", "May");
  await tab.shows("[data-problem]", []);
});

test("a button also selects the files that are not loaded", async (t) => {
  const user = await signUp(t);
  for (let number = 0; number < 230; number++) {
    await user.call("PUT", `/dav/${number}.txt`, "x");
  }
  const tab = await user.open("/files/");
  await tab.click(await tab.find("thead input[type=checkbox]"));
  await tab.shows("[data-selection-count]", ["First 200 selected"]);
  await tab.click("Select all in this folder", "[data-selection]");
  await tab.shows("[data-selection-count]", ["All items selected"]);
  await tab.click("Delete", "[data-selection]");
  await tab.find("[data-notice]", "230 items moved to trash");
  await tab.says("This folder is empty.");
  await tab.click("Undo", "[data-notice]");
  await tab.find('tr[data-name="0.txt"]');
});

test("a folder of another device appears, and its name is taken", async (t) => {
  const user = await signUp(t);
  const tab = await user.open("/files/");
  await user.call("MKCOL", "/dav/Plans");
  await tab.shows(NAMES, ["Plans"]);
  await tab.write("«New»«New folder»Plans«Create»");
  await tab.find("dialog [role=alert]", "Plans");
  await tab.click("Cancel");
  await tab.shows(NAMES, ["Plans"]);
  assert.equal(tab.loadCount, 1);
});

test("an open shared folder shows the changes of its owner, and is left when the share ends", async (t) => {
  const [owner, recipient] = [await signUp(t), await signUp(t)];
  await owner.call("MKCOL", "/dav/Plans");
  const share = { folder: "root", name: "Plans", user: recipient.name };
  await owner.post("/file/share", { ...share, do: "share" });
  const tab = await recipient.open("/files/");
  await tab.click(await tab.find('tr[data-name="Plans"] .name a'));
  await tab.find("h1", "Plans");
  for (const name of ["May", "June"]) {
    await owner.call("MKCOL", `/dav/Plans/${name}`);
    await tab.find(`tr[data-name="${name}"]`);
  }
  await owner.post("/file/share", { ...share, do: "unshare" });
  await tab.says("no longer shared with you");
  await tab.shows(NAMES, []);
  assert.equal(tab.loadCount, 1);
});

test("a folder of photos is a gallery until the user chooses the list, and can be shared while it is open", async (t) => {
  const user = await signUp(t);
  await user.call("MKCOL", "/dav/Trip");
  await user.call("PUT", "/dav/Trip/a.jpg", "x");
  await user.call("PUT", "/dav/Trip/b.jpg", "x");
  const tab = await user.open("/files/");
  const openTrip = async () => tab.click(await tab.find('.listing:not(.tiles) [data-name="Trip"] .name a'));
  await openTrip();
  await tab.find(".gallery.tiles", "a.jpg");
  await tab.click("Files", "[data-crumbs]");
  await openTrip();
  await tab.click("Grid view");
  await tab.click("Files", "[data-crumbs]");
  await openTrip();
  await tab.find(".gallery:not(.tiles)", "a.jpg");
  await tab.click("Share this folder");
  await tab.find("dialog[open]", "Share “Trip”");
});

test("a restore after the change of another user shows the present versions, and can be repeated", async (t) => {
  const [owner, tab] = await sharePlans(t);
  const write = (text) => owner.call("PUT", "/dav/Plans/a.txt", text);
  await write("first");
  await write("second");
  await tab.reload();
  await tab.click(await tab.find('tr[data-name="a.txt"] [data-do="more"]'));
  await tab.click("Details and versions");
  await tab.find(".versions");
  await write("third");
  await tab.click("Restore");
  await tab.says("Check its versions");
  assert.equal(await owner.request("/files/Plans/a.txt"), "third");
  await tab.click(tab.all(".versions form button")[0]);
  await tab.says("Version restored.");
  assert.equal(await owner.request("/files/Plans/a.txt"), "second");
});

test("a row gets its buttons once, when the focus reaches it", async (t) => {
  const user = await signUp(t);
  await user.call("PUT", "/dav/a.txt", "x");
  const tab = await user.open("/files/");
  const labels = () => tab.all("tbody .act[aria-label]").map((each) => each.getAttribute("aria-label"));
  assert.deepEqual(labels(), ["More actions for a.txt"]);
  tab.all("tbody :is(input, .name a)").forEach((each) => each.focus());
  assert.deepEqual(labels(), ["Copy link to", "Share", "Download", "Delete", "Star", "More actions for"].map((verb) => `${verb} a.txt`));
  assert.equal((await tab.find("tbody [download]")).pathname, "/files/a.txt");
});
