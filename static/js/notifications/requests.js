// The request that clears notifications.

import { request } from "../core/http.js";

/** Clear notifications on all devices, also if the user leaves the page at once. @param {string} keys separated by spaces */
export function markRead(keys) {
  return request("/notifications/read", { method: "POST", body: new URLSearchParams({ keys }), keepalive: true });
}
