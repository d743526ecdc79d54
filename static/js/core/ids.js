/** Return 32 random hexadecimal digits. `crypto.randomUUID` exists only with HTTPS. */
export const newId = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
