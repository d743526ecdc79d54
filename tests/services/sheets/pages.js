// Plays the cases of test_objects.py with the scripts of the page. It reads and writes JSON.

import { json } from "node:stream/consumers";
import process from "node:process";
import { questionBefore } from "../../../static/js/sheets/damage.js";
import { withGrowth } from "../../../static/js/sheets/growth.js";
import { refusalOf } from "../../../static/js/sheets/refusals.js";
import { Replica } from "../../../static/js/sheets/replica.js";

function play(original, { edits, crossing, cut_from: cutFrom }) {
  const [own, other] = [0, 1].map(() => new Replica(structuredClone(original), { position: 0, key: "" }));
  const [log, messages] = [[], []];
  function edit(replica, operations) {
    const all = withGrowth(replica.workbook, operations);
    const refusal = all.map((each) => refusalOf(replica.workbook, each, cutFrom)).find(Boolean);
    const question = questionBefore(replica.workbook, all, new Set(), cutFrom ?? undefined);
    messages.push(refusal ?? question?.lockedSheet ?? question?.parts.join(", ") ?? "");
    if (!refusal) {
      replica.edit(all);
    }
  }
  function settle(...senders) {
    for (const { pending } of senders) {
      while (pending.changes.length) {
        const entry = structuredClone(pending.changes[0]);
        log.push(...entry.operations.map((each) => ({ ...each, movesRows: undefined, setsFormulas: undefined })));
        [own, other].forEach((each) => each.receive(entry));
      }
    }
    return structuredClone({ log, workbook: own.workbook });
  }
  edits.forEach((operations) => edit(own, operations));
  crossing.forEach((operations) => edit(other, operations));
  const done = settle(other, own);
  const [undone, redone] = ["undo", "redo"].map((direction) => {
    edits.forEach(() => own.revert(direction));
    return settle(own);
  });
  return { message: messages.filter(Boolean).join("; "), states: [done, undone, redone] };
}

const { workbook, cases } = await json(process.stdin);
process.stdout.write(JSON.stringify(cases.map((each) => play(workbook, each))));
