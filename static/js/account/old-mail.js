// The import of a file with mail: refuses a large one before it is sent, and shows that the import runs.

const form = document.getElementById("old-mail");
const field = form.elements.file;
const button = form.querySelector("[data-busy]");
const label = button.textContent;

field.addEventListener("change", () => {
  field.setCustomValidity(field.files[0]?.size > Number(field.dataset.maxBytes) ? field.dataset.tooLarge : "");
  field.reportValidity();
});
form.addEventListener("submit", () => Object.assign(button, { disabled: true, textContent: button.dataset.busy }));
addEventListener("pageshow", () => Object.assign(button, { disabled: false, textContent: label }));
