// Puts what other apps have shared into the draft of a channel. The user can add words before sending it.

import { offerChatDrafts } from "./app.js";
import { addShared } from "../chat/composer.js";
import { fileOf, removeItems } from "./shared-items.js";

/** Items that the composer refuses go on waiting. */
async function moveIntoDraft(form, items) {
  const itemOf = new Map();
  for (const item of items) {
    const file = await fileOf(item);
    if (file && item.name === undefined) {
      await addShared(form, { text: await file.text() });
      await removeItems([item]);
    } else if (file) {
      itemOf.set(file, item);
    }
  }
  const stored = await addShared(form, { files: [...itemOf.keys()] });
  await removeItems(stored.map((file) => itemOf.get(file)));
}

offerChatDrafts(moveIntoDraft);
