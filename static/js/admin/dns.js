// The admin page about DNS: shows only the fields and hints of the chosen provider, and the addresses of the chosen machine.

const form = document.getElementById("dns-preview");

function showFieldsOfProvider() {
  const { provider, server } = form.elements;
  for (const hint of form.querySelectorAll("[data-provider]")) {
    hint.hidden = hint.dataset.provider !== provider.value;
  }
  const [label] = server.labels;
  label.hidden = server.disabled = !label.querySelector("[data-provider]:not([hidden])");
}

if (form) {
  form.elements.provider.addEventListener("change", showFieldsOfProvider);
  window.addEventListener("pageshow", showFieldsOfProvider);
  showFieldsOfProvider();
}

document.querySelector("#dns-addresses [name='machine']")?.addEventListener("change", ({ target }) => {
  target.form.elements.addresses.value = target.selectedOptions[0].dataset.addresses;
});
