// The earlier place of the dialog to attach files.

export { pickFiles } from "./files/picker.js";
