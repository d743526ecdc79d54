// The offline page has the address of the page that could not be loaded. It loads that one when the server answers again.

const MIN_RETRY_MS = 2_000;
const MAX_RETRY_MS = 30_000;

let timer = 0;

async function check(delayMs) {
  const response = await fetch("/healthz").catch(() => null);
  if (response?.ok) {
    location.reload();
  } else {
    clearTimeout(timer);
    timer = setTimeout(check, delayMs, Math.min(2 * delayMs, MAX_RETRY_MS));
  }
}

timer = setTimeout(check, MIN_RETRY_MS, MIN_RETRY_MS);
addEventListener("online", () => check(MIN_RETRY_MS));
document.querySelector("[data-retry]").addEventListener("click", () => location.reload());
document.querySelector("[data-shared]").hidden = location.pathname + location.search !== "/share";

// A load balancer that redirects has another address than this server.
const other = document.querySelector("[data-other-server]");
other.hidden = !navigator.onLine || new URL(other.firstElementChild.href).origin === location.origin;
