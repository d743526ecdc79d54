// The scripts of forms, when another device has saved meanwhile.

import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually, signUp } from "./browser.js";

const NOTE = { id: "a", kind: "paragraph", title: "Note" };

async function create(t) {
  const user = await signUp(t);
  const { id } = await user.api("POST", "forms", { design: { title: "Fair", questions: [NOTE] } });
  return [user, `forms/${id}`];
}

test("the editor keeps its draft, shows what it has merged, and saves again", async (t) => {
  const [user, path] = await create(t);
  const tab = await user.open(`/${path}/edit`);
  await tab.find("#form-editor[data-ready]");
  await tab.fill("Description", "In May");
  await user.api("PATCH", path, { design: { title: "Fete", questions: [NOTE, { ...NOTE, id: "b" }] } });
  await tab.reload();
  await tab.hasValue("textarea[name=description]", "In May");
  await tab.click("Save");
  await tab.hasValue("[name=title-b]", "Note");
  await tab.fill("Description", "In June");
  await tab.click("Save");
  await eventually(async () => {
    const { design } = await user.api("GET", path);
    assert.deepEqual([design.title, design.description, design.questions.length], ["Fete", "In June", 2]);
  });
});

test("the editor switches a setting off", async (t) => {
  const [user, path] = await create(t);
  await user.api("PATCH", path, { design: { title: "Fair", questions: [NOTE], is_public: true, shows_results: true } });
  const tab = await user.open(`/${path}/edit`);
  (await tab.find("#form-editor[data-ready] [type=checkbox][name=is_public]")).click();
  await tab.click("Save");
  await eventually(async () => {
    const { design } = await user.api("GET", path);
    assert.deepEqual([design.is_public, design.shows_results], [false, true]);
  });
});

test("an answer keeps both texts, and a withdrawn one has to be sent again", async (t) => {
  const [user, path] = await create(t);
  const tab = await user.open(`/${path}`);
  const type = async (text) => tab.fill(await tab.find("#form-answer[data-ready] textarea"), text);
  await type("Soup");
  await user.api("PUT", `${path}/answer`, { values: { a: ["Tea"] } });
  await tab.click("Submit");
  await tab.click("Save", "dialog.conflict");
  await tab.shows("main dd", [/Tea\s+Soup/]);
  await tab.goto(`/${path}?change=1`);
  await type("Cake");
  await user.api("DELETE", `${path}/answer`);
  await tab.click("Save changes");
  await tab.shows("#problem", [/withdrawn or deleted in the meantime/]);
  await tab.click("Save changes");
  await tab.shows("main dd", ["Cake"]);
});

test("a refusal with status 503, as without the virus scanner, is shown and not repeated", async (t) => {
  const [user, path] = await create(t);
  const tab = await user.open(`/${path}`);
  await tab.fill(await tab.find("#form-answer[data-ready] textarea"), "Soup");
  let count = 0;
  tab.route(new RegExp(path), () => new Response(`<p id="problem" data-reply>Refusal ${++count}</p>`, { status: 503 }));
  await tab.click("Submit");
  await tab.shows("#problem", ["Refusal 1"]);
});
