// The card of unread mail on the home page.

import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually, signUp } from "./browser.js";

test("the card follows the count in the bar", async (t) => {
  const user = await signUp(t);
  const tab = await user.open("/");
  await tab.find("#unread-mail", "No unread mail");
  const message = "From: kim@x.org\r\nSubject: Dinner\r\n\r\nAt six\r\n";
  await user.request(`/deliver/${user.name}?${new URLSearchParams({ message })}`);
  await tab.find("#unread-mail", "Dinner");
  assert.equal(tab.document.querySelector("[data-count=mail]").textContent, "1");

  await user.api("PATCH", `mail/mailboxes/${user.name}/folders/inbox/messages/1`, { read: true });
  await eventually(() => assert.match(tab.document.querySelector("#unread-mail").textContent, /No unread mail/));
});
