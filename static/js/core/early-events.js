// Repeats what the user does before the scripts of a page are loaded: clicks on buttons that need them, and changes of fields.
// This script is loaded first. All others are modules, which run before the event DOMContentLoaded.

{
  const early = [];
  const types = ["click", "input", "change"];

  const keep = (event) => {
    const { target, type } = event;
    if (type === "click") {
      if (!target.closest("button.scripted, .scripted button")) {
        return;
      }
      event.preventDefault();
    }
    early.push({ target, event, isChecked: target.checked });
  };

  for (const type of types) {
    addEventListener(type, keep, true);
  }
  addEventListener("DOMContentLoaded", () => {
    for (const type of types) {
      removeEventListener(type, keep, true);
    }
    const focused = document.activeElement;
    for (const { target, event, isChecked } of early) {
      if (target.type === "checkbox") {
        target.checked = isChecked; // Scripts may have reset it.
      }
      target.dispatchEvent(new event.constructor(event.type, event));
    }
    if (early.length && early.at(-1).event.type !== "click") {
      focused.focus(); // The user is writing there.
    }
  });
}

// Tells the user if a script or a style is missing. The network has failed, or the server has another release by now.
{
  const show = () => document.querySelector("[data-not-loaded]")?.removeAttribute("hidden");
  const report = () => (document.readyState === "loading" ? addEventListener("DOMContentLoaded", show) : show());
  addEventListener("error", ({ target }) => target.matches?.("script[src^='/static/'], link[rel=stylesheet][href^='/static/']") && report(), true);
  addEventListener("library-missing", report);
}

// The first date format of a browser's process takes as long as all modules. Create it while they are being downloaded.
setTimeout(() => new Intl.DateTimeFormat().format());
