// Bytes as the server's messages have them.

export function toBase64(bytes) {
  let text = "";
  for (let at = 0; at < bytes.length; at += 8192) {
    text += String.fromCharCode(...bytes.subarray(at, at + 8192));
  }
  return btoa(text);
}

export function fromBase64(base64) {
  const text = atob(base64);
  return new Uint8Array(text.length).map((_, at) => text.charCodeAt(at));
}

export const toUtf8 = (text) => new TextEncoder().encode(text);

const REMAINDERS = Uint32Array.from({ length: 256 }, (_, value) => {
  for (let bit = 0; bit < 8; bit++) {
    value = (value >>> 1) ^ (value & 1 ? 0xedb88320 : 0);
  }
  return value;
});

export const crc32 = (bytes) => ~bytes.reduce((sum, byte) => REMAINDERS[(sum ^ byte) & 0xff] ^ (sum >>> 8), -1) >>> 0;
