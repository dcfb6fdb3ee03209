/** @file Encodings and hashes of Uint8Array values. */

export const fromText = (text) => new TextEncoder().encode(text);
export const toText = (bytes) => new TextDecoder().decode(bytes);
export const fromHex = (hex) => Uint8Array.from(hex.match(/../g) ?? [], (pair) => parseInt(pair, 16));
export const toHex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
export const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
export const isEqual = (a, b) => toHex(a) === toHex(b);

/** Returns a string with one character for each byte, as btoa and HTTP headers need it. */
export const toByteString = (bytes) => String.fromCharCode(...bytes);

export const toBase64URL = (bytes) => btoa(toByteString(bytes)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');

/** Returns 256 random bits as text. */
export const randomText = () => toBase64URL(crypto.getRandomValues(new Uint8Array(32)));

/** Returns the SHA-256 hash of the concatenated parts. */
export async function sha256(...parts) {
  if (!crypto.subtle) throw new Error('The browser offers cryptography only over HTTPS or on localhost. Open the console at such an address.');
  return new Uint8Array(await crypto.subtle.digest('SHA-256', Uint8Array.from(parts.flatMap((part) => [...part]))));
}
