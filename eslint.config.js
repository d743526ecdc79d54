import js from "@eslint/js";
import globals from "globals";

// Scripts that are older than this check are exempt from it. Do not add to this list.
const exempt = `
  admin avatar compose copy early-events editor files
  files/details files/dialogs files/drop files/listing files/share files/thumbnails
  files/transfers files/trash files/uploads http mail-changes mail-drag mail-list mail-queue
  mail-shortcuts mail message-frame message-text page passkeys pdf-pages
  reading-pane recipients select-all sizes times viewer
`;

export default [
  {
    ignores: [
      ".venv*/",
      "_trial_temp*/",
      "build/",
      "static/vendor/",
      ...exempt.match(/\S+/g).map((name) => `static/js/${name}.js`),
    ],
  },
  js.configs.recommended,
  { languageOptions: { globals: globals.browser } },
  { files: ["scripts/**", "tests/interop/**", "tests/static/**"], languageOptions: { globals: globals.node } },
  { files: ["bench/failover/*.js", "tests/imap/thunderbird/*.js", "tests/interop/thunderbird_dav.js"], languageOptions: { sourceType: "script" } },
];
