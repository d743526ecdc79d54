// The texts about changes of files and folders. They name a single entry, and count several.

import { tr, trn } from "../core/i18n.js";

export const trashed = (entries) => (entries.length === 1
  ? tr("“{name}” moved to trash", { name: entries[0].name })
  : trn("{count} item moved to trash", "{count} items moved to trash", entries.length));

export const trashedForTeam = (entries) => (entries.length === 1
  ? tr("“{name}” moved to the team's trash", { name: entries[0].name })
  : trn("{count} item moved to the team's trash", "{count} items moved to the team's trash", entries.length));

export const trashedForOwner = (entries) => (entries.length === 1
  ? tr("“{name}” moved to the owner's trash", { name: entries[0].name })
  : trn("{count} item moved to the owner's trash", "{count} items moved to the owner's trash", entries.length));

export const moveTitle = (entries) => (entries.length === 1
  ? tr("Move “{name}” to…", { name: entries[0].name })
  : trn("Move {count} item to…", "Move {count} items to…", entries.length));

export const moveQuestion = (entries, folder) => (entries.length === 1
  ? tr("Move “{name}” to “{folder}”?", { name: entries[0].name, folder })
  : trn("Move {count} item to “{folder}”?", "Move {count} items to “{folder}”?", entries.length, { folder }));

export const moved = (entries, folder) => (entries.length === 1
  ? tr("“{name}” moved to “{folder}”", { name: entries[0].name, folder })
  : trn("{count} item moved to “{folder}”", "{count} items moved to “{folder}”", entries.length, { folder }));

export const copyTitle = (entries) => (entries.length === 1
  ? tr("Copy “{name}” to…", { name: entries[0].name })
  : trn("Copy {count} item to…", "Copy {count} items to…", entries.length));

export const copying = (entries, folder) => (entries.length === 1
  ? tr("Copying “{name}” to “{folder}”…", { name: entries[0].name, folder })
  : trn("Copying {count} item to “{folder}”…", "Copying {count} items to “{folder}”…", entries.length, { folder }));

export const copied = (entries, folder) => (entries.length === 1
  ? tr("“{name}” copied to “{folder}”", { name: entries[0].name, folder })
  : trn("{count} item copied to “{folder}”", "{count} items copied to “{folder}”", entries.length, { folder }));

export const starred = (entries) => (entries.length === 1
  ? tr("“{name}” starred", { name: entries[0].name })
  : trn("{count} item starred", "{count} items starred", entries.length));

export const unstarred = (entries) => (entries.length === 1
  ? tr("Star removed from “{name}”", { name: entries[0].name })
  : trn("Star removed from {count} item", "Star removed from {count} items", entries.length));
