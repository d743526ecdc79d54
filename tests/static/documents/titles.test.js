// Renaming a file by the title in its editor.

import assert from "node:assert/strict";
import { test } from "node:test";
import { nameFor } from "../../../static/js/documents/titles.js";

test("a new title keeps the extension by which the file opens", () => {
  for (const [name, title, expected] of [
    ["Budget.xlsx", "Costs", "Costs.xlsx"],
    ["Budget.xlsx", " Costs.XLSX ", "Costs.XLSX"],
    ["Budget.xlsx", "Costs.final", "Costs.final.xlsx"],
    ["Budget.xlsx", "Costs.csv", "Costs.csv.xlsx"],
    ["Plan.DOCX", "Plan 1.2", "Plan 1.2.DOCX"],
    ["List.csv", "Guests", "Guests.csv"],
    ["Notes.md", "Dr. Hopper", "Dr. Hopper.md"],
    ["Notes.markdown", "Plan.md", "Plan.markdown"],
    ["notes.txt", "Meeting 12.3", "Meeting 12.3.txt"],
    ["notes.txt", "notes.md", "notes.md"],
    ["Makefile", "README", "README"],
    [".profile", "profile", "profile"],
    ["Budget.xlsx", "  ", ""],
    ["Notes.md", "  ", ""],
  ]) {
    assert.equal(nameFor(name, title), expected);
  }
});
