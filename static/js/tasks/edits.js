// The form of a task carries the values with which it was `opened`, and the server changes only what differs from them.

/** Return a form that sets some fields, whatever they are now. @param {Record<string, string>} fields */
export function formThatSets(fields) {
  const opened = Object.fromEntries(Object.keys(fields).map((name) => [name, "?"]));
  return new URLSearchParams({ ...fields, next: "/tasks", opened: JSON.stringify(opened) });
}

/** Return the names and values that the user has changed in a draft. @param {string} draft a form, encoded like a query */
export function editsOf(draft) {
  const fields = new URLSearchParams(draft);
  const opened = JSON.parse(fields.get("opened") ?? "{}");
  return [...fields].filter(([name, value]) => name === "calendar" || (name in opened && value !== opened[name]));
}
