// Forms that create a passkey or log in with one (`data-passkey`). They are hidden without this script.

import { postJson } from "../core/http.js";
import { tr } from "../core/i18n.js";

/** Ask the browser to create or use a passkey. Returns a PublicKeyCredential. */
async function useAuthenticator(form) {
  const options = await postJson(form.dataset.options);
  if (form.dataset.passkey === "create") {
    const publicKey = PublicKeyCredential.parseCreationOptionsFromJSON(options);
    return navigator.credentials.create({ publicKey });
  }
  const publicKey = PublicKeyCredential.parseRequestOptionsFromJSON(options);
  return navigator.credentials.get({ publicKey });
}

function problemText(error) {
  switch (error.name) {
    case "NotAllowedError":
      return tr("No passkey was used. Please try again.");
    case "InvalidStateError":
      return tr("This device already has a passkey for your account.");
    case "SecurityError":
      return tr("Passkeys need a host name. They do not work with an IP address.");
    default:
      return error.message;
  }
}

async function submit(event) {
  event.preventDefault();
  const form = event.target;
  const problem = form.querySelector("[role=alert]");
  problem.hidden = true;
  try {
    form.elements.credential.value = JSON.stringify(await useAuthenticator(form));
    form.submit();
  } catch (error) {
    problem.textContent = problemText(error);
    problem.hidden = false;
  }
}

if (window.PublicKeyCredential?.parseCreationOptionsFromJSON) {
  for (const form of document.querySelectorAll("[data-passkey]")) {
    form.hidden = false;
    form.addEventListener("submit", submit);
  }
  document.querySelector("[data-no-passkeys]")?.remove();
}
