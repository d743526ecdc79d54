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

/**
 * Return `opened` for a form that gets the edits of a draft. These hide newer values, which the user has thus not seen.
 * @param {string} opened
 * @param {string} draft
 */
export function openedWithDraft(opened, draft) {
  const values = JSON.parse(opened);
  const earlier = JSON.parse(new URLSearchParams(draft).get("opened") ?? "{}");
  for (const [name, typed] of editsOf(draft)) {
    if (typed !== values[name]) {
      values[name] = earlier[name];
    }
  }
  return JSON.stringify(values);
}
